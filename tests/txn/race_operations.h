// What races are made of: one cast of repositories, and every operation of a transaction on it.
//
//   const Cast cast = SetTheStage(world);
//   for (const Operation& operation : AllOperations()) operation.act(cast, *txn);
//
// Operations that only read also write a key of their own, so that they have something to commit.
#ifndef REPOTXN_TESTS_TXN_RACE_OPERATIONS_H_
#define REPOTXN_TESTS_TXN_RACE_OPERATIONS_H_

#include <algorithm>
#include <functional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_program.h"
#include "tests/txn/crash_sweep.h"
#include "txn/ref_selection.h"

namespace repotxn::testing {

using txn::KeySpace;
using txn::Transaction;

// A repository that much happens to, a pool, its borrower, and one that is deleted.
struct Cast {
  RepositoryId m, p, b, d;
  RefFormat format = RefFormat::kFiles;  // of these, and of the repositories that operations create

  txn::CreateOptions options() const { return {.ref_format = format}; }
  RefFormat other_format() const { return format == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles; }
};

// Reftable needs an objects::GitRequirementWaiver or a current Git.
inline Cast SetTheStage(World& world, RefFormat format = RefFormat::kFiles) {
  const Cast cast = {world.Create("g/m"), world.Create("g/p"), world.Create("g/b"), world.Create("g/d"), format};
  const txn::CommitResult made = world.store().Run({}, [&](Transaction& txn) -> absl::Status {
    if (format != RefFormat::kFiles) {
      for (const RepositoryId& id : {cast.m, cast.p, cast.b, cast.d}) REPOTXN_RETURN_IF_ERROR(txn.SetRefFormat(id, format));
    }
    REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(cast.m, {.name = Branch("main"), .value = World::At(1)}));
    REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(cast.m, {.name = Branch("old"), .value = World::At(1)}));
    REPOTXN_RETURN_IF_ERROR(txn.PutFile(cast.m, "info/x", {"x", 0644}));
    REPOTXN_RETURN_IF_ERROR(txn.MakeDirectory(cast.m, "empty"));
    REPOTXN_RETURN_IF_ERROR(txn.PutKey(KeySpace::OfRepository(cast.m), "k", "1"));
    REPOTXN_RETURN_IF_ERROR(txn.LinkAlternate(cast.b, cast.p));
    REPOTXN_RETURN_IF_ERROR(txn.EnsureGroup("e"));
    return txn.DeleteRepository(cast.d);
  });
  EXPECT_THAT(made.status, IsOk());
  // Otherwise the races would read these refs from memory and never from a table.
  if (format != RefFormat::kFiles) {
    EXPECT_THAT(world.store().Materialize(), IsOk());
  }
  return cast;
}

// The whole state with names in place of ids.
inline std::string NamedState(World& world) {
  std::string text = Visible(world);
  const auto listed = world.store().ListRepositories("", "", 1000);
  EXPECT_THAT(listed, IsOk());
  for (const txn::RepositoryInfo& info : *listed) {
    text = absl::StrReplaceAll(text, {{info.id.ToHex(), absl::StrCat("<", info.path, ">")}});
  }
  // Members come in the order of their ids.
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  const auto is_member = [](const std::string& line) { return absl::StartsWith(line, "lends "); };
  for (auto at = lines.begin(); at != lines.end();) {
    at = std::find_if(at, lines.end(), is_member);
    const auto end = std::find_if_not(at, lines.end(), is_member);
    std::sort(at, end);
    at = end;
  }
  return absl::StrJoin(lines, "\n");
}

// Performs an operation and tells what it was told, as text. An id is told as "id".
using Act = std::function<std::string(const Cast&, Transaction&)>;
struct Operation {
  std::string name;
  Act act;
};
inline void PrintTo(const Operation& operation, std::ostream* out) { *out << operation.name; }

inline std::string Text(const absl::Status& status) { return std::string(absl::StatusCodeToString(status.code())); }
template <typename T>
std::string Told(const absl::StatusOr<T>& value) {
  return Text(value.status());
}

