#include "objects/read/object_lookup.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/object_hash.h"
#include "objects/read/alternates.h"
#include "objects/read/graph_cache.h"
#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Looks for one object while the packs change under them.
constexpr int kLooksMax = 100;

using storage::StorePath;

// A miss in one file or directory. A status without a message allocates nothing.
absl::Status NotHere() { return absl::Status(absl::StatusCode::kNotFound, ""); }

// The first fault is what the caller sees when no copy is sound; absence is no fault.
void Remember(const absl::Status& status, absl::Status* fault) {
  if (fault->ok() && !status.ok() && !absl::IsNotFound(status)) *fault = status;
}

// Whether a search ends with this result of a visit.
bool IsFinal(const absl::Status& status) { return status.ok() || absl::IsOutOfRange(status); }

}  // namespace

bool IsTagChainTooLong(const absl::Status& status) {
  return absl::IsResourceExhausted(status) && !ErrorDetail(status, "oid").empty();
}

ObjectLookup::ObjectLookup(storage::FileSystem* fs, StorePath objects, Options options)
    : fs_(fs),
      objects_(std::move(objects)),
      options_(std::move(options)),
      open_packs_(options_.open_packs != nullptr ? options_.open_packs
                                                 : std::make_shared<OpenPacks>(OpenPacks::Limits())) {}

ObjectLookup::~ObjectLookup() {
  const DirectoryList directories = Directories();
  if (directories.empty() || options_.leaves_packs_open) return;
  for (const auto& listed : directories.front()->packs) open_packs_->Drop(listed->stem);
}

absl::StatusOr<std::shared_ptr<ObjectLookup>> ObjectLookup::Open(storage::FileSystem* fs,
                                                                 const StorePath& objects,
                                                                 Options options) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs->Stat(objects));
  if (info.kind != storage::FileKind::kDirectory) {
    return WithDetail(absl::NotFoundError("no such object directory"), "path", objects.text());
  }
  std::shared_ptr<ObjectLookup> lookup(new ObjectLookup(fs, objects, std::move(options)));
  REPOTXN_RETURN_IF_ERROR(lookup->Refresh().status());
  return lookup;
}

std::shared_ptr<ObjectLookup> ObjectLookup::WithQuarantine(std::shared_ptr<ObjectLookup> live,
                                                           storage::FileSystem* fs,
                                                           const StorePath& quarantine,
                                                           Options options) {
  if (live != nullptr) options.format = live->format();
  std::shared_ptr<ObjectLookup> lookup(new ObjectLookup(fs, quarantine, std::move(options)));
  lookup->live_ = std::move(live);
  lookup->follows_alternates_ = false;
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

absl::Status ObjectLookup::CheckFormat(const ObjectId& oid) const {
  if (!oid.empty() && oid.format() == options_.format) return absl::OkStatus();
  return WithDetail(absl::InvalidArgumentError("object id has the wrong object format"), "oid",
                    oid.ToHex());
}

absl::StatusOr<bool> ObjectLookup::Exists(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
  if (oid == EmptyTree(options_.format)) return true;
  const absl::Status visited = Visit(oid, kLooksMax, [](const Found&) { return absl::OkStatus(); });
  if (absl::IsNotFound(visited)) return false;
  if (!visited.ok()) return visited;
  return true;
}

absl::StatusOr<bool> ObjectLookup::IsCruft(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
  std::string times;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, kLooksMax, [&times](const Found& found) {
    const absl::string_view stem = absl::StripSuffix(found.file.text(), PackSuffix(PathKind::kPack));
    if (found.pack != nullptr && !found.file.IsRoot()) times = PackFileName(stem, PathKind::kCruftTimes);
    return absl::OkStatus();
  }));
  if (times.empty()) return false;
  // Not cached: a pack can become a cruft pack under the same name.
  REPOTXN_ASSIGN_OR_RETURN(const StorePath path, StorePath::Parse(times));
  return storage::Exists(*fs_, path);
}

