#include "objects/read/object_lookup.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/format/object_hash.h"
#include "objects/read/alternates.h"
#include "objects/read/graph_cache.h"
#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// A miss in one file or directory. A status without a message allocates nothing.
absl::Status NotHere() { return absl::Status(absl::StatusCode::kNotFound, ""); }

// The first fault is what the caller sees when no copy is sound; absence is no fault.
void Remember(const absl::Status& status, absl::Status* fault) {
  if (fault->ok() && !status.ok() && !absl::IsNotFound(status)) *fault = status;
}

// Whether a search ends with this result of a visit.
bool IsFinal(const absl::Status& status) { return status.ok() || absl::IsOutOfRange(status); }

// Lists its directories at the first question.
class ListedDirectories final : public PackSupplier {
 public:
  ListedDirectories(std::vector<StorePath> directories, PackLister lister)
      : directories_(std::move(directories)), lister_(std::move(lister)) {}

  absl::StatusOr<Sets> Current() override {
    if (const storage::MutexLock lock(&mutex_); sets_ != nullptr) return sets_;
    REPOTXN_RETURN_IF_ERROR(NoteMissingFile());
    return Current();
  }

  absl::Status NoteMissingFile() override {
    std::vector<SharedPackSet> sets;
    for (const StorePath& directory : directories_) {
      REPOTXN_ASSIGN_OR_RETURN(sets.emplace_back(), lister_(directory));
    }
    const storage::MutexLock lock(&mutex_);
    if (sets_ == nullptr || !std::ranges::equal(sets, *sets_, {}, &PackSet::Names, &PackSet::Names)) {
      sets_ = std::make_shared<const std::vector<SharedPackSet>>(std::move(sets));
    }
    return absl::OkStatus();
  }

 private:
  const std::vector<StorePath> directories_;
  const PackLister lister_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Sets sets_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

bool IsTagChainTooLong(const absl::Status& status) {
  return absl::IsResourceExhausted(status) && !ErrorDetail(status, "oid").empty();
}

ObjectLookup::ObjectLookup(storage::FileSystem* fs, Options options)
    : fs_(fs),
      options_(std::move(options)),
      open_packs_(options_.open_packs != nullptr ? options_.open_packs
                                                 : std::make_shared<OpenPacks>(OpenPacks::Limits())) {}

absl::StatusOr<std::shared_ptr<ObjectLookup>> ObjectLookup::Open(storage::FileSystem* fs,
                                                                 const StorePath& objects,
                                                                 Options options) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs->Stat(objects));
  if (info.kind != storage::FileKind::kDirectory) {
    return WithDetail(absl::NotFoundError("no such object directory"), "path", objects.text());
  }
  REPOTXN_ASSIGN_OR_RETURN(std::vector<StorePath> chain, ResolveChain(*fs, objects));
  chain.insert(chain.begin(), objects);
  auto listed = std::make_unique<ListedDirectories>(std::move(chain), OrDirectory(*fs, options.list_packs));
  REPOTXN_RETURN_IF_ERROR(listed->Current().status());
  return Of(std::move(listed), fs, std::move(options));
}

std::shared_ptr<ObjectLookup> ObjectLookup::Of(std::unique_ptr<PackSupplier> supplier, storage::FileSystem* fs, Options options) {
  std::shared_ptr<ObjectLookup> lookup(new ObjectLookup(fs, std::move(options)));
  lookup->supplier_ = std::move(supplier);
  lookup->is_whole_repository_ = true;
  return lookup;
}

std::shared_ptr<ObjectLookup> ObjectLookup::WithQuarantine(std::shared_ptr<ObjectLookup> live,
                                                           storage::FileSystem* fs,
                                                           const StorePath& quarantine,
                                                           Options options) {
  if (live != nullptr) options.format = live->format();
  std::shared_ptr<ObjectLookup> lookup(new ObjectLookup(fs, std::move(options)));
  lookup->live_ = std::move(live);
  if (fs != nullptr) {
    lookup->supplier_ = std::make_unique<ListedDirectories>(std::vector{quarantine}, OrDirectory(*fs, lookup->options_.list_packs));
  }
  return lookup;
}

