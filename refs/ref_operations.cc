#include "refs/ref_operations.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

using Kind = wal::LoggedRefValue::Kind;

constexpr uint32_t kRefFileMode = 0644;

bool IsHeadName(const std::string& name) { return name == kHeadText; }

// What one repository's part of a note says.
struct NotePart {
  RepositoryId id;
  absl::InlinedVector<const wal::RefChange*, 1> changes;
  std::vector<const wal::PackedRef*> packed;
  // The repository's ref operations, while a manifest is verified.
  absl::InlinedVector<const wal::Operation*, 2> operations;
};
using NoteParts = absl::InlinedVector<NotePart, 1>;  // sorted by id

// The part of `id`, or the place for it.
NoteParts::iterator PlaceOfPart(NoteParts* parts, const RepositoryId& id) {
  return std::lower_bound(
      parts->begin(), parts->end(), id,
      [](const NotePart& part, const RepositoryId& other) { return part.id < other; });
}

NoteParts PartsOf(absl::Span<const wal::RefChange> ref_changes,
                  absl::Span<const wal::RefsPacked> refs_packed) {
  absl::InlinedVector<RepositoryId, 2> ids;
  for (const wal::RefChange& change : ref_changes) {
    if (ids.empty() || ids.back() != change.id) ids.push_back(change.id);
  }
  for (const wal::RefsPacked& packing : refs_packed) ids.push_back(packing.id);
  if (ids.size() > 1) {
    std::sort(ids.begin(), ids.end());
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  }
  NoteParts parts;
  for (const RepositoryId& id : ids) parts.emplace_back().id = id;
  for (const wal::RefChange& change : ref_changes) {
    PlaceOfPart(&parts, change.id)->changes.push_back(&change);
  }
  for (const wal::RefsPacked& packing : refs_packed) {
    NotePart& part = *PlaceOfPart(&parts, packing.id);
    for (const wal::PackedRef& ref : packing.refs) part.packed.push_back(&ref);
  }
  return parts;
}

// Whether a large batch may put this change straight into packed-refs.
bool IsPackable(const wal::RefChange& change) {
  return change.new_value.kind == Kind::kObject && !IsHeadName(change.name);
}

bool IsLargeBatch(const NotePart& part, size_t threshold) {
  const auto updates =
      std::count_if(part.changes.begin(), part.changes.end(),
                    [](const wal::RefChange* change) { return IsPackable(*change); });
  return static_cast<size_t>(updates) > threshold;
}

// The content of a loose ref's file, as EncodeLooseRef() gives it. The value is valid and present.
class LooseContent {
 public:
  explicit LooseContent(const wal::LoggedRefValue& value) {
    if (value.kind != Kind::kObject || REPOTXN_NEVER(2 * value.bytes.size() >= hex_.size())) {
      const auto symbolic = RefValue::FromLogged(value);
      if (!REPOTXN_STOP_IF(!symbolic.ok())) text_ = EncodeLooseRef(*symbolic);
      view_ = text_;
      return;
    }
    char* out = hex_.data();
    for (const char byte : value.bytes) {
      std::memcpy(out, kHexPairs[static_cast<uint8_t>(byte)].data(), 2);
      out += 2;
    }
    *out++ = '\n';
    view_ = absl::string_view(hex_.data(), static_cast<size_t>(out - hex_.data()));
  }
  LooseContent(const LooseContent&) = delete;
  LooseContent& operator=(const LooseContent&) = delete;

  absl::string_view view() const { return view_; }

 private:
  static constexpr auto kHexPairs = [] {
    constexpr char kDigits[] = "0123456789abcdef";
    std::array<std::array<char, 2>, 256> pairs{};
    for (size_t byte = 0; byte < pairs.size(); ++byte) pairs[byte] = {kDigits[byte >> 4], kDigits[byte & 15]};
    return pairs;
  }();

  std::array<char, 2 * ObjectIdBytes(ObjectFormat::kSha256) + 1> hex_{};
  std::string text_;
  absl::string_view view_;
};

void AppendLooseRef(const wal::RefChange& change, std::vector<wal::Operation>* operations) {
  auto& put = std::get<wal::PutFile>(operations->emplace_back(std::in_place_type<wal::PutFile>));
  put.id = change.id;
  put.path = change.name;
  put.mode = kRefFileMode;
  const LooseContent content(change.new_value);
  put.content.inline_bytes.append(content.view().data(), content.view().size());
}

