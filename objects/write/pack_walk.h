// Checks the links of a large pack and the depth of its trees in one pass.
//
// Each commit, tree and tag is read once, after its delta base. Of a tree, only the entries that
// differ from that base are parsed. The walk never refuses a pack: what it cannot prove is left to
// `git index-pack` and CheckPackLimits(), which are slower and give the reason.
//
// A large pack takes four threads. Memory: up to 116 bytes for each object, depending on how many
// subdirectories change, and for each thread up to 64 MiB of delta bases and 24 MiB of tables.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_PACK_WALK_H_
#define REPOTXN_OBJECTS_WRITE_PACK_WALK_H_

#include <cstdint>

#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "objects/read/pack_table.h"

namespace repotxn::objects {

// Each includes the one before.
enum class PackProof : uint8_t {
  kNothing,
  // No object is there twice, Git can parse each, and all links lead to objects of the stated type.
  kLinks,
  // The pack also passes CheckPackLimits(). This is proved only if it has all the trees it names.
  kLinksAndLimits,
};

// `stored` is the repository. If it is null, all links must stay within the pack.
PackProof WalkPack(const PackTable& pack, ObjectLookup* stored, const ShallowCommits& shallow);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_PACK_WALK_H_
