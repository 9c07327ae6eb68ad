#include "objects/read/object_links.h"

#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_errors.h"
#include "objects/error_detail.h"
#include "objects/format/raw_commit.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/git_stream.h"
#include "objects/read/object_reader.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kShallowBytesMax = 32 << 20;

absl::StatusOr<std::vector<ObjectLink>> CommitLinks(absl::string_view content, ObjectFormat format) {
  std::vector<ObjectLink> links(1);
  RawCommit commit;
  REPOTXN_RETURN_IF_ERROR(ParseRawCommit(content, format, &commit, [&](const ObjectId& parent) {
    links.push_back({parent, ObjectType::kCommit});
  }));
  links.front() = {commit.tree, ObjectType::kTree};
  return links;
}

absl::StatusOr<std::vector<ObjectLink>> TreeLinks(absl::string_view content, ObjectFormat format) {
  std::vector<ObjectLink> links;
  for (RawTreeEntry entry; !content.empty(); content.remove_prefix(entry.bytes.size())) {
    if (!ParseRawTreeEntry(content, format, &entry)) return absl::DataLossError("tree is malformed");
    if (entry.is_gitlink()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, ObjectId::FromBytes(entry.id));
    links.push_back({oid, entry.is_tree() ? ObjectType::kTree : ObjectType::kBlob});
  }
  return links;
}

absl::Status Unreadable(const GitResult& result, absl::string_view repository) {
  const absl::Status status = LocalGitFailureOr(result, "read objects", absl::DataLossError("an object cannot be read"));
  return WithDetail(status, "stderr", SanitisedErrors(result.errors, kErrorLinesMax, repository));
}

// One header line of cat-file: "<oid> <type> <size>", or "<oid> missing".
struct Header {
  ObjectId oid;
  ObjectType type = ObjectType::kBlob;
  int64_t size = 0;
};
absl::StatusOr<Header> ParseHeader(absl::string_view line, ObjectFormat format) {
  const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
  Header header;
  REPOTXN_ASSIGN_OR_RETURN(header.oid, ObjectId::FromHex(words[0], format));
  if (words.size() == 2 && words[1] == "missing") {
    return WithDetail(absl::DataLossError("an object is missing"), "oid", words[0]);
  }
  if (words.size() != 3 || !absl::SimpleAtoi(words[2], &header.size) || header.size < 0) {
    return absl::InternalError("malformed output from git cat-file");
  }
  REPOTXN_ASSIGN_OR_RETURN(header.type, ParseObjectType(words[1]));
  return header;
}

GitCommand CatFile(const LinkScan& scan, const std::string& batch) {
  GitCommand command;
  command.repository = scan.repository;
  command.arguments = {"cat-file", batch, "--buffer"};
  command.is_check = true;
  command.lock_fd = scan.lock_fd;
  command.cancellation = scan.cancellation;
  return command;
}

// Ids of what is no blob, as hex lines, from the child that tells types.
class LinkingIds {
 public:
  LinkingIds(std::unique_ptr<GitStream> types, const LinkScan& scan)
      : types_(std::move(types)), format_(scan.format), repository_(scan.repository) {}

  absl::StatusOr<size_t> Read(absl::Span<char> out) {
    std::string line;
    while (used_ == text_.size()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool has_line, types_->ReadLine(&line));
      if (!has_line) return AtTheEnd();
      REPOTXN_ASSIGN_OR_RETURN(const Header header, ParseHeader(line, format_));
      if (header.type == ObjectType::kBlob) continue;
      text_ = absl::StrCat(header.oid.ToHex(), "\n");
      used_ = 0;
    }
    const size_t n = text_.copy(out.data(), out.size(), used_);
    used_ += n;
    return n;
  }

 private:
  absl::StatusOr<size_t> AtTheEnd() {
    REPOTXN_ASSIGN_OR_RETURN(const GitResult result, types_->Finish());
    if (result.exit_code != 0) return Unreadable(result, repository_);
    return size_t{0};
  }

  const std::unique_ptr<GitStream> types_;
  const ObjectFormat format_;
  const std::string repository_;
  std::string text_;
  size_t used_ = 0;
};