std::shared_ptr<ObjectLookup> ObjectLookup::WithPending(std::shared_ptr<ObjectLookup> live,
                                                        std::shared_ptr<const PendingObjects> pending,
                                                        ObjectFormat format) {
  auto lookup = WithQuarantine(std::move(live), nullptr, StorePath(), {.format = format});
  lookup->pending_ = std::move(pending);
  return lookup;
}

std::shared_ptr<ObjectLookup> ObjectLookup::WithPack(std::shared_ptr<ObjectLookup> live, std::shared_ptr<const Pack> pack) {
  auto lookup = WithPending(std::move(live), nullptr, pack->index().format());
  lookup->held_pack_ = std::move(pack);
  return lookup;
}

absl::StatusOr<bool> ObjectLookup::Exists(const ObjectId& oid) {
  if (oid == EmptyTree(options_.format)) return true;
  const absl::Status visited = Visit(oid, [](const Found&) { return absl::OkStatus(); });
  if (absl::IsNotFound(visited)) return false;
  if (!visited.ok()) return visited;
  return true;
}

absl::StatusOr<bool> ObjectLookup::IsCruft(const ObjectId& oid) {
  bool is_cruft = false;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, [&is_cruft](const Found& found) {
    is_cruft = found.is_cruft;
    return absl::OkStatus();
  }));
  return is_cruft;
}

absl::StatusOr<ObjectInfo> ObjectLookup::Info(const ObjectId& oid) {
  ObjectInfo info{ObjectType::kTree, 0};
  if (oid == EmptyTree(options_.format)) return info;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, [this, &info](const Found& found) -> absl::Status {
    if (found.pending != nullptr) {
      info = {found.pending->type, std::ssize(found.pending->content)};
      return absl::OkStatus();
    }
    auto read =
        found.pack != nullptr ? found.pack->InfoThrough(&Cache(), found.offset) : LooseObjectInfo(*found.fs, found.file);
    if (read.ok()) info = *read;
    return read.status();
  }));
  return info;
}

absl::StatusOr<ObjectType> ObjectLookup::Type(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, Info(oid));
  return info.type;
}

absl::StatusOr<ObjectContent> ObjectLookup::Read(const ObjectId& oid) { return ReadAtMost(oid, kContentBytesMax); }

absl::StatusOr<ObjectContent> ObjectLookup::ReadAtMost(const ObjectId& oid, int64_t bytes_max) {
  ObjectContent object{ObjectType::kTree, ""};
  if (oid == EmptyTree(options_.format)) return object;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, [this, bytes_max, &object](const Found& found) {
    auto read = ReadFound(found, nullptr, bytes_max, nullptr);
    if (read.ok()) object = *std::move(read);
    return read.status();
  }));
  return object;
}

absl::StatusOr<ObjectContent> ObjectLookup::ReadFound(const Found& found, ObjectCache* cache, int64_t bytes_max,
                                                      std::string* stream) {
  if (found.pack != nullptr) return found.pack->ReadThrough(cache, found.offset, bytes_max, stream);
  if (found.pending == nullptr) return ReadLooseObject(*found.fs, found.file, bytes_max);
  if (std::ssize(found.pending->content) > bytes_max) return absl::OutOfRangeError("object is too large");
  return *found.pending;
}

absl::StatusOr<CachedObject> ObjectLookup::ReadCached(const ObjectId& oid, int64_t bytes_max) {
  if (oid == EmptyTree(options_.format)) return CachedObject{ObjectType::kTree, ShareBytes("")};
  std::optional<CachedObject> object;
  const auto visit = [&](const Found& found) -> absl::Status {
    object = found.pack != nullptr ? FindCached(oid) : std::nullopt;
    if (object && std::ssize(*object->content) <= bytes_max) return absl::OkStatus();
    std::string stream;
    REPOTXN_ASSIGN_OR_RETURN(ObjectContent read, ReadFound(found, &Cache(), bytes_max, &stream));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId hashed, HashKnownObject(options_.format, read.type, read.content));
    if (hashed != oid) return Damaged("object does not match its id", found.file.text(), found.offset);
    object = {read.type, ShareBytes(std::move(read.content)), stream.empty() ? nullptr : ShareBytes(std::move(stream))};
    KeepCached(oid, *object);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(Visit(oid, visit));
  return *std::move(object);
}