// One repository's operations as pointers into the note, so that they can be compared with those of
// a manifest without building them: an edit of packed-refs, removed files, then written files.
class PartDerivation {
 public:
  PartDerivation(const NotePart& part, bool is_large_batch) : id_(part.id) {
    for (const wal::RefChange* change : part.changes) {
      if (change->new_value.kind == Kind::kAbsent) {
        removed_lines_.push_back(&change->name);
        removed_files_.push_back(&change->name);
      } else if (is_large_batch && IsPackable(*change)) {
        PlacePacked({&change->name, &change->new_value.bytes, &change->new_value.peeled});
      } else {
        put_files_.push_back(change);
      }
    }
    for (const wal::PackedRef* ref : part.packed) PlacePacked({&ref->name, &ref->oid, &ref->peeled});
    const auto by_text = [](const std::string* a, const std::string* b) { return *a < *b; };
    Sort(&lines_, [](const Line& a, const Line& b) { return *a.name < *b.name; });
    Sort(&removed_lines_, by_text);
    Sort(&removed_files_, by_text);
    Sort(&put_files_, [](const wal::RefChange* a, const wal::RefChange* b) { return a->name < b->name; });
  }

  size_t size() const { return (has_edit() ? 1 : 0) + removed_files_.size() + put_files_.size(); }

  void AppendTo(std::vector<wal::Operation>* operations) const {
    if (has_edit()) {
      auto& edit = Append<wal::EditPackedRefs>(operations);
      edit.set.reserve(lines_.size());
      for (const Line& line : lines_) edit.set.push_back({*line.name, *line.oid, *line.peeled});
      for (const std::string* name : removed_lines_) edit.remove.push_back(*name);
    }
    for (const std::string* name : removed_files_) Append<wal::RemoveFile>(operations).path = *name;
    for (const wal::RefChange* change : put_files_) AppendLooseRef(*change, operations);
  }

  // Whether AppendTo() would append exactly these.
  bool Equals(absl::Span<const wal::Operation* const> operations) const {
    if (operations.size() != size()) return false;
    const auto* next = operations.begin();
    if (has_edit() && !IsEdit(std::get_if<wal::EditPackedRefs>(*next++))) return false;
    for (const std::string* name : removed_files_) {
      const auto* remove = std::get_if<wal::RemoveFile>(*next++);
      if (remove == nullptr || remove->id != id_ || remove->path != *name) return false;
    }
    for (const wal::RefChange* change : put_files_) {
      const auto* put = std::get_if<wal::PutFile>(*next++);
      if (put == nullptr || put->id != id_ || put->path != change->name || put->mode != kRefFileMode ||
          put->content.payload != wal::PayloadFile() ||
          put->content.inline_bytes != LooseContent(change->new_value).view()) {
        return false;
      }
    }
    return true;
  }

 private:
  struct Line {
    const std::string* name;
    const std::string* oid;
    const std::string* peeled;
  };

  template <typename List, typename Less>
  static void Sort(List* list, Less less) {
    if (!std::is_sorted(list->begin(), list->end(), less)) std::sort(list->begin(), list->end(), less);
  }
  template <typename Op>
  Op& Append(std::vector<wal::Operation>* operations) const {
    Op& op = std::get<Op>(operations->emplace_back(std::in_place_type<Op>));
    op.id = id_;
    return op;
  }
  void PlacePacked(const Line& line) {
    lines_.push_back(line);
    removed_files_.push_back(line.name);
  }
  bool has_edit() const { return !lines_.empty() || !removed_lines_.empty(); }
  bool IsEdit(const wal::EditPackedRefs* edit) const {
    const auto is_line = [](const Line& line, const wal::PackedRef& ref) {
      return *line.name == ref.name && *line.oid == ref.oid && *line.peeled == ref.peeled;
    };
    const auto is_name = [](const std::string* a, const std::string& b) { return *a == b; };
    return edit != nullptr && edit->id == id_ &&
           std::equal(lines_.begin(), lines_.end(), edit->set.begin(), edit->set.end(), is_line) &&
           std::equal(removed_lines_.begin(), removed_lines_.end(), edit->remove.begin(),
                      edit->remove.end(), is_name);
  }

  const RepositoryId id_;
  absl::InlinedVector<Line, 1> lines_;
  absl::InlinedVector<const std::string*, 1> removed_lines_, removed_files_;
  absl::InlinedVector<const wal::RefChange*, 1> put_files_;
};

absl::Status Malformed(absl::string_view what) { return absl::DataLossError(what); }

