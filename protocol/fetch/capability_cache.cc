#include "protocol/fetch/capability_cache.h"

#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "objects/git_child.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kCapabilityCacheBytesMax = 8 << 20;

}  // namespace

std::string CapabilityCache::KeyOf(ObjectFormat format, const objects::ParsedConfig& config) {
  std::string key(ObjectFormatName(format));
  const auto add = [&key](absl::string_view text) {
    absl::StrAppend(&key, " ", text.size(), ":", text);
  };
  add(objects::GitProgram());
  add(objects::GitSearchPath());
  // All of them: a later Git may read any setting.
  for (const objects::ParsedConfig::Setting& setting : config.settings()) {
    add(setting.key);
    add(setting.value ? "=" + *setting.value : "");
  }
  return key;
}

std::optional<std::string> CapabilityCache::Find(const std::string& key) {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  const auto found = entries_.find(key);
  if (found == entries_.end() || now >= expiry_) return std::nullopt;
  return found->second;
}

void CapabilityCache::Insert(const std::string& key, const std::string& capabilities) {
  const size_t bytes = key.size() + capabilities.size();
  if (bytes > kCapabilityCacheBytesMax) return;
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  if (entries_.empty() || now >= expiry_ || bytes_ + bytes > kCapabilityCacheBytesMax) {
    entries_.clear();
    bytes_ = 0;
    expiry_ = now + kLifetime;
  }
  if (entries_.try_emplace(key, capabilities).second) bytes_ += bytes;
}

}  // namespace repotxn::protocol
