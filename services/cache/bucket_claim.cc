#include "services/cache/bucket_claim.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/cache/bundle_transfer.h"
#include "storage/base/check.h"
#include "storage/bucket/bucket_file.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::cache {
namespace {

// The claim of an earlier session may still be on its way, and must not pass for a stranger's.
constexpr size_t kRememberedSessions = 8;
// The sessions of one process begin with the same random digits, which mark its objects.
constexpr size_t kProcessDigits = 16;

// A copy must meet a new claim of the running store well before its first grace period ends.
absl::Duration SessionLength(const BucketCacheOptions& options) {
  return std::clamp(options.grace / 4, absl::Seconds(10), absl::Hours(1));
}

}  // namespace

absl::StatusOr<std::string> BucketClaim::Home() {
  // The sequencer lets only one directory be each member.
  if (sequencer_ != nullptr) return storage::Sha256("cluster " + sequencer_->Location());
  const auto path = records_->files().AbsolutePath(storage::StorePath());
  if (absl::IsUnimplemented(path.status())) return "memory";
  REPOTXN_RETURN_IF_ERROR(path.status());
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info,
                           records_->files().Stat(layout::Repositories()));
  const auto etc = storage::OpenPosixFileSystem("/etc");
  const std::string machine =
      etc.ok() ? storage::ReadFile(**etc, storage::StorePath::Literal("machine-id")).value_or("")
               : "";
  return storage::Sha256(absl::StrCat(machine, " ", info.inode, " ", *path));
}

absl::StatusOr<bool> BucketClaim::IsWanted() {
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_->ReadAttachment());
  if (attachment && attachment->state != Attachment::State::kDetached) return true;
  // A detached bucket may well stay in the configuration until the next restart.
  return bucket_->is_configured() && (!attachment || attachment->url != bucket_->url());
}

absl::Status BucketClaim::DropRecords() {
  const auto drop = [this](const std::vector<Row>& rows) {
    return records_->Commit([&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_->ReadAttachment(at));
      if (attachment && attachment->state != Attachment::State::kDetached)
        return absl::AbortedError("a bucket was attached meanwhile");
      for (const Row& row : rows)
        edit->Delete(row.key.substr(KeyOfKeySpace(wal::kNameSpacePartition, "").size()));
      return absl::OkStatus();
    });
  };
  for (const absl::string_view keys : {kUploadedKeys, kRetiredKeys, wal::kSharerKeyPrefix})
    REPOTXN_RETURN_IF_ERROR(records_->VisitPages(RowOfBucketKey(keys), drop));
  return absl::OkStatus();
}

absl::StatusOr<Attachment> BucketClaim::Attach(const std::optional<Attachment>& before,
                                               const storage::CancellationToken& cancel) {
  StoreRoot& root = records_->root();
  REPOTXN_RETURN_IF_ERROR(DropRecords());
  // The bucket has to work before the format level rises for it.
  REPOTXN_ASSIGN_OR_RETURN(Attachment attachment,
                           NewAttachment(*bucket_, *root.random(), root.clock()->Now(), cancel));
  attachment.endpoint = records_->options().endpoint;
  if (before && before->url == attachment.url && attachment.endpoint.empty())
    attachment.endpoint = before->endpoint;
  REPOTXN_ASSIGN_OR_RETURN(attachment.home, Home());
  if (absl::Status logged = records_->ReplaceAttachment(before, attachment); !logged.ok()) {
    // While a member is too old for the level, each round would leave another claim behind.
    if (root.format_level() < wal::kBucketFormatLevel)
      logged.Update(bucket_->Delete(attachment.claims() + attachment.sessions.back(), cancel));
    return logged;
  }
  storage::LogInfo(absl::StrCat("attached the bucket ", attachment.url));
  session_ = attachment.sessions.back();
  has_claim_ = true;
  REPOTXN_RETURN_IF_ERROR(probation_.Waive());
  return attachment;
}