// The status of RefValue::FromLogged(), without building the value of a plain object id.
absl::Status CheckValue(const wal::LoggedRefValue& value) {
  const size_t size = value.bytes.size();
  const bool is_plain_id =
      value.kind == Kind::kObject && value.peeled.empty() &&
      (size == ObjectIdBytes(ObjectFormat::kSha1) || size == ObjectIdBytes(ObjectFormat::kSha256)) &&
      value.bytes.find_first_not_of('\0') != std::string::npos;
  return is_plain_id ? absl::OkStatus() : RefValue::FromLogged(value).status();
}

absl::Status CheckChange(const wal::RefChange& change) {
  if (FindRefNameFault(change.name)) return Malformed("malformed ref name in a ref change");
  REPOTXN_RETURN_IF_ERROR(CheckValue(change.old_value));
  REPOTXN_RETURN_IF_ERROR(CheckValue(change.new_value));
  if (IsHeadName(change.name) && change.new_value.kind == Kind::kAbsent) {
    return Malformed("ref change deletes HEAD");
  }
  return absl::OkStatus();
}

absl::Status CheckPacking(const wal::RefsPacked& packing) {
  if (packing.refs.empty()) return Malformed("ref packing is empty");
  const std::string* last = nullptr;
  for (const wal::PackedRef& ref : packing.refs) {
    if (last != nullptr && !(*last < ref.name)) return Malformed("packed refs are not sorted");
    last = &ref.name;
    if (IsHeadName(ref.name) || FindRefNameFault(ref.name)) {
      return Malformed("malformed name of a packed ref");
    }
    const wal::LoggedRefValue value{Kind::kObject, ref.oid, ref.peeled};
    REPOTXN_RETURN_IF_ERROR(RefValue::FromLogged(value).status());
  }
  return absl::OkStatus();
}

bool IsRefPath(const std::string& path) {
  const absl::string_view view = path;
  return view == kHeadText || view == kPackedRefsPath || view == "refs" ||
         view.substr(0, 5) == "refs/";
}

// The repository of an operation that belongs to the derivation; no value for every other one.
std::optional<RepositoryId> RefRepositoryOf(const wal::Operation& operation) {
  return std::visit(
      [](const auto& op) -> std::optional<RepositoryId> {
        using Op = std::decay_t<decltype(op)>;
        if constexpr (std::is_same_v<Op, wal::EditPackedRefs>) {
          return op.id;
        } else if constexpr (std::is_same_v<Op, wal::PutFile> ||
                             std::is_same_v<Op, wal::RemoveFile> ||
                             std::is_same_v<Op, wal::MakeDirectory> ||
                             std::is_same_v<Op, wal::RemoveDirectory>) {
          if (IsRefPath(op.path)) return op.id;
        }
        return std::nullopt;
      },
      operation);
}

using DroppedNames = std::map<RepositoryId, absl::flat_hash_set<std::string>>;

bool IsDropped(const DroppedNames& dropped, const RepositoryId& id, const std::string& name) {
  const auto names = dropped.find(id);
  return names != dropped.end() && names->second.contains(name);
}

// Whether every dropped name is packed by the note.
bool AllArePacked(const DroppedNames& dropped, const wal::Note& note) {
  size_t found = 0;
  size_t wanted = 0;
  for (const auto& [id, names] : dropped) wanted += names.size();
  for (const wal::RefsPacked& packing : note.refs_packed) {
    for (const wal::PackedRef& ref : packing.refs) {
      if (IsDropped(dropped, packing.id, ref.name)) ++found;
    }
  }
  return found == wanted;
}

// Takes dropped names out of the lines that an operation sets.
void DropLines(const DroppedNames& dropped, wal::Operation& operation) {
  auto* edit = std::get_if<wal::EditPackedRefs>(&operation);
  if (edit == nullptr) return;
  std::erase_if(edit->set,
                [&](const wal::PackedRef& ref) { return IsDropped(dropped, edit->id, ref.name); });
}

// Whether nothing is left of an operation whose lines were dropped.
bool IsWhollyDropped(const DroppedNames& dropped, const wal::Operation& operation) {
  if (const auto* edit = std::get_if<wal::EditPackedRefs>(&operation)) {
    return edit->set.empty() && edit->remove.empty();
  }
  const auto* remove = std::get_if<wal::RemoveFile>(&operation);
  return remove != nullptr && IsDropped(dropped, remove->id, remove->path);
}

}  // namespace

