#include "txn/state/transaction_record.h"

#include <algorithm>
#include <stop_token>

#include "absl/algorithm/container.h"
#include "absl/types/span.h"
#include "storage/base/check.h"

namespace repotxn::txn {

ShortName::ShortName(absl::string_view text) {
  size_t size = std::min(text.size(), sizeof(words_));
  // Keeps UTF-8 sequences whole.
  while (size > 0 && size < text.size() && (static_cast<uint8_t>(text[size]) & 0xc0) == 0x80) {
    --size;
  }
  std::copy_n(text.data(), size, reinterpret_cast<char*>(words_.data()));
}

std::string ShortName::text() const {
  const absl::string_view padded(reinterpret_cast<const char*>(words_.data()), sizeof(words_));
  return std::string(padded.substr(0, padded.find('\0')));
}

TransactionRecord::TransactionRecord(absl::Duration begun_at, bool is_tracked)
    : begun_at_(begun_at), cancellation_(std::nostopstate) {
  if (is_tracked) cancellation_ = storage::CancellationSource();
}

void TransactionRecord::SetActor(absl::string_view actor, absl::string_view origin) {
  const ShortName new_actor(actor), new_origin(origin);
  if (!has_actor_.load(kRelaxed)) {
    actor_ = new_actor;
    origin_ = new_origin;
    has_actor_.store(true, std::memory_order_release);
  } else if (new_actor != actor_ || new_origin != origin_) {
    const storage::MutexLock lock(&mutex_);
    actor_ = new_actor;
    origin_ = new_origin;
  }
}

void TransactionRecord::AddRepository(const RepositoryId& id) {
  const size_t count = repository_count_.load(kRelaxed);
  if (count > kRepositoriesMax) return;
  if (absl::c_linear_search(absl::MakeConstSpan(repositories_.data(), count), id)) return;
  if (count < kRepositoriesMax) repositories_[count] = id;
  repository_count_.store(count + 1, std::memory_order_release);
}

void TransactionRecord::AddPath(absl::string_view path) {
  const storage::MutexLock lock(&mutex_);
  if (absl::c_linear_search(paths_, path)) return;
  if (paths_.size() < kRepositoriesMax) {
    paths_.emplace_back(path);
  } else {
    has_more_paths_ = true;
  }
}

void TransactionRecord::SetStage(const char* stage, absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  stage_ = stage;
  stage_since_ = now;
}

TransactionRecord::Description TransactionRecord::Describe() const {
  Description description;
  const size_t count = repository_count_.load(std::memory_order_acquire);
  description.repositories.assign(repositories_.data(),
                                  repositories_.data() + std::min(count, kRepositoriesMax));
  description.is_read_only = is_read_only_.load(kRelaxed);
  const storage::MutexLock lock(&mutex_);
  if (has_actor_.load(std::memory_order_acquire)) {
    description.actor = actor_.text();
    description.origin = origin_.text();
  }
  description.paths = paths_;
  description.has_more_repositories = count > kRepositoriesMax || has_more_paths_;
  description.stage = stage_;
  description.stage_since = stage_since_;
  return description;
}

absl::Status TransactionRecord::Admit() {
  Phase found = Phase::kOpen;
  if (phase_.compare_exchange_strong(found, Phase::kAdmitted)) return absl::OkStatus();
  return CheckNotAborted();
}

void TransactionRecord::Reopen() {
  Phase found = Phase::kAdmitted;
  phase_.compare_exchange_strong(found, Phase::kOpen);
}

TransactionRecord::Phase TransactionRecord::Abort(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  const storage::MutexLock lock(&mutex_);
  Phase found = Phase::kOpen;
  if (!phase_.compare_exchange_strong(found, Phase::kAborted)) return found;
  abort_reason_ = why;
  return Phase::kAborted;
}

void TransactionRecord::End() {
  Phase found = phase_.load();
  while (found != Phase::kAborted && !phase_.compare_exchange_weak(found, Phase::kEnded)) {
  }
}

absl::Status TransactionRecord::CheckNotAborted() const {
  if (phase_.load() != Phase::kAborted) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  return abort_reason_;
}

}  // namespace repotxn::txn
