#include "refs/files_backend.h"

#include <algorithm>
#include <array>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/loose_refs.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/id128.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

// Git does not need them, but people expect both.
constexpr absl::string_view kFilesDirectories[] = {"refs/heads", "refs/tags"};

// The directory above a ref's file that stays when it becomes empty.
absl::string_view KeptRefDirectory(absl::string_view name) {
  if (absl::StartsWith(name, "refs/heads/")) return "refs/heads";
  if (absl::StartsWith(name, "refs/tags/")) return "refs/tags";
  return "refs";
}

absl::Status MakeFilesDirectories(RefDirectory& directory) {
  for (const absl::string_view name : kFilesDirectories) {
    REPOTXN_RETURN_IF_ERROR(directory.MakeDirectory(name));
  }
  return absl::OkStatus();
}

// What a batch does to the files.
struct FilesPlan {
  std::vector<wal::PackedRef> set;
  std::vector<std::string> unpack;
  std::vector<std::string> remove_loose;
  std::vector<RefWrite> put_loose;
};

FilesPlan PlanFiles(absl::Span<const RefWrite> writes) {
  FilesPlan plan;
  for (const RefWrite& write : writes) {
    const RefState& state = *write.state;
    const bool is_loose = !state.value.is_absent() && !state.is_packed;
    if (is_loose) {
      plan.put_loose.push_back(write);
    } else {
      plan.remove_loose.push_back(*write.name);
    }
    if (is_loose ? state.line == RefState::Line::kAbsent : state.value.is_absent()) {
      plan.unpack.push_back(*write.name);
    } else if (!is_loose || state.line == RefState::Line::kPacked) {
      wal::LoggedRefValue logged = (is_loose ? *state.packed_line : state.value).ToLogged();
      plan.set.push_back({*write.name, std::move(logged.bytes), std::move(logged.peeled)});
    }
  }
  return plan;
}

// Reads HEAD and everything below refs/.
absl::Status ReadSingles(storage::FileSystem& fs, const storage::StorePath& repository,
                         ObjectFormat format, RefImage::Singles* loose, RefImage::Faults* faults) {
  REPOTXN_ASSIGN_OR_RETURN(const LooseRefListing listing,
                           ListLooseRefs(fs, repository, "refs/", format));
  for (const NamedRef& ref : listing.refs) loose->emplace(ref.name.text(), ref.value);
  for (const RefFault& fault : listing.faults) faults->emplace(fault.name, fault.status);
  const absl::StatusOr<RefValue> head = ReadLooseRef(fs, repository, RefName::Head(), format);
  if (absl::IsDataLoss(head.status())) {
    faults->emplace(kHeadText, head.status());
  } else if (!head.ok()) {
    return head.status();
  } else if (!head->is_absent()) {
    loose->emplace(kHeadText, *head);
  }
  return absl::OkStatus();
}

// The first name that only one of the maps has, or for which `is_same` is false.
template <typename Map, typename IsSame>
std::string FirstChangedName(const Map& a, const Map& b, const IsSame& is_same) {
  const auto [x, y] = std::ranges::mismatch(a, b, [&is_same](const auto& one, const auto& other) {
    return one.first == other.first && is_same(one.second, other.second);
  });
  if (x == a.end()) return y == b.end() ? "" : y->first;
  return y == b.end() ? x->first : std::min(x->first, y->first);
}

class FilesImage final : public RefImage {
 public:
  FilesImage(std::shared_ptr<const PackedRefs> packed, Singles loose, Faults faults,
             size_t written_bytes = 0, bool has_directories = false)
      : RefImage(std::make_shared<const Singles>(std::move(loose)), std::move(faults),
                 written_bytes),
        packed_(std::move(packed)),
        has_directories_(has_directories) {}

