#include "fuzz/scenario/vocabulary.h"

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/sample_objects.h"
#include "objects/repository_skeleton.h"
#include "wal/operation.h"

namespace repotxn::scenario {

std::string RepositoryNames::Bind(const std::string& letter, const RepositoryId& id) {
  if (!names_.contains(id)) {
    std::string name = letter;
    for (int n = 2; ids_.contains(name); ++n) name = absl::StrCat(letter, n);
    ids_[name] = id;
    names_[id] = name;
  }
  return by_letter_[letter] = names_[id];
}

std::optional<std::string> RepositoryNames::Resolve(const std::string& letter) const {
  const auto name = by_letter_.find(letter);
  return name == by_letter_.end() ? std::nullopt : std::optional(name->second);
}

std::string RepositoryNames::NameOf(const RepositoryId& id) const {
  const auto name = names_.find(id);
  return name == names_.end() ? id.ToHex() : name->second;
}

std::vector<std::string> RepositoryNames::NamesOf(const std::vector<RepositoryId>& ids) const {
  std::vector<std::string> names;
  names.reserve(ids.size());
  for (const RepositoryId& id : ids) names.push_back(NameOf(id));
  return names;
}

std::string RepositoryNames::Abbreviate(std::string text) const {
  for (const auto& [id, name] : names_) {
    absl::StrReplaceAll({{id.ToHex(), name}, {absl::CHexEscape(id.bytes()), "<" + name + ">"}},
                        &text);
  }
  return text;
}

txn::KeySpace RepositoryNames::SpaceOf(const std::string& name) const {
  if (name == "store") return txn::KeySpace::OfStore();
  return name == "partition" ? txn::KeySpace::OfPartition(7)
                             : txn::KeySpace::OfRepository(IdOf(name));
}

txn::FileValue FileOf(const std::string& word) {
  if (word == "default") return {objects::SkeletonConfig(ObjectFormat::kSha1)};
  // A comment, so that it is valid as Git's configuration too.
  txn::FileValue file{"#" + word + "\n", word == "executable" ? 0755U : 0644U};
  if (word == "large") file.content.append(wal::kInlineContentBytesMax, '#');
  return file;
}

std::string WordOf(const txn::FileValue& file) {
  const std::string& text = file.content;
  std::string word = text.starts_with('#') ? text.substr(1, text.find('\n') - 1) : "default";
  if (FileOf(word) == file) return word;
  return absl::StrCat("(", text.size(), " unexpected bytes, mode ", file.mode, ")");
}

refs::RefValue RefValueOf(const std::string& word) {
  if (const SampleObject* sample = FindSample(word))
    return refs::RefValue::Object(*ObjectId::FromHex(sample->hex, ObjectFormat::kSha1));
  return word == "-" ? refs::RefValue::Absent()
                     : refs::RefValue::Symbolic(*refs::RefName::Parse(word));
}

std::string WordOf(const refs::RefValue& value) {
  if (value.is_absent()) return "-";
  return value.is_symbolic() ? value.target().text() : SampleName(value.oid().ToHex());
}

std::string WordOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return "ok";
    case absl::StatusCode::kNotFound:
      return "not-found";
    case absl::StatusCode::kAlreadyExists:
      return "already-exists";
    case absl::StatusCode::kInvalidArgument:
      return "invalid";
    case absl::StatusCode::kPermissionDenied:
      return "read-only";
    case absl::StatusCode::kAborted:
      return absl::StrContains(status.message(), "idle") ? "expired" : "aborted";
    case absl::StatusCode::kFailedPrecondition:
      if (absl::StrContains(status.message(), "request id can no longer be used")) return "fenced";
      return absl::StrContains(status.message(), "missing") ? "missing-object" : "refused";
    default:
      return status.ToString();
  }
}

}  // namespace repotxn::scenario
