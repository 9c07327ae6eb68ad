// Any bytes as a commit, tree, tag, entry name, .gitmodules or revision. What passes the checks for
// new objects must be readable, and encoding a parsed object must not change its links. The walks
// must see every link that a reader of the object sees. The same bytes as the output of
// `git merge-tree` are refused, or give sorted paths that are fields of them.
#include <cstdint>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "objects/format/raw_commit.h"
#include "objects/format/tree_search.h"
#include "objects/git_objects.h"
#include "objects/read/object_links.h"
#include "objects/read/revision.h"
#include "objects/read/tree_listing.h"
#include "objects/write/merge_output.h"
#include "objects/write/object_rules.h"
#include "objects/write/special_files.h"
#include "storage/base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace repotxn::objects;
  using repotxn::ObjectFormat;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    const auto check = [&](ObjectType type, const auto& parsed, auto encode) {
      if (!CheckNewObject(type, bytes, format).ok()) return;
      const auto links = ParseObjectLinks(type, bytes, format);
      REPOTXN_DCHECK(parsed.ok() && links.ok());
      const auto encoded = encode(*parsed, format);
      REPOTXN_DCHECK(!encoded.ok() || ParseObjectLinks(type, *encoded, format) == links);
    };
    check(ObjectType::kCommit, ParseCommit(bytes, format), FormatCommit);
    check(ObjectType::kTree, ParseTree(bytes, format), FormatTree);
    check(ObjectType::kTag, ParseTag(bytes, format), FormatTag);

    if (const auto commit = ParseCommit(bytes, format); commit.ok()) {
      RawCommit raw;
      REPOTXN_DCHECK(ParseRawCommit(bytes, format, &raw, [](const repotxn::ObjectId&) {}).ok());
      REPOTXN_DCHECK(WalkTimeOf(bytes, format).value_or(0) == raw.WalkTime());
      if (const auto regular = FormatCommit(*commit, format); regular.ok()) {
        REPOTXN_DCHECK(WalkTimeOf(*regular, format).value_or(0) ==
                       static_cast<uint64_t>(commit->committer.time));
      }
      auto expected = commit->parents;
      expected.insert(expected.begin(), commit->tree);
      const auto links = ParseObjectLinks(ObjectType::kCommit, bytes, format);
      REPOTXN_DCHECK(links.ok() && *links == expected);
    }
    const auto links = ParseObjectLinks(ObjectType::kTree, bytes, format);
    const auto index = IndexTree(bytes, format);
    const auto search = [&](const std::vector<uint32_t>* starts, const std::string& name) {
      return SearchTree(bytes, format, starts, name).value().value_or(RawTreeEntry()).bytes;
    };
    REPOTXN_DCHECK(index == nullptr || TreeListing::Of(bytes, format, {.entries = index})->Copy() ==
                                           *ParseTree(bytes, format));
    absl::string_view rest = bytes;
    for (const TreeEntry& entry : ParseTree(bytes, format).value_or(std::vector<TreeEntry>())) {
      RawTreeEntry raw;
      const bool is_parsed = ParseRawTreeEntry(rest, format, &raw);
      REPOTXN_DCHECK(is_parsed && raw.name == entry.name && raw.id == entry.oid.bytes() &&
                     raw.standard_mode() == static_cast<uint32_t>(entry.mode));
      rest.remove_prefix(raw.bytes.size());
      const absl::string_view found = search(index.get(), entry.name);
      REPOTXN_DCHECK(!found.empty() && found == search(nullptr, entry.name));
      REPOTXN_DCHECK(links.ok() && (entry.mode == EntryMode::kSubmodule ||
                                    absl::c_linear_search(*links, entry.oid)));
    }

    if (const auto merge = ParseMergeOutput(bytes, format); merge.ok()) {
      REPOTXN_DCHECK(absl::c_is_sorted(merge->conflicts));
      for (const std::string& path : merge->conflicts)
        REPOTXN_DCHECK(absl::StrContains(bytes, '\0' + path + '\0'));
    }
  }
  if (IsDotGit(bytes) || IsDotGitmodules(bytes) || IsDotGitattributes(bytes))
    REPOTXN_DCHECK(size >= 4);
  REPOTXN_DCHECK(!IsPlainSymlinkName(bytes) || !IsDotGitmodules(bytes));
  for (const absl::Status& status :
       {CheckGitmodules(bytes), CheckGitattributes(bytes), ParseRevision(bytes).status()})
    REPOTXN_DCHECK(status.ok() || absl::IsInvalidArgument(status));
  return 0;
}
