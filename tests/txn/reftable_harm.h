// Ways to damage the files of a repository, and what a scrub then says.
#ifndef REPOTXN_TESTS_TXN_REFTABLE_HARM_H_
#define REPOTXN_TESTS_TXN_REFTABLE_HARM_H_

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "services/scan/damage_scan.h"
#include "tests/txn/world.h"
#include "txn/scrub.h"

namespace repotxn::testing {

inline constexpr const char* kTableListFile = "reftable/tables.list";

enum class Injury { kDelete, kEmpty, kTruncate, kFlip };
inline constexpr Injury kAllInjuries[] = {Injury::kDelete, Injury::kEmpty, Injury::kTruncate,
                                          Injury::kFlip};

// One repository's directory. Files are replaced, never written in place, because snapshots and
// lost-found/ share them.
class RepositoryOnDisk {
 public:
  RepositoryOnDisk(storage::FileSystem& fs, const RepositoryId& id)
      : fs_(fs), path_(txn::layout::RepositoryDirectory(id)) {}

  std::string Read(const std::string& name) const {
    return storage::ReadFile(fs_, path_ / name).value();
  }
  void Remove(const std::string& name) const { ASSERT_OK(storage::RemoveTree(fs_, path_ / name)); }
  void Write(const std::string& name, const std::string& content) const {
    Remove(name);
    ASSERT_OK(storage::WriteFile(fs_, path_ / name, content));
  }
  void Injure(const std::string& name, Injury injury) const {
    std::string content = Read(name);
    if (injury == Injury::kDelete) return Remove(name);
    // In `config` this is the name of the ref format, which is the last value.
    const size_t at = name == "config" ? content.size() - 3 : content.size() * 3 / 5;
    content[at] ^= 1;
    if (injury != Injury::kFlip) content.resize(injury == Injury::kEmpty ? 0 : at);
    Write(name, content);
  }

  // The paths of the listed tables, oldest first.
  std::vector<std::string> Tables() const {
    std::vector<std::string> tables = absl::StrSplit(Read(kTableListFile), '\n', absl::SkipEmpty());
    for (std::string& table : tables) table.insert(0, "reftable/");
    return tables;
  }
  // Leaves a valid stack with older refs.
  void DropLastListedTable() const {
    const std::string list = Read(kTableListFile);
    ASSERT_GE(Tables().size(), 2u);
    Write(kTableListFile, list.substr(0, list.rfind('\n', list.size() - 2) + 1));
  }
  // Everything outside objects/.
  std::map<std::string, std::string> Files() const {
    std::map<std::string, std::string> files;
    const auto names = txn::ListRepositoryFiles(fs_, path_, [](absl::string_view) { return true; });
    for (const std::string& name : names.value()) {
      if (!absl::StartsWith(name, "objects/")) files[name] = Read(name);
    }
    return files;
  }

 private:
  storage::FileSystem& fs_;
  const storage::StorePath path_;
};

// A line "<repository> <file>: <problem>" for each finding.
inline std::string ScrubFindings(txn::Store& store) {
  const txn::ScrubReport report = store.Scrub({}).value();
  std::string lines;
  for (const txn::RepositoryScrub& repository : report.damaged) {
    for (const txn::FileDamage& damage : repository.damage) {
      absl::StrAppend(&lines, repository.path, " ", damage.file, ": ", damage.problem, "\n");
    }
  }
  return lines;
}

inline absl::Status MigrateTo(txn::Store& store, const RepositoryId& id, RefFormat format) {
  return store.Run({}, [&](txn::Transaction& txn) { return txn.SetRefFormat(id, format); }).status;
}

// Enough refs in one commit that the next few updates get tables of their own.
inline absl::Status AddManyBranches(txn::Store& store, const RepositoryId& id,
                                    const refs::RefValue& value) {
  const auto body = [&](txn::Transaction& txn) {
    absl::Status status;
    for (int i = 0; i < 12; ++i) {
      status.Update(txn.UpdateRef(id, {.name = Branch(absl::StrCat("many/", i)), .value = value}));
    }
    return status;
  };
  return store.Run({}, body).status;
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_REFTABLE_HARM_H_
