// The versions of one repository's refs, files and ref format, over the image of the refs on
// disk, and how far the disk has caught up with them. Does no I/O.
//
// Externally synchronised by the owner's mutex. References that it returns are valid until the
// mutex is released.
#ifndef REPOTXN_TXN_STATE_REPOSITORY_VERSIONS_H_
#define REPOTXN_TXN_STATE_REPOSITORY_VERSIONS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/attributes.h"
#include "refs/ref_image.h"
#include "txn/format/entry_effects.h"
#include "txn/state/version_table.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// A repository's ref format, as a version.
struct RefFormatState {
  RefFormat format = RefFormat::kFiles;
};
inline int64_t StateBytes(const RefFormatState&) { return 0; }

class RepositoryVersions {
 public:
  // What is not on disk as of one LSN, each name with its version there.
  struct Changes {
    std::vector<std::pair<std::string, VersionTable<RefState>::Version>> refs;
    std::vector<std::pair<std::string, VersionTable<FileState>::Version>> files;
    // Set if the refs have to be rewritten in this format.
    std::optional<VersionTable<RefFormatState>::Version> ref_format = std::nullopt;

    bool empty() const { return refs.empty() && files.empty() && !ref_format; }
  };
  struct Batch : Changes {
    wal::Lsn target;
    std::shared_ptr<const refs::RefImage> disk;
    // The batch before failed half way. The disk may differ from `disk`, so nothing is taken to be
    // there already.
    bool is_rewrite = false;
  };

  RepositoryVersions(wal::Lsn changed, wal::Lsn materialized)
      : changed_lsn_(changed), materialized_lsn_(materialized) {}

  const VersionTable<RefState>& refs() const { return refs_; }
  // A ref that an entry after `after` has set to `oid`, and that entry. With `kept_at`, the ref
  // still has that value then. It searches all versions in memory, so it is only for explaining a
  // conflict.
  std::optional<std::pair<std::string, wal::Lsn>> FindRefSetTo(
      const ObjectId& oid, wal::Lsn after, std::optional<wal::Lsn> kept_at) const;
  const VersionTable<FileState>& files() const { return files_; }
  // Null until the refs are read.
  const std::shared_ptr<const refs::RefImage>& disk() const { return disk_; }
  void SetDisk(std::shared_ptr<const refs::RefImage> disk);
  // Nothing if no version says it and there is no image.
  std::optional<RefFormat> RefFormatAt(wal::Lsn at) const;
  bool RefFormatChangedAfter(wal::Lsn at) const {
    const auto* const newest = formats_.FindAt(kFormatName, wal::Lsn::Max());
    return newest != nullptr && newest->lsn > at;
  }
  // Whether a conversion has begun, or a reader at `at` sees one that is not yet on disk.
  bool IsConvertingAt(wal::Lsn at) const;
  // Needs the image. Makes loose_refs_bound() exact.
  std::map<std::string, refs::RefValue> NewestLooseRefs();
  int64_t loose_refs_bound() const { return loose_refs_bound_; }

  // Adds the versions of an entry and returns the bytes that they take. Entries come in LSN order.
  // Calls `on_file(path)` before it adds the version of a file. It is always inlined because
  // it is on the commit path.
  template <typename OnFile>
  ABSL_ATTRIBUTE_ALWAYS_INLINE int64_t Publish(const RepositoryEffects& effects, wal::Lsn lsn,
                                               const OnFile& on_file) {
    const int64_t before = bytes();
    for (const auto& [name, state] : effects.refs) {
      if (migrated_lsn_ != wal::Lsn::Zero() && WasPackedByMigration(name)) {
        refs_.Publish(name, lsn, state);
      } else {
        refs_.Publish(name, lsn, state, refs::InheritPackedLine);
      }
      if (!state.is_packed) ++loose_refs_bound_;
    }
    for (const auto& [path, state] : effects.files) {
      on_file(path);
      const auto* const newest = files_.FindAt(path, lsn);
      files_.Publish(path, lsn, newest == nullptr ? state : state.After(newest->state));
    }
    if (effects.ref_format) {
      formats_.Publish(kFormatName, lsn, {*effects.ref_format});
      migrated_lsn_ = lsn;
    }
    changed_lsn_ = lsn;
    return bytes() - before;
  }

  Changes DirtyAt(wal::Lsn target, BeforeName before_ref = KeepMutex) const;
  // The steps of a batch, in their order. `oldest` is the oldest snapshot in use.
  Batch BeginBatch(wal::Lsn target, BeforeName before_ref = KeepMutex);
  void CaptureFileBase(const std::string& path, FileState base) {
    files_.CaptureBase(path, wal::Lsn::Zero(), std::move(base));
  }
  void BeginConversion() { is_converting_ = true; }
  void FinishBatch(const Batch& batch, std::shared_ptr<const refs::RefImage> disk, wal::Lsn oldest,
                   BeforeName before_ref = KeepMutex);
  bool has_unfinished_batch() const { return unfinished_target_ != wal::Lsn::Zero(); }

  void Trim(wal::Lsn oldest, BeforeName before_ref = KeepMutex);
  int64_t DropReplacedFiles() { return files_.DropReplaced(); }
  wal::Lsn next_trim() const;
  bool empty() const { return refs_.empty() && files_.empty() && formats_.empty(); }
  bool has_dirty() const { return refs_.has_dirty() || files_.has_dirty() || formats_.has_dirty(); }
  bool has_only_dirty_refs() const {
    return !files_.has_dirty() && !formats_.has_dirty() && refs_.has_dirty();
  }
  int64_t bytes() const { return refs_.bytes() + files_.bytes(); }
  int64_t dirty_bytes() const { return refs_.dirty_bytes() + files_.dirty_bytes(); }
  wal::Lsn changed_lsn() const { return changed_lsn_; }
  wal::Lsn materialized_lsn() const { return materialized_lsn_; }

 private:
  // A migration writes packed-refs anew, so what a loose version before it knows of its line is out
  // of date. Acting on that would edit the file for an entry from which recovery expects no edit.
  bool WasPackedByMigration(const std::string& name) const {
    const auto* const newest = refs_.FindAt(name, wal::Lsn::Max());
    return newest != nullptr && newest->lsn <= migrated_lsn_ && !newest->state.is_packed &&
           !newest->state.value.is_absent();
  }

  static constexpr const char* kFormatName = "";  // The only name in formats_.
  static constexpr int64_t kLooseRefsUnknown = INT32_MAX;

  std::shared_ptr<const refs::RefImage> disk_;
  VersionTable<RefState> refs_;
  VersionTable<FileState> files_;
  // A new format always comes with a version of `config` or with an adoption.
  VersionTable<RefFormatState> formats_;
  wal::Lsn converted_lsn_;      // That of the newest version of formats_ that is on disk.
  wal::Lsn migrated_lsn_;       // That of the newest entry that changed the ref format.
  bool is_converting_ = false;  // A conversion has begun and its batch has not finished.
  wal::Lsn changed_lsn_;
  wal::Lsn materialized_lsn_;
  // Target of a batch that was begun and not finished, else zero. The disk may show anything up to
  // it, so only a batch that reaches it puts the disk right.
  wal::Lsn unfinished_target_;
  int64_t loose_refs_bound_ = kLooseRefsUnknown;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_REPOSITORY_VERSIONS_H_
