// Checks that a materialized repository holds its refs in one format and nothing of the other.
#ifndef REPOTXN_TESTS_TXN_REF_LAYOUT_H_
#define REPOTXN_TESTS_TXN_REF_LAYOUT_H_

#include <map>
#include <set>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "refs/ref_backend.h"
#include "tests/txn/world.h"

namespace repotxn::testing {

// RefValue::ToString() by name, HEAD included.
using RefTexts = std::map<std::string, std::string>;

inline std::string ShowRefTexts(const RefTexts& refs) {
  return absl::StrJoin(refs, "\n", absl::PairFormatter(" "));
}

// Errors and damaged refs appear as entries.
inline RefTexts RefTextsOnDisk(storage::FileSystem& fs, const storage::StorePath& directory) {
  const auto image = refs::LoadRefImage(fs, directory, ObjectFormat::kSha1);
  if (!image.ok()) return {{"error", image.status().ToString()}};
  RefTexts found;
  (*image)->Walk("", "", [&found](absl::string_view name, const refs::RefValue& value) {
    found.emplace(name, value.ToString());
    return true;
  });
  for (const auto& [name, fault] : (*image)->faults()) found[name] = fault.ToString();
  return found;
}

// Empty if `path` is not a directory.
inline std::set<std::string> NamesInDirectory(storage::FileSystem& fs,
                                              const storage::StorePath& path) {
  std::set<std::string> names;
  if (const auto entries = fs.List(path); entries.ok()) {
    for (const storage::DirectoryEntry& entry : *entries) names.insert(entry.name);
  }
  return names;
}

// What is wrong with the files of the repository, or "".
inline std::string RefLayoutFault(storage::FileSystem& fs, const storage::StorePath& directory,
                                  RefFormat format) {
  const auto read = [&](absl::string_view name) {
    return storage::ReadFile(fs, directory / name).value_or("");
  };
  const bool is_reftable = format == RefFormat::kReftable;
  if (absl::StrContains(read("config"), "refStorage = reftable") != is_reftable) {
    return "config declares the other format";
  }
  if ((read("HEAD") == "ref: refs/heads/.invalid\n") != is_reftable) {
    return "HEAD is that of the other format";
  }
  std::set<std::string> tables = NamesInDirectory(fs, directory / "reftable");
  if (!is_reftable) {
    if (!fs.List(directory / "refs/heads").ok()) return "refs/heads is not a directory";
    std::erase_if(tables, [](const std::string& name) { return !absl::StartsWith(name, "0x"); });
    return tables.empty() ? "" : "tables are left";
  }
  if (fs.Stat(directory / "packed-refs").ok()) return "packed-refs is left";
  if (NamesInDirectory(fs, directory / "refs").size() != 1) return "loose refs are left";
  if (read("refs/heads") != "this repository uses the reftable format\n") {
    return "refs/heads is not the stub";
  }
  std::set<std::string> listed =
      absl::StrSplit(read("reftable/tables.list"), '\n', absl::SkipEmpty());
  listed.insert("tables.list");
  return tables == listed ? "" : absl::StrCat("reftable/ holds ", absl::StrJoin(tables, " "));
}

// Materializes the store and compares each repository's directory with what transactions read.
inline std::string StoreLayoutFault(World& world) {
  if (const absl::Status status = world.store().Materialize(); !status.ok()) {
    return status.ToString();
  }
  const auto repositories = world.store().ListRepositories("", "", 1000);
  if (!repositories.ok()) return repositories.status().ToString();
  for (const txn::RepositoryInfo& info : *repositories) {
    const auto txn = world.Begin();
    const auto format = txn->ReadRefFormat(info.id);
    const auto listed = txn->ListRefs(info.id, "");
    const auto damage = world.store().CheckFiles(info.id);
    for (const absl::Status& status : {format.status(), listed.status(), damage.status()}) {
      if (!status.ok()) return absl::StrCat(info.path, ": ", status.ToString());
    }
    if (!damage->empty()) return absl::StrCat(info.path, ": ", damage->front());
    const storage::StorePath directory = txn::layout::RepositoryDirectory(info.id);
    if (const std::string fault = RefLayoutFault(world.fs(), directory, *format); !fault.empty()) {
      return absl::StrCat(info.path, ": ", fault);
    }
    RefTexts refs = {{"HEAD", world.Read(info.id, refs::RefName::Head()).ToString()}};
    for (const auto& [name, value] : *listed) refs.emplace(name.text(), value.ToString());
    if (const RefTexts found = RefTextsOnDisk(world.fs(), directory); found != refs) {
      return absl::StrCat(info.path, " has on disk:\n", ShowRefTexts(found));
    }
  }
  const auto displaced = NamesInDirectory(world.fs(), txn::layout::LostFound());
  return displaced.empty() ? "" : absl::StrCat("lost-found/ holds ", *displaced.begin());
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_REF_LAYOUT_H_