// A reader's name is its key.
inline Operation Reader(const std::string& name, const Act& act) {
  return {name, [name, act](const Cast& cast, Transaction& txn) {
            const std::string told = act(cast, txn);
            EXPECT_THAT(txn.PutKey(KeySpace::OfStore(), "saw/" + name, told), IsOk());
            return told;
          }};
}

inline std::vector<Operation> NameSpaceOperations() {
  const auto path = [](const char* text) { return Path(text); };
  return {
      {"CreateRepository", [=](const Cast& s, Transaction& t) { return Told(t.CreateRepository(path("n/r"), s.options())); }},
      {"CreateRepositoryInGroup",
       [=](const Cast& s, Transaction& t) { return Told(t.CreateRepository(path("e/r"), s.options())); }},
      {"CreateRepositoryBelow",
       [=](const Cast& s, Transaction& t) { return Told(t.CreateRepository(path("n/r/s"), s.options())); }},
      {"EnsureRepository", [=](const Cast& s, Transaction& t) { return Told(t.EnsureRepository(path("n/r"), s.options())); }},
      Reader("EnsureRepositoryThatIs",
             [=](const Cast& s, Transaction& t) { return Told(t.EnsureRepository(path("g/m"), s.options())); }),
      Reader("OpenRepository", [=](const Cast&, Transaction& t) { return Told(t.OpenRepository(path("g/m"))); }),
      Reader("OpenRepositoryThatIsNot",
             [=](const Cast&, Transaction& t) { return Told(t.OpenRepository(path("n/r"))); }),
      Reader("Describe", [](const Cast& s, Transaction& t) {
        const auto info = t.Describe(s.m);
        return info.ok() ? info->path : Text(info.status());
      }),
      {"DeleteRepository", [](const Cast& s, Transaction& t) { return Text(t.DeleteRepository(s.m)); }},
      {"DeletePool", [](const Cast& s, Transaction& t) { return Text(t.DeleteRepository(s.p)); }},
      {"DeleteBorrower", [](const Cast& s, Transaction& t) { return Text(t.DeleteRepository(s.b)); }},
      {"MoveRepository", [=](const Cast& s, Transaction& t) { return Text(t.MoveRepository(s.m, path("n/r"))); }},
      {"UndeleteRepository",
       [=](const Cast& s, Transaction& t) { return Text(t.UndeleteRepository(s.d, path("n/r"))); }},
      {"EnsureGroup", [](const Cast&, Transaction& t) { return Text(t.EnsureGroup("n")); }},
      {"EnsureGroupAtPath", [](const Cast&, Transaction& t) { return Text(t.EnsureGroup("n/r")); }},
      {"RemoveGroup", [](const Cast&, Transaction& t) { return Text(t.RemoveGroup("e")); }},
      Reader("ListGroup", [](const Cast&, Transaction& t) {
        const auto entries = t.ListGroup("e");
        return entries.ok() ? absl::StrCat(entries->size()) : Text(entries.status());
      }),
      {"LinkAlternate", [](const Cast& s, Transaction& t) { return Text(t.LinkAlternate(s.m, s.p)); }},
      {"LinkAlternateBack", [](const Cast& s, Transaction& t) { return Text(t.LinkAlternate(s.p, s.m)); }},
      Reader("Alternates", [](const Cast& s, Transaction& t) {
        const auto ids = t.Alternates(s.m);
        return ids.ok() ? absl::StrCat(ids->size()) : Text(ids.status());
      }),
      Reader("Members", [](const Cast& s, Transaction& t) {
        const auto ids = t.Members(s.p);
        return ids.ok() ? absl::StrCat(ids->size()) : Text(ids.status());
      }),
      {"ForkRepository", [=](const Cast& s, Transaction& t) { return Told(t.ForkRepository(s.p, path("n/r"), {.network = false})); }},
  };
}