std::optional<CachedObject> ObjectLookup::FindCached(const ObjectId& oid) { return Cache().Find({Innermost().cache_scope_, oid}); }

void ObjectLookup::KeepCached(const ObjectId& oid, CachedObject object) {
  REPOTXN_DCHECK(object.content != nullptr);
  Cache().Keep({Innermost().cache_scope_, oid}, std::move(object));
}

absl::StatusOr<std::pair<std::shared_ptr<const Pack>, int64_t>> ObjectLookup::Locate(const ObjectId& oid) {
  std::pair<std::shared_ptr<const Pack>, int64_t> place;
  if (oid == EmptyTree(options_.format)) return place;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, [&place](const Found& found) {
    place = {found.pack, found.offset};
    return absl::OkStatus();
  }));
  return place;
}

absl::StatusOr<ObjectLookup::Peeled> ObjectLookup::Peel(const ObjectId& oid) {
  Peeled peeled;
  peeled.oid = oid;
  REPOTXN_ASSIGN_OR_RETURN(peeled.type, Type(oid));
  while (peeled.type == ObjectType::kTag) {
    if (peeled.tags++ >= kTagChainMax) {
      const std::string message =
          absl::StrCat("chain of tags is too long: expected at most ", kTagChainMax, " nested tags");
      return WithDetail(absl::ResourceExhaustedError(message), "oid", oid.ToHex());
    }
    REPOTXN_ASSIGN_OR_RETURN(const ObjectContent tag, ReadAtMost(peeled.oid, kLinkingBytesMax));
    const auto target = ParseTagTarget(tag.content, options_.format);
    if (!target.ok()) return WithDetail(target.status(), "oid", peeled.oid.ToHex());
    REPOTXN_ASSIGN_OR_RETURN(peeled.type, Type(target->oid));
    if (peeled.type != target->type) {
      return WithDetail(absl::DataLossError("tag declares the wrong type for its target"), "oid",
                        peeled.oid.ToHex());
    }
    peeled.oid = target->oid;
  }
  return peeled;
}

absl::StatusOr<std::vector<ObjectId>> ObjectLookup::CommitParents(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectType type, Type(oid));
  if (type != ObjectType::kCommit) {
    return WithDetail(absl::FailedPreconditionError("object is not a commit"), "oid", oid.ToHex());
  }
  REPOTXN_ASSIGN_OR_RETURN(const ObjectContent commit, ReadAtMost(oid, kLinkingBytesMax));
  auto parents = ParseCommitParents(commit.content, options_.format);
  if (!parents.ok()) return WithDetail(parents.status(), "oid", oid.ToHex());
  return parents;
}

absl::Status ObjectLookup::Visit(const ObjectId& oid, Visitor visit) {
  if (oid.empty() || oid.format() != options_.format) {
    return WithDetail(absl::InvalidArgumentError("object id has the wrong object format"), "oid", oid.ToHex());
  }
  if (pending_ != nullptr) {
    if (const ObjectContent* object = pending_->Find(oid)) return visit({nullptr, 0, StorePath(), object});
  }
  if (held_pack_ != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> offset, held_pack_->index().Find(oid));
    if (offset) return visit({held_pack_, *offset, StorePath()});
  }
  absl::Status fault;
  for (PackSupplier::Sets searched; supplier_ != nullptr;) {
    REPOTXN_ASSIGN_OR_RETURN(PackSupplier::Sets sets, supplier_->Current());
    if (sets == searched) {
      // Usually a merge has taken the file, and the supplier has newer sets without being told.
      Remember(supplier_->NoteMissingFile(), &fault);
      REPOTXN_ASSIGN_OR_RETURN(sets, supplier_->Current());
      if (sets == searched) break;
    }
    fault = absl::OkStatus();
    bool lacks_file = false;
    for (const SharedPackSet& set : *sets) {
      const absl::Status visited = VisitSet(*set, oid, visit, &lacks_file);
      if (IsFinal(visited)) return visited;
      Remember(visited, &fault);
    }
    if (!lacks_file) break;
    searched = std::move(sets);
  }
  if (live_ != nullptr) {
    const absl::Status visited = live_->Visit(oid, visit);
    if (IsFinal(visited)) return visited;
    Remember(visited, &fault);
  }
  if (!fault.ok()) return fault;
  return WithDetail(absl::NotFoundError("no such object"), "oid", oid.ToHex());
}

