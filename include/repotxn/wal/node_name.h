// The name of a node in a replicated store, never reused for another disk.
//
// An operator gives a node 1 to 23 of [a-z0-9-]: "c". That is also the name of the disk with which it was founded. Every other disk
// that the node gets has a number behind a dot, drawn when it is empty: "c.1f3a9c2e". So nobody takes what one disk has
// acknowledged for what another one holds: a node that has lost its disk is a new member.
//
// Value type. Thread-compatible.
#ifndef REPOTXN_WAL_NODE_NAME_H_
#define REPOTXN_WAL_NODE_NAME_H_

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"

namespace repotxn::wal {

class NodeName {
 public:
  static constexpr size_t kBytesMax = 32;
  static constexpr size_t kPlainBytesMax = 23;
  static constexpr size_t kDiskBytes = 9;  // the dot and 8 hex digits
  static_assert(kPlainBytesMax + kDiskBytes == kBytesMax);

  // No node.
  NodeName() = default;
  // kInvalidArgument unless it is a name.
  static absl::StatusOr<NodeName> Parse(absl::string_view text) {
    const absl::string_view plain = text.substr(0, text.find('.'));
    const absl::string_view disk = text.substr(plain.size());
    const bool is_name = !plain.empty() && plain.size() <= kPlainBytesMax && std::all_of(plain.begin(), plain.end(), [](char c) {
      return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
    });
    const bool is_disk = disk.empty() || (disk.size() == kDiskBytes && std::all_of(disk.begin() + 1, disk.end(), [](char c) {
      return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
    }));
    if (!is_name || !is_disk) {
      return absl::InvalidArgumentError(
          "invalid node name: expected 1 to 23 characters from [a-z0-9-]");
    }
    return NodeName(std::string(text.data(), text.size()));
  }

  // The same node with another disk. Of a name that an operator gave.
  NodeName WithDisk(uint32_t disk) const { return NodeName(absl::StrFormat("%s.%08x", plain().text_, disk)); }
  // As the operator calls it, whatever disk it has.
  NodeName plain() const { return NodeName(text_.substr(0, text_.find('.'))); }

  const std::string& text() const { return text_; }
  bool IsNone() const { return text_.empty(); }

  friend auto operator<=>(const NodeName&, const NodeName&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const NodeName& name) {
    return H::combine(std::move(h), name.text_);
  }

 private:
  explicit NodeName(std::string text) : text_(std::move(text)) {}
  std::string text_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_NODE_NAME_H_
