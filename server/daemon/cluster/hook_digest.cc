#include "server/daemon/cluster/hook_digest.h"

#include <cstdint>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "protocol/hooks/hook_set.h"
#include "storage/base/checksum.h"

namespace repotxn::daemon {
namespace {

// A file that has changed within this time could change again and keep its stamp.
constexpr absl::Duration kStampTick = absl::Seconds(2);

}  // namespace

HookDigest::HookDigest(std::string directory, storage::Clock* clock)
    : directory_(std::move(directory)), clock_(clock) {}

std::string HookDigest::Get() {
  const absl::StatusOr<protocol::HookSet> hooks = protocol::ReadServerHooks(directory_);
  if (!hooks.ok()) return "unreadable";
  Files known, kept;
  {
    const storage::MutexLock lock(&mutex_);
    known = files_;
  }
  std::string all;
  for (size_t i = 0; i < hooks->programs.size(); ++i) {
    for (const std::string& path : hooks->programs[i]) {
      absl::StrAppend(&all, protocol::HookName(static_cast<protocol::Hook>(i)), " ",
                      OfFile(path, known, kept));
    }
  }
  const storage::MutexLock lock(&mutex_);
  files_ = std::move(kept);
  return all.empty() ? "" : absl::BytesToHexString(storage::Sha256(all));
}

std::string HookDigest::OfFile(const std::string& path, const Files& known, Files& kept) const {
  // The stamp is taken before the content, so that a change in between makes it stale.
  const absl::Time now = clock_->Now();
  const std::optional<storage::HostFileStamp> stamp = storage::StampOfHostFile(path);
  if (const auto found = known.find(path); found != known.end() && found->second.stamp == stamp)
    return kept.insert(*found).first->second.digest;
  const absl::StatusOr<std::string> content = storage::ReadHostFile(path, SIZE_MAX);
  if (!content.ok()) return storage::Sha256("");
  std::string digest = storage::Sha256(*content);
  if (stamp && now - stamp->changed > kStampTick) kept[path] = {*stamp, digest};
  return digest;
}

}  // namespace repotxn::daemon