absl::StatusOr<ObjectInfo> ObjectLookup::Info(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
  ObjectInfo info{ObjectType::kTree, 0};
  if (oid == EmptyTree(options_.format)) return info;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, kLooksMax, [this, &info](const Found& found) -> absl::Status {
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

absl::StatusOr<ObjectContent> ObjectLookup::Read(const ObjectId& oid) { return ReadAtMost(oid, options_.content_bytes_max); }

absl::StatusOr<ObjectContent> ObjectLookup::ReadAtMost(const ObjectId& oid, int64_t bytes_max) {
  return ReadAfter(oid, kLooksMax, bytes_max);
}

absl::StatusOr<ObjectContent> ObjectLookup::ReadListed(const ObjectId& oid) {
  return ReadAfter(oid, 1, options_.content_bytes_max);
}

absl::StatusOr<ObjectContent> ObjectLookup::ReadAfter(const ObjectId& oid, int looks_max, int64_t bytes_max) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
  ObjectContent object{ObjectType::kTree, ""};
  if (oid == EmptyTree(options_.format)) return object;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, looks_max, [this, bytes_max, &object](const Found& found) {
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

absl::StatusOr<CachedObject> ObjectLookup::ReadCached(const ObjectId& oid, int64_t bytes_max, bool looks_again) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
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
  REPOTXN_RETURN_IF_ERROR(Visit(oid, looks_again ? kLooksMax : 1, visit));
  return *std::move(object);
}

std::optional<CachedObject> ObjectLookup::FindCached(const ObjectId& oid) { return Cache().Find({Innermost().cache_scope_, oid}); }

void ObjectLookup::KeepCached(const ObjectId& oid, CachedObject object) {
  REPOTXN_DCHECK(object.content != nullptr);
  Cache().Keep({Innermost().cache_scope_, oid}, std::move(object));
}

absl::StatusOr<std::pair<std::shared_ptr<const Pack>, int64_t>> ObjectLookup::Locate(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(CheckFormat(oid));
  std::pair<std::shared_ptr<const Pack>, int64_t> place;
  if (oid == EmptyTree(options_.format)) return place;
  REPOTXN_RETURN_IF_ERROR(Visit(oid, 1, [&place](const Found& found) {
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

absl::Status ObjectLookup::Visit(const ObjectId& oid, int looks_max, const Visitor& visit) {
  if (pending_ != nullptr) {
    if (const ObjectContent* object = pending_->Find(oid)) return visit({nullptr, 0, objects_, object});
  }
  if (held_pack_ != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> offset, held_pack_->index().Find(oid));
    if (offset) return visit({held_pack_, *offset, objects_});
  }
  absl::Status fault;
  // First with the packs as they were last listed; a miss is believed only after a new look. When a condemned pack has the
  // object, another that was linked since may have it too: then the new look has to say the same twice.
  DirectoryList before;
  for (int look = 0; fs_ != nullptr && look < looks_max; ++look) {
    DirectoryList directories;
    if (look > 0) {
      REPOTXN_ASSIGN_OR_RETURN(directories, Refresh());
    } else {
      directories = Directories();
    }
    fault = absl::OkStatus();
    bool is_in_condemned = false;
    for (const auto& directory : directories) {
      const absl::Status visited = VisitDirectory(*directory, oid, visit, &is_in_condemned);
      if (IsFinal(visited)) return visited;
      Remember(visited, &fault);
      if (look == 0 && !directory->may_have_loose) continue;
      const absl::Status loose = VisitLoose(*directory, oid, visit);
      if (IsFinal(loose)) return loose;
      Remember(loose, &fault);
    }
    if (look > 0 && (!is_in_condemned || AreAlike(before, directories))) break;
    // After a fault, the next listing may still precede the pack that replaces a condemned one.
    before = fault.ok() ? std::move(directories) : DirectoryList();
  }
  if (live_ != nullptr) {
    const absl::Status visited = live_->Visit(oid, looks_max, visit);
    if (IsFinal(visited)) return visited;
    Remember(visited, &fault);
  }
  if (!fault.ok()) return fault;
  return WithDetail(absl::NotFoundError("no such object"), "oid", oid.ToHex());
}

bool ObjectLookup::AreAlike(const DirectoryList& a, const DirectoryList& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](const auto& one, const auto& other) {
    return one->path == other->path &&
           std::equal(one->packs.begin(), one->packs.end(), other->packs.begin(), other->packs.end(),
                      [](const auto& pack, const auto& same) { return pack->name == same->name; });
  });
}

absl::Status ObjectLookup::VisitDirectory(const Directory& directory, const ObjectId& oid,
                                          const Visitor& visit, bool* is_in_condemned) {
  absl::Status fault;
  const auto is_among = [](char character, const auto& bits) {
    const auto byte = static_cast<uint8_t>(character);
    return (bits[byte / 64].load(std::memory_order_relaxed) >> byte % 64 & 1) != 0;
  };
  const absl::string_view id = oid.bytes();
  for (const auto& listed : directory.packs) {
    if (is_among(id[0], listed->unused_first_bytes) || is_among(id[1], listed->unused_second_bytes)) continue;
    const absl::Status visited = VisitPack(directory, *listed, oid, visit, is_in_condemned);
    if (IsFinal(visited)) return visited;
    Remember(visited, &fault);
  }
  return fault.ok() ? NotHere() : fault;
}

absl::Status ObjectLookup::VisitPack(const Directory& directory, const ListedPack& listed,
                                     const ObjectId& oid, const Visitor& visit,
                                     bool* is_in_condemned) {
  auto opened = UsePack(directory, listed);
  // The files of a condemned pack go one by one, and what is left can look evicted or damaged.
  if (!opened.ok() && (IsCondemned(listed.file) || absl::IsNotFound(fs_->Stat(listed.file).status()))) {
    *is_in_condemned = true;
    return NotHere();
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<const Pack> pack, std::move(opened));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> offset, pack->index().Find(oid));
  if (!offset) {
    for (size_t i = 0; i < listed.unused_first_bytes.size(); ++i) {
      listed.unused_first_bytes[i].store(pack->index().unused_first_bytes()[i], std::memory_order_relaxed);
      listed.unused_second_bytes[i].store(pack->index().unused_second_bytes()[i], std::memory_order_relaxed);
    }
    return NotHere();
  }
  if (IsCondemned(listed.file)) {
    *is_in_condemned = true;
    if (options_.check_replaced) REPOTXN_RETURN_IF_ERROR(options_.check_replaced(listed.file));
    return NotHere();
  }
  // A handle outlives its name; only what still has one counts.
  REPOTXN_ASSIGN_OR_RETURN(const bool has_its_names, pack->HasItsNames());
  if (!has_its_names) {
    *is_in_condemned = true;  // Its objects may be in a pack that is not listed yet.
    open_packs_->Drop(listed.stem);  // whoever opens it again notes the names anew
    REPOTXN_RETURN_IF_ERROR(fs_->Stat(listed.file).status());
  }
  return visit({pack, *offset, listed.file});
}

absl::Status ObjectLookup::VisitLoose(const Directory& directory, const ObjectId& oid,
                                      const Visitor& visit) {
  const StorePath file = directory.path / LooseObjectName(oid);
  const auto info = fs_->Stat(file);
  if (!info.ok()) return info.status();
  if (info->kind != storage::FileKind::kRegular) {
    return Damaged("loose object is not a regular file", file.text(), 0);
  }
  if (IsCondemned(file)) return NotHere();
  return visit({nullptr, 0, file, nullptr, fs_});
}

bool ObjectLookup::IsCondemned(const StorePath& file) const {
  if (REPOTXN_PLANT("lookup answers from condemned files")) return false;
  return options_.is_condemned && options_.is_condemned(file);  // I1
}

absl::StatusOr<std::shared_ptr<const Pack>> ObjectLookup::UsePack(const Directory& directory,
                                                                  const ListedPack& listed) {
  if (auto open = open_packs_->Find(listed.stem)) return open;
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<const Pack> pack,
                           Pack::Open(*fs_, directory.path / "pack", listed.name, options_.format));
  open_packs_->Keep(listed.stem, pack);
  // If it was deleted just now, nobody else would close it.
  if (options_.leaves_packs_open && !pack->HasItsNames().value_or(false)) open_packs_->Drop(listed.stem);
  return pack;
}

absl::StatusOr<std::shared_ptr<const ObjectLookup::ListedPack>> ObjectLookup::Listed(
    const StorePath& objects, absl::string_view name) {
  auto listed = std::make_shared<ListedPack>();
  listed->name = std::string(name.data(), name.size());
  REPOTXN_ASSIGN_OR_RETURN(listed->stem, objects.Child(absl::StrCat("pack/", name)));
  REPOTXN_ASSIGN_OR_RETURN(listed->file, objects.Child("pack/" + PackFileName(name, PathKind::kPack)));
  return std::shared_ptr<const ListedPack>(std::move(listed));
}

ObjectLookup::DirectoryList ObjectLookup::Directories() const {
  storage::MutexLock lock(&mutex_);
  return directories_;
}

absl::StatusOr<std::shared_ptr<const ObjectLookup::Directory>> ObjectLookup::ListPacks(
    const StorePath& path) {
  auto directory = std::make_shared<Directory>();
  directory->path = path;
  if (const auto top = fs_->List(path); top.ok()) {
    directory->may_have_loose = std::ranges::any_of(*top, [](const auto& entry) { return IsFanOutName(entry.name); });
  }
  const auto entries = fs_->List(path / "pack");
  if (absl::IsNotFound(entries.status())) return std::shared_ptr<const Directory>(directory);
  if (!entries.ok()) return entries.status();
  const auto has = [&entries](const std::string& name) {
    return std::binary_search(entries->begin(), entries->end(), storage::DirectoryEntry{name, {}},
                              [](const auto& a, const auto& b) { return a.name < b.name; });
  };
  for (const storage::DirectoryEntry& entry : *entries) {
    // The index comes last, so a pack without one is not finished yet.
    const GitPath file = ClassifyInPacks(entry.name);
    if (file.kind != PathKind::kPackIndex || !has(PackFileName(file.pack, PathKind::kPack))) continue;
    REPOTXN_ASSIGN_OR_RETURN(auto listed, Listed(path, std::string(file.pack)));
    directory->packs.push_back(std::move(listed));
  }
  return std::shared_ptr<const Directory>(directory);
}

absl::StatusOr<ObjectLookup::DirectoryList> ObjectLookup::Refresh() {
  std::vector<StorePath> paths = {objects_};
  if (follows_alternates_) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<StorePath> chain, ResolveChain(*fs_, objects_));
    paths.insert(paths.end(), chain.begin(), chain.end());
  }
  DirectoryList directories;
  for (const StorePath& path : paths) {
    REPOTXN_ASSIGN_OR_RETURN(auto directory, ListPacks(path));
    directories.push_back(std::move(directory));
  }
  storage::MutexLock lock(&mutex_);
  directories_ = directories;
  return directories;
}

