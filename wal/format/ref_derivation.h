// Derives the file operations of an entry from the ref changes in its note. refs/ref_operations.h
// states the rules, and is the interface for everything but the codec.
//
// A compact manifest leaves these operations out, so the derivation is part of the stored format
// and must never change. It accepts any note, because the codec does not check meaning.
//
// Thread-compatible. All results point into the note, which must outlive them.
#ifndef REPOTXN_WAL_FORMAT_REF_DERIVATION_H_
#define REPOTXN_WAL_FORMAT_REF_DERIVATION_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/types/span.h"
#include "wal/operation.h"

namespace repotxn::wal {

// What a note says about the refs of one repository.
struct NotePart {
  RepositoryId id;
  absl::InlinedVector<const RefChange*, 1> changes;
  std::vector<const PackedRef*> packed;
};
using NoteParts = absl::InlinedVector<NotePart, 1>;  // Sorted by id.

NoteParts PartsOfNote(absl::Span<const RefChange> ref_changes,
                      absl::Span<const RefsPacked> refs_packed);
// The position of the part of `id`, if there is one.
std::optional<size_t> FindNotePart(const NoteParts& parts, const RepositoryId& id);

// Whether a large batch may put this change straight into packed-refs.
bool IsPackableChange(const RefChange& change);
// Appends the PutFile of a ref whose new value is present.
void AppendLooseRef(const RefChange& change, std::vector<Operation>* operations);
// The repository of an operation on HEAD, packed-refs or anything at or below refs/.
std::optional<RepositoryId> RefRepositoryOf(const Operation& operation);

// One repository's operations as pointers into the note, so that they can be compared with those of
// a manifest without building them: an edit of packed-refs, removed files, then written files.
class PartDerivation {
 public:
  PartDerivation(const NotePart& part, bool is_large_batch);

  size_t size() const { return (has_edit() ? 1 : 0) + removed_files_.size() + put_files_.size(); }
  void AppendTo(std::vector<Operation>* operations) const;
  // Whether AppendTo() would append exactly these.
  bool Equals(absl::Span<const Operation* const> operations) const;
  // Whether `operations` begin with what AppendTo() would append.
  bool IsPrefixOf(absl::Span<const Operation> operations) const;

 private:
  struct Line {
    const std::string* name;
    const std::string* oid;
    const std::string* peeled;
  };

  void PlacePacked(const Line& line);
  bool has_edit() const { return !lines_.empty() || !removed_lines_.empty(); }
  bool IsEdit(const EditPackedRefs* edit) const;
  // Whether `operation` is the one that AppendTo() appends at `index`.
  bool IsAt(size_t index, const Operation& operation) const;

  const RepositoryId id_;
  absl::InlinedVector<Line, 1> lines_;
  absl::InlinedVector<const std::string*, 1> removed_lines_, removed_files_;
  absl::InlinedVector<const RefChange*, 1> put_files_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_REF_DERIVATION_H_