  const RefBackend& backend() const override { return FilesBackend(); }
  ObjectFormat object_format() const override { return packed_->format(); }
  size_t bulk_size() const override { return packed_->size(); }
  size_t bulk_bytes() const override { return packed_->MemoryBytes(); }
  std::optional<BulkSummary> summary() const override { return packed_->summary(); }
  size_t packed_bytes() const override { return packed_->content().size(); }
  bool IsPeelingKnown() const override {
    return packed_->empty() || packed_->peeling() == Peeling::kFully;
  }

  bool WalkBulkAsText(absl::string_view prefix, TextVisitor visit) const override {
    const PackedRefs::Range range = packed_->PrefixRange(prefix);
    for (size_t position = range.begin; position < range.end; ++position) {
      const PackedRefs::Text text = packed_->TextAt(position);
      if (!visit({text.name, text.hex, text.peeled_hex})) return false;
    }
    return true;
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> Write(RefDirectory& directory,
                                                        absl::Span<const RefWrite> writes,
                                                        bool is_retry) const override {
    const FilesPlan plan = PlanFiles(writes);
    REPOTXN_ASSIGN_OR_RETURN(PackedRefsEdit edit, EditPackedRefs(*packed_, plan.set, plan.unpack));
    // The checksum does not follow the edit of a damaged file, or the damage would go unnoticed.
    // After a crash the file may be newer than its checksum, but it cannot have vanished.
    bool is_trusted = directory.replayed() == RefDirectory::Replayed::kPackingsOrDeletions &&
                      !packed_->content().empty();
    if (!is_trusted && (edit.changed || is_retry)) {
      REPOTXN_ASSIGN_OR_RETURN(is_trusted,
                               directory.MatchesChecksum(kPackedRefsPath, packed_->content()));
    }
    const bool has_packed = edit.changed || !packed_->content().empty();
    if (is_retry && !has_packed) {
      // The failed attempt may have written one. An empty file would fail `git fsck`.
      REPOTXN_RETURN_IF_ERROR(directory.Remove(kPackedRefsPath, ""));
      if (is_trusted)
        REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksums({std::string(kPackedRefsPath)}));
    } else if (edit.changed || is_retry) {
      REPOTXN_RETURN_IF_ERROR(
          directory.PutSynced(kPackedRefsPath, edit.changed ? edit.content : packed_->content()));
    }
    const size_t written = edit.content.size();
    std::shared_ptr<const PackedRefs> packed = packed_;
    if (edit.changed) {
      REPOTXN_ASSIGN_OR_RETURN(PackedRefs next,
                               PackedRefs::FromEdit(std::move(edit), object_format()));
      packed = std::make_shared<const PackedRefs>(std::move(next));
    }
    Singles loose = singles();
    Faults left = faults();
    for (const std::string& name : plan.remove_loose) {
      // A ref that was packed before it was written never had a file.
      const bool has_file = loose.erase(name) + left.erase(name) > 0;
      if (!has_file && !is_retry) continue;
      REPOTXN_RETURN_IF_ERROR(directory.Remove(name, KeptRefDirectory(name)));
    }
    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksums(plan.remove_loose));
    for (const auto& [name, state] : plan.put_loose) {
      // Even if the file shows the value: after a failed sync it may do so only in the page cache.
      const std::string content = EncodeLooseRef(state->value);
      REPOTXN_RETURN_IF_ERROR(directory.Put(*name, content));
      directory.RecordChecksum(*name, content);
      loose.insert_or_assign(*name, state->value);
      left.erase(*name);
    }
    if (!has_directories_ || is_retry) REPOTXN_RETURN_IF_ERROR(MakeFilesDirectories(directory));
    if (is_trusted && has_packed) directory.RecordChecksum(kPackedRefsPath, packed->content());
    return std::make_shared<const FilesImage>(std::move(packed), std::move(loose), std::move(left),
                                              written, /*has_directories=*/true);
  }

  absl::StatusOr<std::string> FindChangedFile(storage::FileSystem& fs,
                                              const storage::StorePath& repository,
                                              int64_t bytes_max) const override {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_packed, HasContent(fs, repository / kPackedRefsPath,
                                                               packed_->content(), bytes_max));
    if (!has_packed) return std::string(kPackedRefsPath);
    Singles loose;
    Faults left;
    REPOTXN_RETURN_IF_ERROR(ReadSingles(fs, repository, object_format(), &loose, &left));
    std::string name = FirstChangedName(singles(), loose, std::mem_fn(&RefValue::SameAs));
    if (!name.empty()) return name;
    return FirstChangedName(faults(), left, [](const auto&, const auto&) { return true; });
  }

 private:
  // The default would build a value for each ref, which takes several times as long.
  RefDigest DigestBulk() const override {
    RefDigest digest;
    std::array<uint8_t, ObjectIdBytes(ObjectFormat::kSha256)> oid{};
    const size_t size = ObjectIdBytes(object_format());
    for (size_t position = 0; position < packed_->size(); ++position) {
      const PackedRefs::Text text = packed_->TextAt(position);
      if (REPOTXN_NEVER(!repotxn::internal::BytesOfHex(text.hex, oid.data(), size))) continue;
      digest.AddObject(text.name, {reinterpret_cast<const char*>(oid.data()), size});
    }
    return digest;
  }

  RefValue FindInBulk(absl::string_view name) const override {
    const std::optional<PackedRefs::Entry> entry = packed_->Find(name);
    return entry ? entry->value() : RefValue::Absent();
  }

  void WalkBulk(absl::string_view from, Visitor visit) const override {
    for (size_t position = packed_->LowerBound(from); position < packed_->size(); ++position) {
      const PackedRefs::Entry entry = packed_->At(position);
      if (!visit(entry.name, entry.value())) return;
    }
  }

  const std::shared_ptr<const PackedRefs> packed_;
  // Whether a batch has made kFilesDirectories since the refs were loaded. No batch removes them.
  const bool has_directories_;
};

