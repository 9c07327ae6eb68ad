#include "protocol/fetch/ref_advertiser.h"

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/git_child.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/fetch/gated_fetch.h"
#include "protocol/fetch/ls_refs_request.h"
#include "protocol/wire/pkt_batch.h"
#include "protocol/wire/ref_completer.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/ref_selection.h"
#include "txn/repository_settings.h"

namespace repotxn::protocol {
namespace {

using refs::RefList;

absl::Status LeftToGit() { return absl::UnimplementedError("the request is left to Git"); }

bool AllowsUnbornHead(const objects::ParsedConfig& config) {
  bool is_allowed = true;
  for (const objects::ParsedConfig::Setting& setting : config.settings()) {
    if (setting.key == "lsrefs.unborn") is_allowed = setting.value != "ignore";
  }
  return is_allowed;
}

constexpr absl::string_view kHeadCapability = " symref=HEAD:";

// The capabilities in a version 0 advertisement that begins with a symbolic HEAD, without the name
// of its target.
absl::StatusOr<std::string> CapabilitiesOfFirstRef(absl::string_view advertisement) {
  const absl::string_view line = advertisement.substr(0, advertisement.find('\n'));
  const size_t begin = line.find('\0');
  const size_t head = line.find(kHeadCapability, begin);
  if (head == absl::string_view::npos) return LeftToGit();
  const size_t target = head + kHeadCapability.size();
  return absl::StrCat(line.substr(begin, target - begin),
                      line.substr(std::min(line.find(' ', target), line.size())));
}

// Git versions differ in what they send without HEAD, and a shallow repository needs more lines.
absl::Status CheckIsPlainForVersion0(txn::Transaction& txn, const RepositoryId& id,
                                     const FetchPolicy& policy) {
  RefList::Override head{"HEAD", {}};
  REPOTXN_ASSIGN_OR_RETURN(head.value, txn.ReadRef(id, refs::RefName::Head()));
  REPOTXN_RETURN_IF_ERROR(RefCompleter(txn, id, /*peel=*/false).Complete(&head));
  const bool is_plain = head.value.is_object() && !head.target.empty() &&
                        !objects::IsRefHidden(policy.hidden(), head.name) &&
                        absl::IsNotFound(txn.ReadFile(id, "shallow").status());
  return is_plain ? absl::OkStatus() : LeftToGit();
}

// The refs to show. They are sent after the transaction has ended, so that a slow client holds no
// snapshot.
class RefsAnswer {
 public:
  RefsAnswer(LsRefsRequest request, RefList list)
      : request_(std::move(request)), list_(std::move(list)) {}

