#include "services/backup_directory/bucket_lease.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/check.h"
#include "storage/bucket/bucket_file.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

constexpr const char* kAliveSuffix = ".alive";
constexpr const char* kRevokedSuffix = ".revoked";
constexpr absl::Duration kLeaseReleaseTime = absl::Seconds(2);
// A delayed request may create a lease again after it was removed, so its revocation outlasts it.
constexpr absl::Duration kRevocationLifetime = absl::Hours(7 * 24);

std::string LeaseObject(absl::string_view session, absl::string_view suffix = "") {
  return absl::StrCat(LocksDirectory().text(), "/", session, suffix);
}

absl::Status LeaseLostError() {
  return absl::UnavailableError(
      "the command was stalled and has lost its lease on the backup directory; run it again");
}

}  // namespace

BucketLease::BucketLease(storage::Bucket* bucket, std::string session,
                         storage::CancellationToken cancel)
    : bucket_(bucket), session_(std::move(session)), cancel_(std::move(cancel)) {}

absl::StatusOr<std::unique_ptr<BucketLease>> BucketLease::Take(storage::Bucket* bucket,
                                                               DirectorySession::Purpose purpose,
                                                               storage::CancellationToken cancel,
                                                               absl::Duration renewal_period) {
  REPOTXN_DCHECK(purpose != DirectorySession::Purpose::kArchive);
  std::unique_ptr<BucketLease> lease(
      new BucketLease(bucket, NewSessionName(purpose), std::move(cancel)));
  const absl::Status put =
      storage::PutBytes(*bucket, LeaseObject(lease->session_), "", lease->cancel_);
  lease->may_exist_ = !absl::IsPermissionDenied(put) && !absl::IsFailedPrecondition(put);
  REPOTXN_RETURN_IF_ERROR(put);
  REPOTXN_RETURN_IF_ERROR(lease->ExcludeOthers());
  REPOTXN_RETURN_IF_ERROR(lease->renewer_.Start([self = lease.get(), renewal_period] {
    while (self->renewer_.Wait(renewal_period)) self->Renew();
  }));
  return lease;
}

BucketLease::~BucketLease() {
  releasing_.request_stop();
  renewer_.Stop();
  if (!may_exist_) return;
  storage::CancellationSource too_slow;
  storage::Worker timer;
  // Without a thread, only the bucket's own timeouts apply.
  timer.StartIfPossible([&] {
    if (timer.Sleep(kLeaseReleaseTime)) too_slow.request_stop();
  });
  absl::Status released = bucket_->Delete(LeaseObject(session_), too_slow.get_token());
  if (was_renewed_) {
    released.Update(bucket_->Delete(LeaseObject(session_, kAliveSuffix), too_slow.get_token()));
  }
  if (absl::IsCancelled(released)) released = absl::UnavailableError("the bucket does not answer");
  WarnOnFailure("the lease on the backup directory is left to run out", released);
}

void BucketLease::Renew() {
  was_renewed_ = true;
  const absl::Status renewed =
      storage::PutBytes(*bucket_, LeaseObject(session_, kAliveSuffix), "", releasing_.get_token());
  if (absl::IsCancelled(renewed)) return;
  WarnOnFailure("cannot renew the lease on the backup directory", renewed);
}

absl::StatusOr<std::map<std::string, BucketLease::Objects>> BucketLease::ListSessions(
    absl::string_view prefix) const {
  std::map<std::string, Objects> sessions;
  const auto add = [&sessions](const storage::BucketObject& object) {
    const std::string name = object.name.substr(LeaseObject("").size());
    const std::string session = name.substr(0, name.find('.'));
    if (ParseSessionName(session)) sessions[session][name.substr(session.size())] = object.modified;
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(bucket_->List(LeaseObject(prefix), add, cancel_));
  return sessions;
}

absl::Status BucketLease::ExcludeOthers() {
  using enum DirectorySession::Purpose;
  REPOTXN_ASSIGN_OR_RETURN(auto sessions, ListSessions(""));
  if (!sessions[session_].contains("")) return LeaseLostError();
  taken_at_ = sessions[session_].at("");
  for (const auto& [other, objects] : sessions) {
    const bool other_prunes = ParseSessionName(other) == kPrune;
    if (other == session_ || !objects.contains("") || objects.contains(kRevokedSuffix) ||
        (!other_prunes && ParseSessionName(session_) != kPrune)) {
      continue;
    }
    const auto is_recent = [this](const auto& each) {
      return taken_at_ - each.second < kLeaseTime;
    };
    if (std::ranges::any_of(objects, is_recent)) {
      return absl::UnavailableError(absl::StrCat(DirectoryBusyError(other_prunes).message(),
                                                 ". If that command was killed, wait ",
                                                 absl::ToInt64Minutes(kLeaseTime), " minutes"));
    }
    REPOTXN_RETURN_IF_ERROR(
        storage::PutBytes(*bucket_, LeaseObject(other, kRevokedSuffix), "", cancel_));
  }
  return absl::OkStatus();
}

absl::Status BucketLease::Confirm() const {
  REPOTXN_ASSIGN_OR_RETURN(auto sessions, ListSessions(session_));
  const Objects& own = sessions[session_];
  return own.contains("") && !own.contains(kRevokedSuffix) ? absl::OkStatus() : LeaseLostError();
}

absl::StatusOr<std::vector<storage::StorePath>> BucketLease::ListLeftovers() const {
  REPOTXN_ASSIGN_OR_RETURN(const auto sessions, ListSessions(""));
  std::vector<storage::StorePath> leftovers;
  for (const auto& [session, objects] : sessions) {
    if (objects.contains("") && !objects.contains(kRevokedSuffix)) continue;
    // The empty suffix comes first, so no lease is left without its revocation.
    for (const auto& [suffix, modified] : objects) {
      if (suffix.empty() || suffix == kAliveSuffix ||
          (suffix == kRevokedSuffix && taken_at_ - modified > kRevocationLifetime)) {
        leftovers.push_back(LocksDirectory() / (session + suffix));
      }
    }
  }
  return leftovers;
}

}  // namespace repotxn::txn::backup