absl::StatusOr<Attachment> BucketClaim::Renew(const Attachment& before, Want want,
                                              const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto claims, bucket_->ListClaims(before, cancel));
  if (claims.empty() && want != Want::kSoleUse)
    REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  Attachment after = before;
  after.sessions.clear();
  if (want == Want::kSoleUse) after.sessions.assign(claims.begin(), claims.end());
  for (size_t i = 0; i < before.sessions.size(); ++i) {
    if (before.sessions.size() - i < kRememberedSessions || claims.contains(before.sessions[i]))
      after.sessions.push_back(before.sessions[i]);
  }
  const std::string process = session_.substr(0, kProcessDigits);
  after.sessions.push_back(process + NewToken(*records_->root().random()).substr(process.size()));
  after.state = Attachment::State::kAttached;
  after.renewed_at = records_->root().clock()->Now();
  after.url = bucket_->url();
  if (after.url != before.url || !records_->options().endpoint.empty())
    after.endpoint = records_->options().endpoint;
  if (after.home.empty() || want == Want::kSoleUse) {
    REPOTXN_ASSIGN_OR_RETURN(after.home, Home());
  }
  REPOTXN_RETURN_IF_ERROR(records_->ReplaceAttachment(before, after));
  session_ = after.sessions.back();
  has_claim_ = false;
  if (strangers_ == Strangers::kSeen) strangers_ = Strangers::kAnswered;
  // Without a home the generation is new, and nobody else has used it.
  if (want == Want::kSoleUse || before.home.empty()) {
    strangers_ = Strangers::kNone;
    REPOTXN_RETURN_IF_ERROR(probation_.Waive());
  }
  return after;
}

absl::Status BucketClaim::PlaceClaim(const Attachment& attachment,
                                     const storage::CancellationToken& cancel) {
  // The log comes first, so that this store never meets a claim of its own that it does not know.
  REPOTXN_DCHECK(attachment.sessions.back() == session_);
  REPOTXN_RETURN_IF_ERROR(storage::PutBytes(*bucket_, attachment.claims() + session_, "", cancel));
  REPOTXN_ASSIGN_OR_RETURN(const auto claims, bucket_->ListClaims(attachment, cancel));
  for (const std::string& session : attachment.sessions) {
    if (session != session_ && claims.contains(session))
      REPOTXN_RETURN_IF_ERROR(bucket_->Delete(attachment.claims() + session, cancel));
  }
  has_claim_ = true;
  return absl::OkStatus();
}

absl::StatusOr<Attachment> BucketClaim::Ensure(Want want,
                                               const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(records_->refusal());
  REPOTXN_ASSIGN_OR_RETURN(std::optional<Attachment> attachment, records_->ReadAttachment());
  if (!attachment || attachment->state == Attachment::State::kDetached) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_wanted, IsWanted());
    if (is_wanted || want == Want::kAttach) return Attach(attachment, cancel);
    return absl::FailedPreconditionError("no bucket is attached");
  }
  const absl::Duration age =
      absl::AbsDuration(records_->root().clock()->Now() - attachment->renewed_at);
  if (want != Want::kSession || attachment->sessions.back() != session_ ||
      attachment->state != Attachment::State::kAttached || strangers_ == Strangers::kSeen ||
      age >= SessionLength(records_->options())) {
    REPOTXN_ASSIGN_OR_RETURN(attachment, Renew(*attachment, want, cancel));
  }
  if (!has_claim_) REPOTXN_RETURN_IF_ERROR(PlaceClaim(*attachment, cancel));
  REPOTXN_RETURN_IF_ERROR(probation_.NoteClaim());
  return *attachment;
}

absl::Status BucketClaim::CheckSoleUse(const Attachment& attachment,
                                       const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string home, Home());
  REPOTXN_ASSIGN_OR_RETURN(auto claims, bucket_->ListClaims(attachment, cancel));
  if (claims.empty()) REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  for (const std::string& session : attachment.sessions) claims.erase(session);
  if (claims.empty()) strangers_ = Strangers::kNone;
  if (!claims.empty() && strangers_ == Strangers::kNone) strangers_ = Strangers::kSeen;
  const bool is_at_home = attachment.home.empty() || home == attachment.home;
  if ((is_at_home && claims.empty()) || REPOTXN_PLANT("cache.ignore_claims"))
    return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(!is_at_home ? "this store was copied or moved"
                               : "another copy of this store has used the bucket",
                   "; once no other copy needs the bucket, run `bucket claim`"));
}

bool BucketClaim::IsOwn(absl::string_view object) const {
  if (REPOTXN_PLANT("cache.delete_inherited")) return true;
  const auto name = ParseBundleName(object);
  return name && !session_.empty() && name->session.starts_with(session_.substr(0, kProcessDigits));
}

absl::Status BucketClaim::CheckMayDeleteInherited() const {
  if (!is_claimed()) {
    return absl::FailedPreconditionError(
        "what was uploaded before this process started may belong to another copy of the store; "
        "if no other copy needs the bucket, run `bucket claim` on the server and repeat this "
        "there");
  }
  const absl::Duration left = probation_.left();
  if (left == absl::ZeroDuration()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "after a crash nothing is deleted for another ",
      absl::FormatDuration(absl::Ceil(left, absl::Seconds(1))),
      ", in case this is an image of a store that still runs; if it is not, run `bucket claim`"));
}

}  // namespace repotxn::txn::cache