  absl::Status Complete(txn::Transaction& txn, const RepositoryId& id,
                        const objects::ParsedConfig& config, const FetchPolicy& policy,
                        bool may_be_evicted) {
    if (request_.peel && !list_.IsPackedPeelingKnown()) return LeftToGit();
    hidden_ = policy.hidden();
    request_.unborn = request_.unborn && request_.symrefs && AllowsUnbornHead(config);
    RefCompleter completer(txn, id, request_.peel, may_be_evicted);
    for (RefList::Override& ref : list_.overrides()) {
      if (!IsHidden(ref.name)) REPOTXN_RETURN_IF_ERROR(completer.Complete(&ref));
    }
    const auto matches = [](const std::string& prefix) { return absl::StartsWith("HEAD", prefix); };
    if (std::none_of(request_.prefixes.begin(), request_.prefixes.end(), matches)) {
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(head_.value, txn.ReadRef(id, refs::RefName::Head()));
    return completer.Complete(&head_);
  }

  // For smart HTTP before version 2. `capabilities` come from CapabilitiesOfFirstRef().
  absl::Status SendAdvertisement(Version version, std::string capabilities, Stream& out) const {
    capabilities.insert(capabilities.find(std::string(kHeadCapability)) + kHeadCapability.size(),
                        head_.target);
    PktBatch lines(out);
    lines.Add("# service=git-upload-pack\n");
    lines.AddFlush();
    if (version == Version::kV1) lines.Add("version 1\n");
    lines.Add(head_.value.oid().ToHex(), " HEAD", capabilities, "\n");
    if (!head_.value.peeled().empty()) lines.Add(head_.value.peeled().ToHex(), " HEAD^{}\n");
    list_.ForEach([&](const RefList::Ref& ref) {
      if (IsHidden(ref.name)) return true;
      return lines.Add(ref.hex, " ", ref.name, "\n") &&
             (ref.peeled_hex.empty() || lines.Add(ref.peeled_hex, " ", ref.name, "^{}\n"));
    });
    return lines.FinishResponse();
  }

  absl::Status SendLsRefs(bool is_stateless, Stream& out) const {
    PktBatch lines(out);
    const auto add = [&](const RefList::Ref& ref) {
      if (IsHidden(ref.name)) return true;
      const bool has_target = request_.symrefs && !ref.target.empty();
      const bool is_peeled = request_.peel && !ref.peeled_hex.empty();
      if (!has_target && !is_peeled) return lines.Add(ref.hex, " ", ref.name, "\n");
      return lines.Add(ref.hex, " ", ref.name, has_target ? " symref-target:" : "",
                       has_target ? ref.target : "", is_peeled ? " peeled:" : "",
                       is_peeled ? ref.peeled_hex : "", "\n");
    };
    if (head_.value.is_object()) {
      const ObjectId peeled = head_.value.peeled();
      add({head_.name, head_.value.oid().ToHex(), peeled.empty() ? "" : peeled.ToHex(),
           head_.target});
    } else if (request_.unborn && !head_.target.empty()) {
      add({head_.name, "unborn", "", head_.target});
    }
    list_.ForEach(add);
    return is_stateless ? lines.FinishResponse() : lines.Finish();
  }

 private:
  bool IsHidden(absl::string_view name) const {
    return !hidden_.empty() && objects::IsRefHidden(hidden_, name);
  }

  LsRefsRequest request_;
  RefList list_;
  RefList::Override head_{"HEAD", {}};
  std::vector<std::string> hidden_;
};

}  // namespace

struct RefAdvertiser::Reading {
  std::unique_ptr<txn::Transaction> txn;
  RepositoryId id;
  ObjectFormat format = ObjectFormat::kSha1;
  objects::ParsedConfig config;
  FetchPolicy policy;
  std::string capabilities;
};

absl::StatusOr<std::string> RefAdvertiser::LearnCapabilities(const Request& request,
                                                             const Reading& reading) {
  const bool is_v2 = request.version == Version::kV2;
  const std::string key =
      (is_v2 ? "2 " : "0 ") + CapabilityCache::KeyOf(reading.format, reading.config);
  if (std::optional<std::string> known = capabilities_.Find(key)) return *std::move(known);
  REPOTXN_ASSIGN_OR_RETURN(const auto snapshot, store_->PinSnapshot(request.path, txn::kLocalRead));
  // Proves that the directory has the settings that the transaction has read.
  REPOTXN_RETURN_IF_ERROR(reading.txn->Extend());
  objects::GitCommand git;
  git.repository = snapshot->absolute_path();
  git.arguments = {"upload-pack", "--strict", "--stateless-rpc", "--http-backend-info-refs",
                   git.repository};
  git.environment.emplace_back("GIT_PROTOCOL", is_v2 ? "version=2" : "version=0");
  // The result is shared, so it must not depend on the request's settings. It keeps no ref.
  git.settings = reading.policy.DefaultsFor(FetchStep::kAdvertise);
  if (!is_v2) git.settings.emplace_back("uploadpack.hideRefs=refs");  // HEAD is enough.
  git.lock_fd = store_->lock_descriptor();
  const absl::Duration timeout = std::min(request.deadline - absl::Now(), absl::Seconds(30));
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult result,
                           objects::RunGit(git, nullptr, {.timeout = timeout}));
  if (result.exit_code != 0) return LeftToGit();
  if (!is_v2) {
    REPOTXN_ASSIGN_OR_RETURN(result.output, CapabilitiesOfFirstRef(result.output));
  }
  capabilities_.Insert(key, result.output);
  return std::move(result.output);
}

absl::StatusOr<RefAdvertiser::Reading> RefAdvertiser::BeginReading(
    const Request& request, std::optional<absl::string_view> command, bool is_stateless) {
  Reading reading;
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = request.deadline;
  REPOTXN_ASSIGN_OR_RETURN(reading.txn, store_->Begin(begin));
  REPOTXN_ASSIGN_OR_RETURN(reading.id, reading.txn->OpenRepository(request.path));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, reading.txn->Describe(reading.id));
  reading.format = info.format;
  REPOTXN_ASSIGN_OR_RETURN(reading.config, txn::ReadSettings(*reading.txn, reading.id));
  REPOTXN_RETURN_IF_ERROR(reading.config.CheckIsComplete());
  REPOTXN_ASSIGN_OR_RETURN(reading.policy,
                           FetchPolicy::Read(*reading.txn, reading.id, reading.config, request));
  if (is_stateless) {
    REPOTXN_RETURN_IF_ERROR(reading.policy.AdmitStateless(command.value_or("").size()));
  }
  // Each advertisement would need a session id of its own.
  if (!command && reading.config.Bool("transfer.advertisesid", false).value_or(true)) {
    return LeftToGit();
  }
  if (request.version != Version::kV2) {
    REPOTXN_RETURN_IF_ERROR(CheckIsPlainForVersion0(*reading.txn, reading.id, reading.policy));
  }
  REPOTXN_ASSIGN_OR_RETURN(reading.capabilities, LearnCapabilities(request, reading));
  // Without HEAD, Git does not take the directory for a repository.
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                           reading.txn->ReadRef(reading.id, refs::RefName::Head()));
  if (head.is_absent()) return LeftToGit();
  return reading;
}

