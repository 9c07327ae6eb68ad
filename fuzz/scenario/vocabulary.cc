#include "fuzz/scenario/vocabulary.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"
#include "locks/verdict.h"
#include "objects/error_detail.h"
#include "objects/write/repository_skeleton.h"
#include "wal/operation.h"

namespace repotxn::scenario {
namespace {

// A configuration, split into what it says about the ref format and the rest.
struct SplitConfig {
  std::vector<absl::string_view> other_lines;
  bool is_version_one = false;
  bool names_reftable = false;
  bool names_sha256 = false;
};

SplitConfig SplitOffFormat(absl::string_view text) {
  SplitConfig config;
  for (absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    line = absl::StripAsciiWhitespace(line);
    if (absl::StartsWith(line, "repositoryformatversion = ")) {
      config.is_version_one = absl::EndsWith(line, " 1");
    } else if (absl::EqualsIgnoreCase(line, "refstorage = reftable")) {
      config.names_reftable = true;
    } else if (line == "objectformat = sha256") {
      config.names_sha256 = true;
    } else if (line != "[core]" && line != "[extensions]") {
      config.other_lines.push_back(line);
    }
  }
  return config;
}

}  // namespace

std::string RepositoryNames::Bind(const std::string& letter, const RepositoryId& id) {
  if (!names_.contains(id)) {
    std::string name = letter;
    for (int n = 2; ids_.contains(name); ++n) name = absl::StrCat(letter, n);
    ids_[name] = id;
    names_[id] = name;
  }
  return by_letter_[letter] = names_[id];
}

std::string RepositoryNames::BindNetwork(const RepositoryId& id) {
  return by_letter_[kNetworkLetter] = Bind(kNetworkName, id);
}

std::optional<std::string> RepositoryNames::Resolve(const std::string& letter) const {
  const auto name = by_letter_.find(letter);
  return name == by_letter_.end() ? std::nullopt : std::optional(name->second);
}

std::string RepositoryNames::NameOf(const RepositoryId& id) const {
  const auto name = names_.find(id);
  return name == names_.end() ? id.ToHex() : name->second;
}

std::string RepositoryNames::NameOf(const txn::KeySpace& space) const {
  if (space.repository) return NameOf(*space.repository);
  return space.partition == 0 ? "store" : "partition";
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
  if (word == "default") return {objects::SkeletonConfig(CurrentSettings().format), 0644};
  if (word == kModelessExecutable) return {FileOf(kModeless).content, 0755};
  // A comment, so that it is valid as Git's configuration too.
  txn::FileValue file{"#" + word + "\n", word == "executable" ? 0755U : 0644U};
  if (word == "large") file.content.append(wal::kInlineContentBytesMax, '#');
  return file;
}

txn::FileValue ConfigOf(const std::string& word, RefFormat format) {
  txn::FileValue file = FileOf(word);
  if (CurrentSettings().format == ObjectFormat::kSha256 && word != "default")
    file.content +=
        "\n[core]\n\trepositoryformatversion = 1\n[extensions]\n\tobjectformat = sha256\n";
  if ((format == RefFormat::kReftable) != (word == kForeignConfig))
    file.content +=
        "\n[core]\n\trepositoryformatversion = 1\n[extensions]\n\trefStorage = reftable\n";
  return file;
}

txn::FileValue ShallowFile() { return {FindSample("c1")->hex + "\n"}; }

std::string WordOf(const txn::FileValue& file) {
  const std::string& text = file.content;
  if (CurrentSettings().is_shallow && file == ShallowFile()) return "c1";
  if (text.starts_with("Set and cleared by")) return "on";
  std::string word = text.starts_with('#') ? text.substr(1, text.find('\n') - 1) : "default";
  if (word == kModeless && file.mode == 0755) word = kModelessExecutable;
  const txn::FileValue plain = FileOf(word);
  if (plain == file) return word;
  // A migration edits `config`, and must keep the rest of it.
  if (absl::StrContains(text, "repositoryformatversion") && file.mode == plain.mode) {
    const SplitConfig config = SplitOffFormat(text);
    if (config.other_lines == SplitOffFormat(plain.content).other_lines &&
        config.names_sha256 == (CurrentSettings().format == ObjectFormat::kSha256) &&
        config.is_version_one == (config.names_reftable || config.names_sha256))
      return config.names_reftable ? word + kDeclaresReftable : word;
  }
  return absl::StrCat("(", text.size(), " unexpected bytes, mode ", file.mode, ")");
}

refs::RefValue RefValueOf(const std::string& word) {
  if (const SampleObject* sample = FindSample(word))
    return refs::RefValue::Object(*ObjectId::FromHex(sample->hex));
  if (IsUnsetTarget(word))
    return word == "unset" ? refs::RefValue() : refs::RefValue::Object(ObjectId());
  return word == "-" ? refs::RefValue::Absent()
                     : refs::RefValue::Symbolic(*refs::RefName::Parse(word));
}

std::string WordOf(const refs::RefValue& value) {
  if (value.is_absent()) return "-";
  return value.is_symbolic() ? value.target().text() : SampleName(value.oid().ToHex());
}

absl::Status MissingObject(const std::string& name) {
  return objects::WithDetail(absl::FailedPreconditionError("an object is missing"), "oid",
                             FindSample(name)->hex);
}

std::string WordOf(const absl::Status& status) {
  const auto has = [&status](const char* key) {
    return !objects::ErrorDetail(status, key).empty();
  };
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
    case absl::StatusCode::kCancelled:
      return "cancelled";
    case absl::StatusCode::kDeadlineExceeded:
      return "late";
    case absl::StatusCode::kAborted: {
      const auto conflict = locks::ConflictDetailOf(status);
      if (conflict && conflict->rule == locks::ConflictRule::kTooOld) return "too-old";
      return has("lease") ? "expired" : "aborted";
    }
    case absl::StatusCode::kFailedPrecondition:
      if (has("fenced")) return "fenced";
      return has("oid") || has("tip") ? "missing-object" : "refused";
    default:
      return status.ToString();
  }
}

}  // namespace repotxn::scenario
