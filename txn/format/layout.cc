#include "txn/format/layout.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace repotxn::txn {

RepositoryFile SplitRepositoryFile(const storage::StorePath& path) {
  const std::vector<absl::string_view> parts = absl::StrSplit(path.text(), absl::MaxSplits('/', 4));
  if (parts.size() < 5 || !path.IsWithin(layout::RepositoryDirectories())) return {};
  const auto id = RepositoryId::FromHex(absl::StripSuffix(parts[3], ".git"));
  return id.ok() ? RepositoryFile{*id, std::string(parts[4])} : RepositoryFile();
}

std::optional<RepositoryId> RepositoryOfDirectory(const storage::StorePath& path) {
  absl::string_view name = path.Name();
  if (!absl::ConsumeSuffix(&name, ".git") || name.size() != 2 * RepositoryId::kBytes) return std::nullopt;
  const auto id = RepositoryId::FromHex(name);
  return id.ok() && layout::RepositoryDirectory(*id) == path ? std::optional(*id) : std::nullopt;
}

}  // namespace repotxn::txn

namespace repotxn::txn::layout {
namespace {

std::string DirectoryText(const RepositoryId& id) {
  const std::string hex = id.ToHex();
  return absl::StrCat("@id/", hex.substr(0, 2), "/", hex, ".git");
}

}  // namespace

storage::StorePath RepositoryDirectory(const RepositoryId& id) {
  return Repositories() / DirectoryText(id);
}

storage::StorePath PackFile(const RepositoryId& id, absl::string_view name, absl::string_view suffix) {
  const std::string hex = id.ToHex();
  return storage::StorePath() / absl::StrCat("repositories/@id/", absl::string_view(hex).substr(0, 2), "/", hex, ".git/objects/pack/", name, suffix);
}

storage::StorePath AdoptionTrash(const RepositoryId& id) {
  return LostFound() / absl::StrCat("adopt-", id.ToHex());
}

storage::StorePath RepositoryLink(absl::string_view path) {
  return Repositories() / absl::StrCat(path, ".git");
}

std::string RepositoryLinkTarget(absl::string_view path, const RepositoryId& id) {
  std::string target;
  for (auto depth = std::count(path.begin(), path.end(), '/'); depth > 0; --depth) target += "../";
  return target + DirectoryText(id);
}

}  // namespace repotxn::txn::layout