std::optional<Result> RefAdvertiser::Answer(const Request& request,
                                            std::optional<absl::string_view> command,
                                            const Session* session, Stream& out) {
  const bool is_v2 = request.version == Version::kV2;
  if (!is_v2 && (command || session == nullptr)) return std::nullopt;
  std::optional<LsRefsRequest> listing = command ? ParseLsRefs(*command) : std::nullopt;
  if (command && !listing) return std::nullopt;
  std::shared_ptr<const wal::Lsn> files;
  if (listing && session == nullptr) {
    files = store_->PinObjectsOf(request.path, {.allows_stale_reads = true}).value_or(nullptr);
    if (files == nullptr) return std::nullopt;
  }
  absl::StatusOr<Reading> reading = BeginReading(request, command, session == nullptr);
  if (!reading.ok() || (listing && listing->format != reading->format)) return std::nullopt;
  if (!is_v2) listing = LsRefsRequest{.peel = true, .prefixes = {""}};
  txn::Transaction& txn = *reading->txn;
  absl::StatusOr<txn::RefSelection> selection =
      txn::SelectRefs(txn, reading->id, listing ? listing->prefixes : std::vector<std::string>());
  if (!selection.ok() || (listing && selection->has_unreadable_refs)) return std::nullopt;
  if (session != nullptr &&
      (session->repository != reading->id.ToHex() || selection->changed > session->lsn)) {
    return std::nullopt;
  }

  Result result{.snapshot_lsn = txn.snapshot_lsn()};
  std::optional<RefsAnswer> answer;
  if (listing) {
    answer.emplace(*std::move(listing), std::move(selection->refs));
    if (!answer
             ->Complete(txn, reading->id, reading->config, reading->policy,
                        store_->cache()->is_in_use())
             .ok())
      return std::nullopt;
  }
  reading->txn.reset();
  if (files != nullptr) pin_(std::move(files), request.path.text());
  if (!is_v2) {
    result.status = answer->SendAdvertisement(request.version, reading->capabilities, out);
  } else if (answer) {
    result.status = answer->SendLsRefs(/*is_stateless=*/session == nullptr, out);
  } else {
    if (store_->cache()->is_in_use() && !store_->cache()->IsCached(request.path).value_or(true))
      reading->capabilities = WithSidebandAll(reading->capabilities);
    if (session == nullptr) out.SetResponseLength(reading->capabilities.size());
    result.status = out.Write(reading->capabilities);
  }
  return result;
}

}  // namespace repotxn::protocol
