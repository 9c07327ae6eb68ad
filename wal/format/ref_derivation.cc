#include "wal/format/ref_derivation.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"

namespace repotxn::wal {
namespace {

constexpr uint32_t kRefFileMode = 0644;
constexpr absl::string_view kHeadRef = "HEAD";

// The content of a loose ref's file. The value is present.
class LooseContent {
 public:
  explicit LooseContent(const LoggedRefValue& value) {
    const bool is_object = value.kind == LoggedRefValue::Kind::kObject;
    if (!is_object || 2 * value.bytes.size() >= hex_.size()) {
      text_ = is_object ? absl::StrCat(absl::BytesToHexString(value.bytes), "\n")
                        : absl::StrCat("ref: ", value.bytes, "\n");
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
    for (size_t byte = 0; byte < pairs.size(); ++byte)
      pairs[byte] = {kDigits[byte >> 4], kDigits[byte & 15]};
    return pairs;
  }();

  std::array<char, 2 * ObjectIdBytes(ObjectFormat::kSha256) + 1> hex_{};
  std::string text_;
  absl::string_view view_;
};

template <typename List, typename Less>
void SortUnlessSorted(List* list, Less less) {
  if (!std::is_sorted(list->begin(), list->end(), less))
    std::sort(list->begin(), list->end(), less);
}

template <typename Op>
Op& AppendOperation(const RepositoryId& id, std::vector<Operation>* operations) {
  Op& op = std::get<Op>(operations->emplace_back(std::in_place_type<Op>));
  op.id = id;
  return op;
}

bool IsRefPath(absl::string_view path) {
  return absl::StartsWith(path, "refs/") || path == kHeadRef || path == "packed-refs" ||
         path == "refs";
}

}  // namespace

NoteParts PartsOfNote(absl::Span<const RefChange> ref_changes,
                      absl::Span<const RefsPacked> refs_packed) {
  absl::InlinedVector<RepositoryId, 2> ids;
  for (const RefChange& change : ref_changes) {
    if (ids.empty() || ids.back() != change.id) ids.push_back(change.id);
  }
  for (const RefsPacked& packing : refs_packed) ids.push_back(packing.id);
  if (ids.size() > 1) {
    std::sort(ids.begin(), ids.end());
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  }
  NoteParts parts;
  for (const RepositoryId& id : ids) parts.emplace_back().id = id;
  const auto part_of = [&parts](const RepositoryId& id) -> NotePart& {
    return parts[parts.size() == 1 ? 0 : FindNotePart(parts, id).value_or(0)];
  };
  for (const RefChange& change : ref_changes) part_of(change.id).changes.push_back(&change);
  for (const RefsPacked& packing : refs_packed) {
    NotePart& part = part_of(packing.id);
    for (const PackedRef& ref : packing.refs) part.packed.push_back(&ref);
  }
  return parts;
}

std::optional<size_t> FindNotePart(const NoteParts& parts, const RepositoryId& id) {
  const auto* const part = std::lower_bound(
      parts.begin(), parts.end(), id,
      [](const NotePart& each, const RepositoryId& other) { return each.id < other; });
  if (part == parts.end() || part->id != id) return std::nullopt;
  return static_cast<size_t>(part - parts.begin());
}

bool IsPackableChange(const RefChange& change) {
  return change.new_value.kind == LoggedRefValue::Kind::kObject && change.name != kHeadRef;
}

void AppendLooseRef(const RefChange& change, std::vector<Operation>* operations) {
  REPOTXN_DCHECK(change.new_value.kind != LoggedRefValue::Kind::kAbsent);
  auto& put = AppendOperation<PutFile>(change.id, operations);
  put.path = change.name;
  put.mode = kRefFileMode;
  const LooseContent content(change.new_value);
  put.content.inline_bytes.append(content.view().data(), content.view().size());
}

std::optional<RepositoryId> RefRepositoryOf(const Operation& operation) {
  return std::visit(
      [](const auto& op) -> std::optional<RepositoryId> {
        using Op = std::decay_t<decltype(op)>;
        if constexpr (std::is_same_v<Op, EditPackedRefs>) {
          return op.id;
        } else if constexpr (std::is_same_v<Op, PutFile> || std::is_same_v<Op, RemoveFile> ||
                             std::is_same_v<Op, MakeDirectory> ||
                             std::is_same_v<Op, RemoveDirectory>) {
          if (IsRefPath(op.path)) return op.id;
        }
        return std::nullopt;
      },
      operation);
}

PartDerivation::PartDerivation(const NotePart& part, bool is_large_batch) : id_(part.id) {
  for (const RefChange* change : part.changes) {
    if (change->new_value.kind == LoggedRefValue::Kind::kAbsent) {
      removed_lines_.push_back(&change->name);
      removed_files_.push_back(&change->name);
    } else if (is_large_batch && IsPackableChange(*change)) {
      PlacePacked({&change->name, &change->new_value.bytes, &change->new_value.peeled});
    } else {
      put_files_.push_back(change);
    }
  }
  for (const PackedRef* ref : part.packed) PlacePacked({&ref->name, &ref->oid, &ref->peeled});
  const auto by_text = [](const std::string* a, const std::string* b) { return *a < *b; };
  SortUnlessSorted(&lines_, [](const Line& a, const Line& b) { return *a.name < *b.name; });
  SortUnlessSorted(&removed_lines_, by_text);
  SortUnlessSorted(&removed_files_, by_text);
  SortUnlessSorted(&put_files_,
                   [](const RefChange* a, const RefChange* b) { return a->name < b->name; });
}

void PartDerivation::PlacePacked(const Line& line) {
  lines_.push_back(line);
  removed_files_.push_back(line.name);
}

void PartDerivation::AppendTo(std::vector<Operation>* operations) const {
  if (has_edit()) {
    auto& edit = AppendOperation<EditPackedRefs>(id_, operations);
    edit.set.reserve(lines_.size());
    for (const Line& line : lines_) edit.set.push_back({*line.name, *line.oid, *line.peeled});
    for (const std::string* name : removed_lines_) edit.remove.push_back(*name);
  }
  for (const std::string* name : removed_files_)
    AppendOperation<RemoveFile>(id_, operations).path = *name;
  for (const RefChange* change : put_files_) AppendLooseRef(*change, operations);
}

bool PartDerivation::Equals(absl::Span<const Operation* const> operations) const {
  if (operations.size() != size()) return false;
  for (size_t i = 0; i < operations.size(); ++i) {
    if (!IsAt(i, *operations[i])) return false;
  }
  return true;
}

bool PartDerivation::IsPrefixOf(absl::Span<const Operation> operations) const {
  const size_t count = size();
  if (operations.size() < count) return false;
  for (size_t i = 0; i < count; ++i) {
    if (!IsAt(i, operations[i])) return false;
  }
  return true;
}

bool PartDerivation::IsAt(size_t index, const Operation& operation) const {
  if (has_edit()) {
    if (index == 0) return IsEdit(std::get_if<EditPackedRefs>(&operation));
    --index;
  }
  if (index < removed_files_.size()) {
    const auto* const remove = std::get_if<RemoveFile>(&operation);
    return remove != nullptr && remove->id == id_ && remove->path == *removed_files_[index];
  }
  const RefChange& change = *put_files_[index - removed_files_.size()];
  const auto* const put = std::get_if<PutFile>(&operation);
  return put != nullptr && put->id == id_ && put->path == change.name &&
         put->mode == kRefFileMode && put->content.payload == PayloadFile() &&
         put->content.inline_bytes == LooseContent(change.new_value).view();
}

bool PartDerivation::IsEdit(const EditPackedRefs* edit) const {
  const auto is_line = [](const Line& line, const PackedRef& ref) {
    return *line.name == ref.name && *line.oid == ref.oid && *line.peeled == ref.peeled;
  };
  const auto is_name = [](const std::string* a, const std::string& b) { return *a == b; };
  return edit != nullptr && edit->id == id_ &&
         std::equal(lines_.begin(), lines_.end(), edit->set.begin(), edit->set.end(), is_line) &&
         std::equal(removed_lines_.begin(), removed_lines_.end(), edit->remove.begin(),
                    edit->remove.end(), is_name);
}

}  // namespace repotxn::wal