class FilesRefBackend final : public RefBackend {
 public:
  const Traits& traits() const override {
    static constexpr Traits kTraits{RefFormat::kFiles, {0, 0}, true, "", kFilesDirectories};
    return kTraits;
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> LoadImage(
      storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
      const std::optional<BulkSummary>& known) const override {
    auto content = storage::ReadOrEmpty(fs, repository / kPackedRefsPath, kPackedRefsBytesMax);
    REPOTXN_RETURN_IF_ERROR(content.status());
    REPOTXN_ASSIGN_OR_RETURN(PackedRefs packed,
                             PackedRefs::Parse(*std::move(content), format, known));
    RefImage::Singles loose;
    RefImage::Faults faults;
    REPOTXN_RETURN_IF_ERROR(ReadSingles(fs, repository, format, &loose, &faults));
    return std::make_shared<const FilesImage>(std::make_shared<const PackedRefs>(std::move(packed)),
                                              std::move(loose), std::move(faults));
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> Rewrite(RefDirectory& directory,
                                                          ObjectFormat format,
                                                          Content content) const override {
    std::string text(PackedRefsHeader(Peeling::kFully));
    RefImage::Singles loose;
    REPOTXN_RETURN_IF_ERROR(content([&](absl::string_view name, const RefValue& value) {
      if (name == kHeadText || value.is_symbolic()) {
        loose.emplace(name, value);
        return;
      }
      absl::StrAppend(&text, value.oid().ToHex(), " ", name, "\n");
      if (!value.peeled().empty()) absl::StrAppend(&text, "^", value.peeled().ToHex(), "\n");
    }));
    REPOTXN_RETURN_IF_ERROR(RequireHead(loose));
    REPOTXN_ASSIGN_OR_RETURN(PackedRefs packed, PackedRefs::Parse(std::move(text), format));
    REPOTXN_RETURN_IF_ERROR(WriteAll(directory, packed, loose));

    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksumsBelow("refs"));
    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksumsBelow(reftable::kDirectory));
    directory.RecordChecksum(kPackedRefsPath, packed.content());
    for (const auto& [name, value] : loose) directory.RecordChecksum(name, EncodeLooseRef(value));
    return std::make_shared<const FilesImage>(std::make_shared<const PackedRefs>(std::move(packed)),
                                              std::move(loose), RefImage::Faults());
  }