std::vector<wal::Operation> DeriveRefOperations(absl::Span<const wal::RefChange> ref_changes,
                                                absl::Span<const wal::RefsPacked> refs_packed,
                                                const RefOperationOptions& options) {
  std::vector<wal::Operation> operations;
  // Most entries write one loose ref, which needs no grouping or sorting.
  if (ref_changes.size() == 1 && refs_packed.empty() && options.packed_threshold > 0 && IsPackable(ref_changes[0])) {
    operations.reserve(1);
    AppendLooseRef(ref_changes[0], &operations);
    return operations;
  }
  for (const NotePart& part : PartsOf(ref_changes, refs_packed)) {
    const PartDerivation derivation(part, IsLargeBatch(part, options.packed_threshold));
    if (operations.empty()) operations.reserve(derivation.size());
    derivation.AppendTo(&operations);
  }
  return operations;
}

bool IsRefOperation(const wal::Operation& operation) {
  return RefRepositoryOf(operation).has_value();
}

absl::Status VerifyRefNote(const wal::Note& note) {
  for (const wal::RefChange& change : note.ref_changes) {
    REPOTXN_RETURN_IF_ERROR(CheckChange(change));
  }
  std::set<RepositoryId> packed_repositories;
  for (const wal::RefsPacked& packing : note.refs_packed) {
    REPOTXN_RETURN_IF_ERROR(CheckPacking(packing));
    if (!packed_repositories.insert(packing.id).second) {
      return Malformed("duplicate ref packing for a repository");
    }
  }
  if (note.ref_changes.size() + note.refs_packed.size() <= 1) return absl::OkStatus();  // nothing can be there twice
  for (const NotePart& part : PartsOf(note.ref_changes, note.refs_packed)) {
    absl::flat_hash_set<absl::string_view> names;
    for (const wal::RefChange* change : part.changes) {
      if (!names.insert(change->name).second) return Malformed("duplicate change to a ref");
    }
    for (const wal::PackedRef* ref : part.packed) {
      if (names.contains(ref->name)) return Malformed("ref both changed and packed");
    }
  }
  return absl::OkStatus();
}

absl::Status VerifyRefOperations(const wal::Manifest& manifest) {
  NoteParts parts = PartsOf(manifest.note.ref_changes, manifest.note.refs_packed);
  REPOTXN_RETURN_IF_ERROR(VerifyRefNote(manifest.note));
  for (const wal::Operation& operation : manifest.operations) {
    const auto id = RefRepositoryOf(operation);
    if (!id) continue;
    const auto part = PlaceOfPart(&parts, *id);
    if (part == parts.end() || part->id != *id) return Malformed("ref operations without a ref change");
    part->operations.push_back(&operation);
  }
  for (const NotePart& part : parts) {
    if (!PartDerivation(part, false).Equals(part.operations) &&
        !PartDerivation(part, true).Equals(part.operations)) {
      return Malformed("ref operations differ from the ref changes");
    }
  }
  return absl::OkStatus();
}

absl::Status ApplyDropped(absl::Span<const wal::DroppedRef> dropped, wal::Manifest& manifest) {
  DroppedNames names;
  for (const wal::DroppedRef& ref : dropped) names[ref.id].insert(ref.name);
  if (!AllArePacked(names, manifest.note)) {
    return Malformed("dropped ref is not packed by this entry");
  }
  for (wal::RefsPacked& packing : manifest.note.refs_packed) {
    std::erase_if(packing.refs, [&](const wal::PackedRef& ref) {
      return IsDropped(names, packing.id, ref.name);
    });
  }
  std::erase_if(manifest.note.refs_packed,
                [](const wal::RefsPacked& packing) { return packing.refs.empty(); });
  for (wal::Operation& operation : manifest.operations) DropLines(names, operation);
  std::erase_if(manifest.operations,
                [&](const wal::Operation& operation) { return IsWhollyDropped(names, operation); });
  return absl::OkStatus();
}

RefPlacements::RefPlacements(const wal::Manifest& manifest) {
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* edit = std::get_if<wal::EditPackedRefs>(&operation)) {
      edits_.emplace(edit->id, edit);
    }
  }
}

RefPlacement RefPlacements::Of(const wal::RefChange& change) const {
  if (change.new_value.kind == Kind::kAbsent) return RefPlacement::kAbsent;
  const auto edit = edits_.find(change.id);
  if (edit == edits_.end()) return RefPlacement::kLoose;
  const std::vector<wal::PackedRef>& set = edit->second->set;
  const auto line = std::lower_bound(
      set.begin(), set.end(), change.name,
      [](const wal::PackedRef& ref, const std::string& name) { return ref.name < name; });
  return line != set.end() && line->name == change.name ? RefPlacement::kPacked
                                                        : RefPlacement::kLoose;
}

}  // namespace repotxn::refs
