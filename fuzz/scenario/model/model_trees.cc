#include "fuzz/scenario/model/model_trees.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "fuzz/scenario/store/settings.h"

namespace repotxn::scenario {
namespace {

// Whether each parent of `key` is absent or holds `container`.
bool CanHaveParents(RowView& view, const std::string& key, const char* container,
                    const std::string& ignored = "") {
  for (const std::string& parent : ParentsOf(key)) {
    const std::string found = view.ReadParent(parent);
    if (found.empty() || found == container || parent == ignored) continue;
    view.Read(parent);
    return false;
  }
  return true;
}

void MakeParents(RowView& view, const std::string& key, const char* container) {
  for (const std::string& parent : ParentsOf(key)) {
    if (view.Peek(parent).empty()) view.Ensure(parent, container);
  }
}

void ReadParents(RowView& view, const std::string& key) {
  for (const std::string& parent : ParentsOf(key)) view.ReadParent(parent);
}

std::string RemoveContainer(RowView& view, const std::string& key) {
  if (!view.ReadChildren(key + "/").empty()) return "refused";
  ReadParents(view, key);
  view.Erase(key);
  return "ok";
}

// The word of a file includes its mode, which a write without one keeps.
std::string WordAfterWrite(absl::string_view old, const std::string& written) {
  absl::ConsumeSuffix(&old, kDeclaresReftable);
  const bool is_executable = old == "executable" || old == kModelessExecutable;
  return written == kModeless && is_executable ? kModelessExecutable : written;
}

std::string ScanKeys(RowView& view, const Call& call) {
  const std::string prefix = call.arguments[0] + ":key:";
  const std::string first = OrEmpty(call.arguments[1]);
  std::string end = call.arguments[2] == "-" ? "~" : call.arguments[2];
  Rows found;
  for (const auto& [key, value] : view.PeekUnder(prefix)) {
    if (key < first || key >= end) continue;
    found[key] = value;
    if (found.size() == std::stoul(call.arguments[3])) end = key + " ";
  }
  view.NoteRangeRead(prefix + first, prefix + end);
  return ListResult(found);
}

}  // namespace

std::vector<std::string> ParentsOf(const std::string& path) {
  std::vector<std::string> parents;
  for (size_t i = 0; i < path.size(); ++i) {
    if (path[i] == '/') parents.push_back(path.substr(0, i));
  }
  return parents;
}

bool IsPathFree(RowView& view, const std::string& path, const std::string& leaving) {
  return CanHaveParents(view, "path:" + path, kGroupRow, "path:" + leaving) &&
         view.Read("path:" + path).empty();
}

void EnsureGroupsAbove(RowView& view, const std::string& path) {
  MakeParents(view, "path:" + path, kGroupRow);
}

std::string ReadFormat(RowView& view, const std::string& repository) {
  view.Read(repository + ":file:config");
  return view.Peek(repository + ":format").empty() ? kFiles : kReftable;
}

void PutFormat(RowView& view, const std::string& repository, const std::string& format) {
  const std::string key = repository + ":file:config";
  const std::string old = view.Peek(key);
  const std::string word(old.empty() ? "default" : absl::StripSuffix(old, kDeclaresReftable));
  if (format == kReftable) {
    view.Put(key, word + kDeclaresReftable);
    view.Put(repository + ":format", kReftable);
  } else {
    view.Put(key, word);
    view.Erase(repository + ":format");
  }
}

std::string Migrate(RowView& view, const std::string& repository, const std::string& format) {
  if (ReadFormat(view, repository) == format) return "ok";
  // An ordinary entry of this name must be removed in an earlier transaction.
  const std::string tables = repository + ":file:reftable";
  if (format == kReftable && (view.writes().contains(tables) || !view.Read(tables).empty()))
    return "refused";
  PutFormat(view, repository, format);
  return "ok";
}

std::string ApplyGroupCall(RowView& view, const Call& call) {
  if (call.arguments[0] == "-") return ListResult(view.ReadChildren("path:"));
  const std::string key = "path:" + call.arguments[0];
  if (call.verb == Verb::kEnsureGroup) {
    if (!CanHaveParents(view, key + "/", kGroupRow)) return "already-exists";
    MakeParents(view, key + "/", kGroupRow);
    return "ok";
  }
  if (view.Read(key) != kGroupRow) return "not-found";
  return call.verb == Verb::kListGroup ? ListResult(view.ReadChildren(key + "/"))
                                       : RemoveContainer(view, key);
}

std::string ApplyFileCall(RowView& view, const Call& call) {
  const std::string key = call.arguments[0] + ":file:" + OrEmpty(call.arguments[1]);
  const bool is_config = call.arguments[1] == "config";
  if (IsTablePath(call.arguments[1]) && ReadFormat(view, call.arguments[0]) == kReftable)
    return "invalid";
  // Git cannot read a repository in which `config` is a directory.
  const bool is_below_config = call.arguments[1].starts_with("config/");
  if (call.verb == Verb::kMakeDirectory) {
    if (!CanHaveParents(view, key + "/", kDirectoryRow)) return "refused";
    if (is_below_config || is_config) return "refused";
    MakeParents(view, key, kDirectoryRow);
    view.Ensure(key, kDirectoryRow);
    return "ok";
  }
  const std::string found = view.Read(key);
  const bool is_file = !found.empty() && found != kDirectoryRow;
  const bool declares_reftable = is_config && ReadFormat(view, call.arguments[0]) == kReftable;
  switch (call.verb) {
    case Verb::kReadFile:
      return is_file ? "ok " + found : "not-found";
    case Verb::kPutFile:
      if (found == kDirectoryRow || !CanHaveParents(view, key, kDirectoryRow)) return "refused";
      if (is_below_config) return "refused";
      if (is_config && call.arguments[2] == kForeignConfig) return "invalid";
      MakeParents(view, key, kDirectoryRow);
      view.Put(key, WordAfterWrite(found, call.arguments[2]) +
                        (declares_reftable ? kDeclaresReftable : ""));
      return "ok";
    case Verb::kRemoveFile:
      if (!is_file) return "not-found";
      if (declares_reftable || (is_config && CurrentSettings().format != ObjectFormat::kSha1))
        return "refused";
      ReadParents(view, key);
      view.Erase(key);
      return "ok";
    case Verb::kRemoveDirectory:
      if (found == kDirectoryRow) return RemoveContainer(view, key);
      view.ReadChildren(key + "/");
      return is_file ? "refused" : "not-found";
    default: {
      std::string result = "ok";
      for (const auto& row : view.ReadChildren(key.ends_with(':') ? key : key + "/"))
        absl::StrAppend(&result, " ", row.first);
      return result;
    }
  }
}

std::string ApplyKeyCall(RowView& view, const Call& call) {
  const std::string key = call.arguments[0] + ":key:" + call.arguments[1];
  switch (call.verb) {
    case Verb::kGetKey:
      return "ok " + OrDash(view.writes().contains(key) ? view.Peek(key) : view.Read(key));
    case Verb::kPutKey:
      view.Put(key, call.arguments[2]);
      return "ok";
    case Verb::kPutKeys:
      for (const std::string& each : LongKeys(call.arguments[1]))
        view.Put(absl::StrCat(call.arguments[0], ":key:", each), "x");
      return "ok";
    case Verb::kDeleteKey:
      view.Erase(key);
      return "ok";
    default:
      return ScanKeys(view, call);
  }
}

}  // namespace repotxn::scenario
