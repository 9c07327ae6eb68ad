// Any bytes as a commit, tree, tag, entry name, .gitmodules or revision. What passes the checks for
// new objects must be readable, and encoding a parsed object must not change its links.
#include <cstdint>
#include <string>

#include "objects/git_objects.h"
#include "objects/read/object_links.h"
#include "objects/read/revision.h"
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
  }
  if (IsDotGit(bytes) || IsDotGitmodules(bytes) || IsDotGitattributes(bytes))
    REPOTXN_DCHECK(size >= 4);
  for (const absl::Status& status :
       {CheckGitmodules(bytes), CheckGitattributes(bytes), ParseRevision(bytes).status()})
    REPOTXN_DCHECK(status.ok() || absl::IsInvalidArgument(status));
  return 0;
}