inline std::vector<Operation> RefOperations() {
  const auto update = [](const char* name, const refs::RefValue& value) {
    return [name, value](const Cast& s, Transaction& t) {
      return Text(t.UpdateRef(s.m, {.name = Branch(name), .expected = {}, .value = value}));
    };
  };
  return {
      Reader("ReadRef", [](const Cast& s, Transaction& t) {
        const auto value = t.ReadRef(s.m, Branch("main"));
        return value.ok() ? World::Name(*value) : Text(value.status());
      }),
      Reader("ListRefs", [](const Cast& s, Transaction& t) {
        const auto refs = t.ListRefs(s.m, "refs/heads/");
        std::string told = Text(refs.status());
        if (refs.ok()) {
          for (const auto& [name, value] : *refs) absl::StrAppend(&told, " ", name.text(), "=", World::Name(value));
        }
        return told;
      }),
      // It reads every page, because a single one locks more than it shows.
      Reader("ScanRefs", [](const Cast& s, Transaction& t) {
        for (std::string told, after;;) {
          const auto page = t.ScanRefs(s.m, "refs/heads/", after, 1);
          if (!page.ok() || page->empty()) return Text(page.status()) + told;
          after = page->front().first.text();
          absl::StrAppend(&told, " ", after, "=", World::Name(page->front().second));
        }
      }),
      Reader("SelectRefs", [](const Cast& s, Transaction& t) {
        const auto selection = txn::SelectRefs(t, s.m, {"refs/heads/m", "refs/heads/n"});
        std::string told = Text(selection.status());
        if (selection.ok()) {
          selection->refs.ForEach([&](const refs::RefList::Ref& ref) {
            absl::StrAppend(&told, " ", ref.name, "=", ref.hex);
            return true;
          });
        }
        return told;
      }),
      {"UpdateRef", update("main", World::At(2))},
      {"UpdateRefExpecting", [](const Cast& s, Transaction& t) {
         return Text(t.UpdateRef(s.m, {.name = Branch("main"), .expected = World::At(1), .value = World::At(3)}));
       }},
      {"CreateRef", update("topic", World::At(2))},
      {"CreateRefBelow", update("topic/x", World::At(2))},
      {"DeleteRef", update("old", refs::RefValue::Absent())},
      {"CreateRefBelowDeleted", [](const Cast& s, Transaction& t) {
         // Gone in this transaction, so that a directory may take its place.
         std::string told = Text(t.UpdateRef(s.m, {.name = Branch("old"), .value = refs::RefValue::Absent()}));
         return told + Text(t.UpdateRef(s.m, {.name = Branch("old/x"), .expected = {}, .value = World::At(4)}));
       }},
      {"SetHead", [](const Cast& s, Transaction& t) {
         return Text(t.UpdateRef(s.m, {.name = refs::RefName::Head(),
                                       .expected = {},
                                       .value = refs::RefValue::Symbolic(Branch("old"))}));
       }},
  };
}

inline std::vector<Operation> FileOperations() {
  return {
      Reader("ReadFile", [](const Cast& s, Transaction& t) {
        const auto file = t.ReadFile(s.m, "info/x");
        return file.ok() ? file->content : Text(file.status());
      }),
      {"PutFile", [](const Cast& s, Transaction& t) { return Text(t.PutFile(s.m, "info/x", {"y", 0644})); }},
      {"PutNewFile", [](const Cast& s, Transaction& t) { return Text(t.PutFile(s.m, "info/new", {"y", 0644})); }},
      {"PutFileInDirectory",
       [](const Cast& s, Transaction& t) { return Text(t.PutFile(s.m, "empty/f", {"y", 0644})); }},
      {"RemoveFile", [](const Cast& s, Transaction& t) { return Text(t.RemoveFile(s.m, "info/x")); }},
      {"MakeDirectory", [](const Cast& s, Transaction& t) { return Text(t.MakeDirectory(s.m, "empty/d")); }},
      {"RemoveDirectory", [](const Cast& s, Transaction& t) { return Text(t.RemoveDirectory(s.m, "empty")); }},
      Reader("ListDirectory", [](const Cast& s, Transaction& t) {
        const auto names = t.ListDirectory(s.m, "info");
        std::string told = Text(names.status());
        if (names.ok()) {
          for (const std::string& name : *names) absl::StrAppend(&told, " ", name);
        }
        return told;
      }),
      Reader("ReadWholeRepository", [](const Cast& s, Transaction& t) {
        const absl::Status status = t.ReadWholeRepository(s.m);
        const auto refs = t.ListRefs(s.m, "");
        return refs.ok() ? absl::StrCat(Text(status), refs->size()) : Text(refs.status());
      }),
      Reader("ObjectExists", [](const Cast& s, Transaction& t) {
        const auto exists = t.ObjectExists(s.m, MakeCommit(1).oid);
        return exists.ok() ? absl::StrCat(*exists) : Text(exists.status());
      }),
  };
}