std::shared_ptr<CommitGraph> ObjectLookup::Graph() {
  if (live_ != nullptr) return live_->Graph();
  if (!follows_alternates_) return nullptr;
  for (const auto& directory : Directories()) {
    if (auto graph = open_packs_->graphs().Get(fs_, directory->path, options_.format)) return graph;
  }
  return nullptr;
}

void ObjectLookup::NotePackAdded(absl::string_view name) {
  auto listed = Listed(objects_, name);
  if (!listed.ok()) return;  // no name of a pack: nothing that a listing would find
  storage::MutexLock lock(&mutex_);
  if (directories_.empty()) return;
  auto directory = std::make_shared<Directory>(*directories_.front());
  auto& packs = directory->packs;
  const auto is_it = [name](const auto& pack) { return absl::string_view(pack->name) == name; };
  if (std::any_of(packs.begin(), packs.end(), is_it)) return;
  // In front: what was just added is asked for soon.
  packs.insert(packs.begin(), *std::move(listed));
  directories_.front() = std::move(directory);
}

void ObjectLookup::NotePackRemoved(absl::string_view name) {
  {
    storage::MutexLock lock(&mutex_);
    if (directories_.empty()) return;
    auto directory = std::make_shared<Directory>(*directories_.front());
    auto& packs = directory->packs;
    const auto is_it = [name](const auto& pack) { return absl::string_view(pack->name) == name; };
    packs.erase(std::remove_if(packs.begin(), packs.end(), is_it), packs.end());
    directories_.front() = std::move(directory);
  }
  const auto stem = objects_.Child(absl::StrCat("pack/", name));
  if (stem.ok()) open_packs_->Drop(*stem);
}

std::vector<StorePath> ObjectLookup::alternates() const {
  const DirectoryList directories = Directories();
  std::vector<StorePath> paths;
  for (size_t i = 1; i < directories.size(); ++i) paths.push_back(directories[i]->path);
  return paths;
}

}  // namespace repotxn::objects
