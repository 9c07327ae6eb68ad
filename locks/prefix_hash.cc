#include "locks/prefix_hash.h"

// The inputs are a few bytes long, so a call into the library would cost as much as the hash.
#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>

#include "absl/random/random.h"
#include "locks/key_space.h"

namespace repotxn::locks {
namespace {

// Names of different spaces never share a hash by their bytes alone.
enum class NameSpace : uint64_t {
  kFiles,
  kRefs,
  kPaths,
  kObjects,
  kKeys,
  kLinks,
  kMember,
  kPool,
  kRequests,
  kAnyKeySpace,
};

struct Seed {
  uint64_t low;
  uint64_t high;
};

Seed& ProcessSeed() {
  static Seed seed = [] {
    absl::BitGen random;
    return Seed{absl::Uniform<uint64_t>(random), absl::Uniform<uint64_t>(random)};
  }();
  return seed;
}

PrefixHash Extend(const PrefixHash& hash, absl::string_view bytes) {
  return PrefixHash{XXH3_64bits_withSeed(bytes.data(), bytes.size(), hash.low),
                    XXH3_64bits_withSeed(bytes.data(), bytes.size(), hash.high)};
}

// Flattened, so that XXH3 is specialized for the length of an id.
[[gnu::flatten]] PrefixHash Start(NameSpace space, const RepositoryId& id) {
  const Seed& seed = ProcessSeed();
  // The odd factors keep the starts of two name spaces apart in both halves.
  const PrefixHash start{seed.low + static_cast<uint64_t>(space) * 0x9E3779B97F4A7C15u,
                         seed.high + static_cast<uint64_t>(space) * 0xC2B2AE3D27D4EB4Fu};
  return Extend(start, id.bytes());
}

[[gnu::flatten]] void VisitComponents(PrefixHash hash, absl::string_view name,
                     absl::FunctionRef<void(const PrefixHash&)> visit) {
  visit(hash);
  const char* const end = name.data() + name.size();
  for (const char* begin = name.data(); begin != end;) {
    const char* const slash = std::find(begin, end, '/');
    hash = Extend(hash, absl::string_view(begin, static_cast<size_t>(slash - begin)));
    visit(hash);
    begin = slash == end ? end : slash + 1;
  }
}

}  // namespace

void FixPrefixHashSeedForTesting() { ProcessSeed() = {0x243F6A8885A308D3u, 0x13198A2E03707344u}; }

void ForEachPrefixHash(const HashedName& name,
                       absl::FunctionRef<void(const PrefixHash&)> visit) {
  switch (name.kind) {
    case KeyKind::kEntry:
    case KeyKind::kChildren:
    case KeyKind::kSubtree:
      VisitComponents(Start(NameSpace::kFiles, name.id), name.bytes, visit);
      if (name.kind == KeyKind::kSubtree && name.bytes.empty()) {
        visit(Start(NameSpace::kRefs, name.id));
        visit(Start(NameSpace::kObjects, name.id));
      }
      return;
    case KeyKind::kPathEntry:
    case KeyKind::kPathChildren:
    case KeyKind::kPathSubtree:
      return VisitComponents(Start(NameSpace::kPaths, RepositoryId()), name.bytes, visit);
    case KeyKind::kRef:
      return VisitComponents(Start(NameSpace::kRefs, name.id), name.bytes, visit);
    case KeyKind::kRefPrefix: {
      const size_t slash = name.bytes.rfind('/');
      const bool has_directory = slash != absl::string_view::npos;
      return VisitComponents(Start(NameSpace::kRefs, name.id),
                             name.bytes.substr(0, has_directory ? slash : 0), visit);
    }
    case KeyKind::kObjects: {
      const PrefixHash objects = Start(NameSpace::kObjects, name.id);
      return visit(name.bytes.empty() ? objects : Extend(objects, name.bytes));
    }
    case KeyKind::kKey:
    case KeyKind::kKeyRange: {
      const PrefixHash all = Start(NameSpace::kKeys, RepositoryId());
      visit(all);
      if (const absl::string_view space = SpaceOfKey(name.bytes); !space.empty()) visit(Extend(all, space));
      return visit(name.kind == KeyKind::kKey ? Extend(all, name.bytes) : Start(NameSpace::kAnyKeySpace, RepositoryId()));
    }
    case KeyKind::kLink: {
      const auto pool = RepositoryId::FromBytes(name.bytes);
      visit(Start(NameSpace::kMember, name.id));
      visit(Start(NameSpace::kPool, pool.ok() ? *pool : RepositoryId()));
      return visit(Extend(Start(NameSpace::kLinks, name.id), name.bytes));
    }
    case KeyKind::kLinksOfMember:
      return visit(Start(NameSpace::kMember, name.id));
    case KeyKind::kLinksToPool:
      return visit(Start(NameSpace::kPool, name.id));
    case KeyKind::kRequest:
      return visit(Extend(Start(NameSpace::kRequests, RepositoryId()), name.bytes));
  }
}

}  // namespace repotxn::locks