inline std::vector<Operation> KeyOperations() {
  return {
      Reader("GetKey", [](const Cast& s, Transaction& t) {
        const auto value = t.GetKey(KeySpace::OfRepository(s.m), "k");
        return !value.ok() ? Text(value.status()) : value->value_or("absent");
      }),
      {"PutKey", [](const Cast& s, Transaction& t) { return Text(t.PutKey(KeySpace::OfRepository(s.m), "k", "2")); }},
      {"PutNewKey",
       [](const Cast& s, Transaction& t) { return Text(t.PutKey(KeySpace::OfRepository(s.m), "n", "2")); }},
      {"DeleteKey", [](const Cast& s, Transaction& t) { return Text(t.DeleteKey(KeySpace::OfRepository(s.m), "k")); }},
      Reader("ScanKeys", [](const Cast& s, Transaction& t) {
        const auto rows = t.ScanKeys(KeySpace::OfRepository(s.m), "a", "z", 100);
        std::string told = Text(rows.status());
        if (rows.ok()) {
          for (const auto& [key, value] : *rows) absl::StrAppend(&told, " ", key, "=", value);
        }
        return told;
      }),
  };
}

// Operations on the ref format and on `config`, which declares it. Their results are the same in both formats.
// They need an objects::GitRequirementWaiver or a current Git, so AllOperations() leaves them out.
inline std::vector<Operation> RefFormatOperations() {
  return {
      Reader("ReadRefFormat", [](const Cast& s, Transaction& t) -> std::string {
        const auto format = t.ReadRefFormat(s.m);
        return !format.ok() ? Text(format.status()) : *format == s.format ? "initial" : "migrated";
      }),
      {"SetRefFormat", [](const Cast& s, Transaction& t) { return Text(t.SetRefFormat(s.m, s.other_format())); }},
      {"SetRefFormatOfPool", [](const Cast& s, Transaction& t) { return Text(t.SetRefFormat(s.p, s.other_format())); }},
      {"EditConfig", [](const Cast& s, Transaction& t) {
         const auto config = t.ReadFile(s.m, "config");
         return config.ok() ? Text(t.PutFile(s.m, "config", {"# edited\n" + config->content})) : Text(config.status());
       }},
  };
}

// The operations that reach the ref backend: those on refs, on the format, and on a repository as a whole.
inline std::vector<Operation> BackendOperations() {
  std::vector<Operation> all = RefOperations();
  for (Operation& operation : RefFormatOperations()) all.push_back(std::move(operation));
  for (Operation& operation : NameSpaceOperations()) {
    if (operation.name == "DeleteRepository" || operation.name == "ForkRepository") all.push_back(std::move(operation));
  }
  return all;
}

inline std::vector<Operation> AllOperations() {
  std::vector<Operation> all;
  for (auto group : {NameSpaceOperations(), RefOperations(), FileOperations(), KeyOperations()}) {
    for (Operation& operation : group) all.push_back(std::move(operation));
  }
  return all;
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_RACE_OPERATIONS_H_