absl::Status VisitOne(const LinkScan& scan, const Header& header, absl::string_view content,
                      const LinkVisitor& visit) {
  auto links = ParseObjectLinks(header.type, content, scan.format);
  if (!links.ok()) return WithDetail(links.status(), "oid", header.oid.ToHex());
  // The tree is the first link of a commit.
  const bool is_cut = header.type == ObjectType::kCommit && scan.shallow.contains(header.oid);
  if (is_cut) links->resize(1);
  return visit(header.oid, header.type, *links);
}

}  // namespace

absl::StatusOr<std::vector<ObjectLink>> ParseTypedLinks(ObjectType type, absl::string_view content, ObjectFormat format) {
  if (type == ObjectType::kCommit) return CommitLinks(content, format);
  if (type == ObjectType::kTree) return TreeLinks(content, format);
  std::vector<ObjectLink> links;
  if (type == ObjectType::kTag) {
    REPOTXN_ASSIGN_OR_RETURN(const TagTarget target, ParseTagTarget(content, format));
    links.push_back({target.oid, target.type});
  }
  return links;
}

absl::StatusOr<std::vector<ObjectId>> ParseObjectLinks(ObjectType type, absl::string_view content,
                                                       ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectLink> links, ParseTypedLinks(type, content, format));
  std::vector<ObjectId> ids;
  ids.reserve(links.size());
  for (const ObjectLink& link : links) ids.push_back(link.oid);
  return ids;
}

bool IsCompleteTag(absl::string_view tag, ObjectFormat format) {
  constexpr size_t kBytesBesideIdMin = 24;
  if (tag.size() < 2 * ObjectIdBytes(format) + kBytesBesideIdMin) return false;
  const size_t object_line = tag.find('\n');
  const size_t type_line = tag.find('\n', object_line + 1);
  if (type_line == absl::string_view::npos) return false;
  const absl::string_view rest = tag.substr(type_line + 1);
  return absl::StartsWith(rest, "tag ") && absl::StrContains(rest, '\n');
}

absl::StatusOr<ShallowCommits> ReadShallow(storage::FileSystem& fs,
                                           const storage::StorePath& repository,
                                           ObjectFormat format) {
  ShallowCommits commits;
  const auto text = storage::ReadOrEmpty(fs, repository / "shallow", kShallowBytesMax);
  if (!text.ok()) return text.status();
  for (const absl::string_view line : absl::StrSplit(*text, '\n', absl::SkipEmpty())) {
    const auto oid = ObjectId::FromHex(line, format);
    if (!oid.ok()) return absl::DataLossError("list of shallow commits is malformed");
    commits.insert(*oid);
  }
  return commits;
}

absl::Status ScanLinks(const LinkScan& scan, InputSource ids, const LinkVisitor& visit) {
  REPOTXN_ASSIGN_OR_RETURN(
      std::unique_ptr<GitStream> types,
      GitStream::Start(CatFile(scan, "--batch-check"), std::move(ids), scan.timeout));
  LinkingIds linking(std::move(types), scan);
  REPOTXN_ASSIGN_OR_RETURN(
      const std::unique_ptr<GitStream> contents,
      GitStream::Start(
          CatFile(scan, "--batch"), [&linking](absl::Span<char> out) { return linking.Read(out); },
          scan.timeout));
  std::string line;
  for (;;) {
    auto has_line = contents->ReadLine(&line);
    if (has_line.ok() && !*has_line) break;
    const auto header = has_line.ok() ? ParseHeader(line, scan.format) : has_line.status();
    REPOTXN_RETURN_IF_ERROR(header.status());
    if (header->size > kLinkingBytesMax) {
      return WithDetail(absl::ResourceExhaustedError("object is larger than allowed"), "oid",
                        header->oid.ToHex());
    }
    // The content is followed by a newline.
    const auto content = contents->ReadExactly(static_cast<size_t>(header->size) + 1);
    if (!content.ok()) break;  // the child's end says why
    REPOTXN_RETURN_IF_ERROR(
        VisitOne(scan, *header, absl::string_view(*content).substr(0, content->size() - 1), visit));
  }
  REPOTXN_ASSIGN_OR_RETURN(const GitResult result, contents->Finish());
  if (result.exit_code != 0) return Unreadable(result, scan.repository);
  return absl::OkStatus();
}

}  // namespace repotxn::objects
