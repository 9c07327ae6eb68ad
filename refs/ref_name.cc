#include "refs/ref_name.h"

#include <array>
#include <cstdint>

#include "absl/strings/match.h"
#include "refs/ref_error.h"
#include "storage/base/check.h"

namespace repotxn::refs {
namespace {

constexpr absl::string_view kRefsDirectory = "refs/";
constexpr absl::string_view kBranches = "refs/heads/";
constexpr absl::string_view kLockSuffix = ".lock";

// The bytes that Git keeps for its revision syntax and for patterns.
constexpr bool IsReservedByte(uint8_t byte) {
  switch (byte) {
    case ' ':
    case '~':
    case '^':
    case ':':
    case '?':
    case '*':
    case '[':
    case '\\':
      return true;
    default:
      return false;
  }
}

std::optional<RefNameFault> FindByteFault(absl::string_view name) {
  for (size_t i = 0; i < name.size(); ++i) {
    const auto byte = static_cast<uint8_t>(name[i]);
    const char next = i + 1 < name.size() ? name[i + 1] : '\0';
    if (byte < 0x20 || byte == 0x7f) return RefNameFault{i, "control byte"};
    if (IsReservedByte(byte)) return RefNameFault{i, "byte reserved for revisions and patterns"};
    if (byte == '.' && next == '.') return RefNameFault{i, "two dots"};
    if (byte == '@' && next == '{') return RefNameFault{i, "reflog selector @{"};
  }
  return std::nullopt;
}

// `begin` is the offset of `component` in the name.
std::optional<RefNameFault> FindComponentFault(absl::string_view component, size_t begin) {
  if (component.empty()) return RefNameFault{begin, "empty component"};
  if (component.front() == '.') return RefNameFault{begin, "component begins with a dot"};
  if (absl::EndsWith(component, kLockSuffix)) {
    return RefNameFault{begin + component.size() - kLockSuffix.size(), "component ends in .lock"};
  }
  if (component.size() > kRefComponentBytesMax) {
    return RefNameFault{begin + kRefComponentBytesMax, "component longer than 255 bytes"};
  }
  return std::nullopt;
}

// Bytes that no rule is about.
constexpr std::array<bool, 256> kIsPlainNameByte = [] {
  std::array<bool, 256> is_plain{};
  for (size_t byte = 0x21; byte < is_plain.size(); ++byte) {
    is_plain[byte] = !IsReservedByte(static_cast<uint8_t>(byte));
  }
  is_plain['.'] = is_plain['@'] = is_plain['/'] = is_plain[0x7f] = false;
  return is_plain;
}();

// Recognizes most valid names in one pass. False says nothing.
bool IsPlainRefName(absl::string_view name) {
  if (name.size() <= kBranches.size() || name.size() > kRefComponentBytesMax) return false;
  if (!absl::StartsWith(name, kRefsDirectory)) return false;
  const char* at = name.data() + kRefsDirectory.size();
  for (const char* const end = name.data() + name.size(); at != end; ++at) {
    if (!kIsPlainNameByte[static_cast<uint8_t>(*at)] && (*at != '/' || at[-1] == '/')) return false;
  }
  return name.back() != '/';
}

}  // namespace

std::optional<RefNameFault> FindRefNameFault(absl::string_view name) {
  if (IsPlainRefName(name) || name == kHeadText) return std::nullopt;
  if (!absl::StartsWith(name, kRefsDirectory)) return RefNameFault{0, "neither HEAD nor below refs/"};
  if (name.size() > kRefNameBytesMax) {
    return RefNameFault{kRefNameBytesMax, "name longer than 1,024 bytes"};
  }
  if (auto fault = FindByteFault(name)) return fault;
  size_t begin = kRefsDirectory.size();
  while (true) {
    const size_t slash = name.find('/', begin);
    const size_t end = slash == absl::string_view::npos ? name.size() : slash;
    if (auto fault = FindComponentFault(name.substr(begin, end - begin), begin)) return fault;
    if (slash == absl::string_view::npos) break;
    begin = slash + 1;
  }
  if (name.back() == '.') return RefNameFault{name.size() - 1, "name ends in a dot"};
  if (name == "refs/heads" || name == "refs/tags") {
    return RefNameFault{kRefsDirectory.size(), "directory that every repository has"};
  }
  return std::nullopt;
}

absl::StatusOr<RefName> RefName::Parse(absl::string_view name) {
  if (const auto fault = FindRefNameFault(name)) {
    return RefNameError(name, fault->offset, fault->rule);
  }
  return RefName(std::string(name.data(), name.size()));
}

RefName RefName::Literal(absl::string_view name) {
  auto parsed = Parse(name);
  REPOTXN_DCHECK(parsed.ok());
  return std::move(parsed).value();
}

bool RefName::IsBranch() const { return absl::StartsWith(view(), kBranches); }

std::vector<absl::string_view> RefName::ParentNames() const {
  std::vector<absl::string_view> parents;
  if (IsHead()) return parents;
  const absl::string_view name = view();
  for (size_t slash = name.find('/', kRefsDirectory.size()); slash != absl::string_view::npos;
       slash = name.find('/', slash + 1)) {
    const absl::string_view parent = name.substr(0, slash);
    // refs/heads is no name, and neither is a prefix such as "refs/a." that ends in a dot.
    if (!FindRefNameFault(parent)) parents.push_back(parent);
  }
  return parents;
}

}  // namespace repotxn::refs