absl::Status ObjectLookup::VisitSet(const PackSet& set, const ObjectId& oid, Visitor visit, bool* lacks_file) {
  absl::Status fault;
  const auto is_among = [](char character, const auto& bits) {
    const auto byte = static_cast<uint8_t>(character);
    return (bits[byte / 64].load(std::memory_order_relaxed) >> byte % 64 & 1) != 0;
  };
  const absl::string_view id = oid.bytes();
  for (const auto& listed : set.packs) {
    if (is_among(id[0], listed->unused_first_bytes) || is_among(id[1], listed->unused_second_bytes)) continue;
    const absl::Status visited = VisitPack(*listed, oid, visit, lacks_file);
    if (IsFinal(visited)) return visited;
    Remember(visited, &fault);
  }
  if (set.has_loose_objects) {
    const absl::Status visited = VisitLoose(set, oid, visit);
    if (IsFinal(visited)) return visited;
    Remember(visited, &fault);
    *lacks_file = true;
  }
  return fault.ok() ? NotHere() : fault;
}

absl::Status ObjectLookup::VisitPack(const ListedPack& listed, const ObjectId& oid, Visitor visit, bool* lacks_file) {
  auto opened = UsePack(listed);
  // The files of a pack go one by one, and what is left can look evicted or damaged.
  *lacks_file |= !opened.ok();
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<const Pack> pack, std::move(opened));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> offset, pack->index().Find(oid));
  if (!offset) {
    for (size_t i = 0; i < listed.unused_first_bytes.size(); ++i) {
      listed.unused_first_bytes[i].store(pack->index().unused_first_bytes()[i], std::memory_order_relaxed);
      listed.unused_second_bytes[i].store(pack->index().unused_second_bytes()[i], std::memory_order_relaxed);
    }
    return NotHere();
  }
  // A handle outlives its name; only what still has one counts.
  REPOTXN_ASSIGN_OR_RETURN(const bool has_its_names, pack->HasItsNames());
  if (!has_its_names) {
    *lacks_file = true;
    open_packs_->Drop(listed.stem);  // whoever opens it again notes the names anew
    REPOTXN_RETURN_IF_ERROR(fs_->Stat(listed.file).status());
  }
  return visit({.pack = pack, .offset = *offset, .file = listed.file, .is_cruft = listed.is_cruft});
}

absl::Status ObjectLookup::VisitLoose(const PackSet& set, const ObjectId& oid, Visitor visit) {
  const StorePath file = set.objects / LooseObjectName(oid);
  const auto info = fs_->Stat(file);
  if (!info.ok()) return info.status();
  if (info->kind != storage::FileKind::kRegular) {
    return Damaged("loose object is not a regular file", file.text(), 0);
  }
  return visit({nullptr, 0, file, nullptr, fs_});
}

absl::StatusOr<std::shared_ptr<const Pack>> ObjectLookup::UsePack(const ListedPack& listed) {
  if (auto open = open_packs_->Find(listed.stem)) return open;
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<const Pack> pack, Pack::Open(*fs_, listed.stem.Parent(), listed.name, options_.format));
  open_packs_->Keep(listed.stem, pack);
  // If it was deleted just now, nobody else would close it.
  if (options_.open_packs != nullptr && !pack->HasItsNames().value_or(false)) open_packs_->Drop(listed.stem);
  return pack;
}

std::shared_ptr<CommitGraph> ObjectLookup::Graph() {
  if (live_ != nullptr) return live_->Graph();
  if (!is_whole_repository_) return nullptr;
  for (const SharedPackSet& set : sets()) {
    if (auto graph = open_packs_->graphs().Get(fs_, set->objects, options_.format)) return graph;
  }
  return nullptr;
}

std::vector<SharedPackSet> ObjectLookup::sets() const {
  const PackSupplier::Sets sets = supplier_ != nullptr ? supplier_->Current().value_or(nullptr) : nullptr;
  return sets != nullptr ? *sets : std::vector<SharedPackSet>();
}

}  // namespace repotxn::objects