 private:
  static absl::Status WriteAll(RefDirectory& directory, const PackedRefs& packed,
                               const RefImage::Singles& loose) {
    storage::FileSystem& fs = directory.fs();
    // The stub in HEAD has to keep the old format in force once the other stub is gone.
    REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, directory.path()));
    if (has_stubs) REPOTXN_RETURN_IF_ERROR(directory.PutSynced(kHeadText, reftable::kHeadStub));
    REPOTXN_RETURN_IF_ERROR(directory.PutSynced(kPackedRefsPath, packed.content()));
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(""));
    REPOTXN_RETURN_IF_ERROR(reftable::RemoveBranchesStub(fs, directory.path()));
    REPOTXN_RETURN_IF_ERROR(RemoveLooseRefs(directory, packed.format(), loose));
    REPOTXN_RETURN_IF_ERROR(MakeFilesDirectories(directory));
    for (const auto& [name, value] : loose) {
      if (name == kHeadText) continue;
      REPOTXN_RETURN_IF_ERROR(directory.PutSynced(name, EncodeLooseRef(value)));
    }
    REPOTXN_RETURN_IF_ERROR(directory.SyncAll());
    REPOTXN_RETURN_IF_ERROR(directory.PutSynced(kHeadText, EncodeLooseRef(loose.at("HEAD"))));
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(""));
    return storage::RemoveTree(fs, directory.path() / reftable::kDirectory);
  }
};

}  // namespace

const RefBackend& FilesBackend() {
  // Never destroyed, because a store in a global variable uses it while the process exits.
  static const auto* const backend = new FilesRefBackend;
  return *backend;
}

std::shared_ptr<const RefImage> ImageOfPackedRefs(PackedRefs packed) {
  return std::make_shared<const FilesImage>(std::make_shared<const PackedRefs>(std::move(packed)),
                                            RefImage::Singles(), RefImage::Faults());
}

bool IsWritten(absl::Span<const RefWrite> writes, absl::string_view name) {
  const auto write = std::partition_point(
      writes.begin(), writes.end(), [name](const RefWrite& each) { return *each.name < name; });
  return write != writes.end() && *write->name == name;
}

absl::Status RequireHead(const RefImage::Singles& singles) {
  if (singles.contains("HEAD")) return absl::OkStatus();
  return absl::DataLossError("cannot change the ref format: HEAD is missing");
}

absl::Status RemoveLooseRefs(RefDirectory& directory, ObjectFormat format,
                             const RefImage::Singles& kept) {
  REPOTXN_RETURN_IF_ERROR(directory.MakeDirectory("refs"));
  REPOTXN_ASSIGN_OR_RETURN(const LooseRefListing listing,
                           ListLooseRefs(directory.fs(), directory.path(), "refs/", format));
  const auto remove = [&](const std::string& name) {
    return kept.contains(name) ? absl::OkStatus() : directory.Remove(name, KeptRefDirectory(name));
  };
  for (const NamedRef& ref : listing.refs) REPOTXN_RETURN_IF_ERROR(remove(ref.name.text()));
  for (const RefFault& fault : listing.faults) {
    if (fault.name == reftable::kBranchesStubPath) continue;
    // A damaged ref was torn by a crash, or has been replaced by the content of the conversion.
    REPOTXN_RETURN_IF_ERROR(absl::IsDataLoss(fault.status) ? remove(fault.name)
                                                           : directory.SetAside(fault.name));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::refs
