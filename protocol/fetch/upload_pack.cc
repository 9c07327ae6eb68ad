#include "protocol/fetch/upload_pack.h"

#include <algorithm>
#include <array>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_launch.h"
#include "objects/git_child.h"
#include "protocol/fetch/fetch_relay.h"
#include "protocol/fetch/gated_fetch.h"
#include "protocol/wire/pack_wait.h"
#include "protocol/wire/pkt_line.h"
#include "protocol/wire/pkt_reader.h"
#include "protocol/wire/served_format.h"
#include "refs/ref_reader.h"
#include "storage/child_process.h"
#include "storage/clock.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/current_answers.h"
#include "txn/repository_settings.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kRequestPieceBytes = 16 << 10;
constexpr size_t kPackPieceBytes = 64 << 10;
// Each pinned snapshot that is tried costs a process, and a busy repository has hundreds.
constexpr absl::Duration kPinSearchMax = absl::Milliseconds(500);

absl::StatusOr<std::string> ReadAll(Stream& stream, RequestMemory::Share& memory) {
  std::string all;
  std::array<char, kRequestPieceBytes> buffer;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream.Read(absl::MakeSpan(buffer)));
    if (size == 0) break;
    REPOTXN_RETURN_IF_ERROR(memory.Grow(all.size() + size));
    all.append(buffer.data(), size);
  }
  memory.Shrink(all.size());
  return all;
}

absl::StatusOr<std::unique_ptr<storage::ChildProcess>> StartChild(
    const txn::SnapshotDirectory& snapshot, const FetchPolicy& policy, FetchStep mode,
    Version version, PackerOptions packer, int lock_descriptor) {
  objects::GitCommand git;
  git.repository = snapshot.absolute_path();
  git.arguments = {"upload-pack", "--strict"};
  if (mode != FetchStep::kSession) git.arguments.emplace_back("--stateless-rpc");
  if (mode == FetchStep::kAdvertise) git.arguments.emplace_back("--http-backend-info-refs");
  git.arguments.push_back(snapshot.absolute_path());
  if (version != Version::kV0) {
    git.environment.emplace_back("GIT_PROTOCOL", absl::StrCat("version=", static_cast<int>(version)));
  }
  // A current Git would first look for each object in the snapshot's empty directory. This command writes no object, and a
  // repository's configuration cannot make it start another program.
  git.environment.emplace_back("GIT_OBJECT_DIRECTORY", txn::LiveObjectsOf(snapshot));
  git.settings = snapshot.GitSettings();
  for (std::string& setting : policy.DefaultsFor(mode)) git.settings.push_back(std::move(setting));
  git.settings.insert(git.settings.end(), policy.overrides().begin(), policy.overrides().end());
  if (std::string hook = policy.PackObjectsHook(packer); !hook.empty()) git.settings.push_back(std::move(hook));
  git.lock_fd = lock_descriptor;
  storage::ChildOptions options;
  REPOTXN_ASSIGN_OR_RETURN(options.argv, objects::ClosedArguments(git));
  REPOTXN_ASSIGN_OR_RETURN(options.environment, objects::ClosedEnvironment(git));
  options.working_directory = snapshot.absolute_path();
  options.stdin_stream = storage::ChildStream::NewPipe();
  options.stdout_stream = storage::ChildStream::NewPipe();
  if (lock_descriptor >= 0) options.inherited_descriptors = {lock_descriptor};
  return storage::ChildProcess::Start(options);
}

// One version-2 command with its final flush packet. Empty when the client ends the session.
absl::StatusOr<std::string> ReadCommand(PktReader& reader, RequestMemory::Share& memory) {
  std::string command;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Pkt> pkt, reader.Next());
    if (command.empty() && (!pkt || pkt->kind == PktKind::kFlush)) return command;
    if (!pkt || pkt->kind == PktKind::kResponseEnd) {
      return absl::InvalidArgumentError("incomplete fetch request: expected a flush packet");
    }
    if (pkt->kind == PktKind::kData) AppendPkt(pkt->payload, &command);
    if (pkt->kind == PktKind::kDelimiter) AppendDelimiter(&command);
    if (pkt->kind == PktKind::kFlush) AppendFlush(&command);
    REPOTXN_RETURN_IF_ERROR(memory.Grow(command.size()));
    if (pkt->kind == PktKind::kFlush) break;
  }
  memory.Shrink(command.size());
  return command;
}

// Why a child ended without output. A request may be cut off or make no sense.
absl::Status SilentChildError(bool is_advertisement) {
  return is_advertisement ? absl::InternalError("the repository cannot be read")
                          : absl::InvalidArgumentError("invalid fetch request");
}

// The configuration of a snapshot as its Git children see it.
absl::StatusOr<objects::ParsedConfig> ListSettings(const txn::SnapshotDirectory& snapshot,
                                                   int lock_descriptor) {
  objects::GitCommand git;
  git.repository = snapshot.absolute_path();
  git.arguments = {"config", "--list", "--includes", "--null"};
  git.lock_fd = lock_descriptor;
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           objects::RunGit(git, nullptr, {.timeout = absl::Minutes(1)}));
  if (result.exit_code != 0) return SilentChildError(/*is_advertisement=*/true);
  return objects::ParsedConfig::FromListing(result.output);
}

// Whether output begins with the refusal of a want.
bool IsWantRefusal(absl::string_view output) {
  return output.size() > kPktHeaderBytes &&
         absl::StartsWith(output.substr(kPktHeaderBytes), "ERR upload-pack: not our ref");
}

// Whether every want of a version-0 request is the value of a ref, which may be hidden.
bool HasWantsAsTips(const txn::SnapshotDirectory& snapshot, absl::string_view request) {
  const auto files = storage::OpenPosixFileSystem(snapshot.absolute_path());
  if (!files.ok()) return false;
  const auto listing = refs::RefReader(**files, {}, snapshot.format()).List("refs/");
  if (!listing.ok()) return false;
  std::set<std::string> tips;
  for (const refs::NamedRef& ref : listing->refs) {
    if (ref.value.is_object()) tips.insert(ref.value.oid().ToHex());
  }
  if (tips.empty()) return false;
  const std::vector<absl::string_view> wants = absl::StrSplit(request, "want ");
  return std::all_of(wants.begin() + 1, wants.end(), [&](absl::string_view want) {
    return tips.contains(std::string(want.substr(0, tips.begin()->size())));
  });
}

absl::Status FetchCancelled() { return absl::CancelledError("the fetch was cancelled"); }

// Other fetches may share the child behind `output`, so a cancellation must not kill it. It ends
// with its last reader.
absl::StatusOr<size_t> ReadUnlessCancelled(FetchOutput& output, absl::Span<char> buffer,
                                           const Request& request) {
  constexpr absl::Duration kCheckPeriod = absl::Milliseconds(100);
  while (!request.cancellation.stop_requested()) {
    absl::Time until = request.deadline;
    if (request.cancellation.stop_possible()) until = std::min(until, absl::Now() + kCheckPeriod);
    absl::StatusOr<size_t> size = output.Read(buffer, until);
    if (!absl::IsDeadlineExceeded(size.status()) || until == request.deadline) return size;
  }
  return FetchCancelled();
}

}  // namespace

PinnedSnapshots& UploadPack::Pins() {
  pins_.StartExpiry(absl::Seconds(1));
  return pins_;
}

void UploadPack::Pin(const std::string& key, PinnedSnapshots::Snapshot snapshot) {
  Pins().Pin(key, std::move(snapshot));
}

void UploadPack::Forget(const std::vector<txn::RepositoryInfo>& network) {
  for (const txn::RepositoryInfo& repository : network) pins_.Drop(repository.id.ToHex(), repository.path);
  // A fork that was purged or moved is not in the list by that name, but its pins still hold the packs that it borrowed.
  const auto [repositories, paths] = pins_.Keys();
  if (const auto reader = store_->Begin(txn::LocalReading()); reader.ok()) {
    for (const std::string& hex : repositories) {
      const auto id = RepositoryId::FromHex(hex);
      if (id.ok() && absl::IsNotFound((*reader)->Describe(*id).status())) pins_.Drop(hex, "");
    }
    for (const std::string& text : paths) {
      const auto path = txn::RepositoryPath::Parse(text);
      if (path.ok() && absl::IsNotFound((*reader)->OpenRepository(*path).status())) pins_.Drop("", text);
    }
  }
  // The cache may also have responses of forks that were purged or unlinked.
  shortcuts_.ClearCache();
}

absl::StatusOr<UploadPack::Source> UploadPack::OpenSource(const Request& request) {
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<txn::Transaction> txn, store_->Begin(txn::LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn->OpenRepository(request.path));
  // Other errors are damage, which taking the snapshot reports.
  if (absl::Status served = CheckRefFormatIsServed(*txn, id); absl::IsFailedPrecondition(served)) {
    return served;
  }
  absl::StatusOr<objects::ParsedConfig> config = txn::ReadSettings(*txn, id);
  txn.reset();
  auto snapshot = store_->PinSnapshot(request.path, txn::kLocalRead);
  if (snapshot.ok() && !(config.ok() && config->CheckIsComplete().ok())) {
    // Transactions refuse such a file, but an older store may hold one that Git can read.
    config = ListSettings(**snapshot, store_->lock_descriptor());
  }
  if (!snapshot.ok() || !config.ok()) {
    store_->SuspectDamage(request.path);
    return snapshot.ok() ? config.status() : snapshot.status();
  }
  REPOTXN_ASSIGN_OR_RETURN(txn, store_->Begin(txn::LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const FetchPolicy policy, FetchPolicy::Read(*txn, id, *config, request));
  return Source{id.ToHex(), *snapshot, policy};
}

absl::StatusOr<PinnedSnapshots::Snapshot> UploadPack::WithPacks(const Source& source) {
  // By id, because a session outlasts a move or the deletion of its repository.
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromHex(source.pin_key));
  REPOTXN_ASSIGN_OR_RETURN(auto files, store_->KeepFilesById(id));
  const auto both = std::make_shared<std::pair<decltype(files), PinnedSnapshots::Snapshot>>(std::move(files), source.pin);
  return PinnedSnapshots::Snapshot(both, source.pin.get());
}

std::unique_ptr<FetchOutput> UploadPack::ChildOutput(const Request& request,
                                                     PinnedSnapshots::Snapshot snapshot,
                                                     const FetchPolicy& policy,
                                                     const std::string* command) {
  const FetchStep mode = command == nullptr ? FetchStep::kAdvertise : FetchStep::kOneRequest;
  const bool has_wants = command != nullptr && absl::StrContains(*command, "want");
  std::string directory = snapshot->absolute_path();
  // By value: through the cache, the child can outlive this request.
  return std::make_unique<ChildFetchOutput>(
      [this, place = std::move(snapshot), policy, mode, wants = has_wants ? *command : std::string(), path = request.path,
       version = request.version] {
        const PackerOptions packer =
            wants.empty() ? PackerOptions() : shortcuts_.PackerFor(path, version, wants).value_or(PackerOptions());
        return StartChild(*place, policy, mode, version, packer, store_->lock_descriptor());
      },
      command == nullptr ? "" : *command, std::move(directory));
}

UploadPack::ChildRun UploadPack::Relay(const Request& request, FetchOutput& output,
                                       const std::string* command, absl::string_view prefix,
                                       bool holds_refusal, Stream& out,
                                       std::optional<size_t> length) {
  std::vector<char> buffer(kPackPieceBytes);
  ChildEnd end = ChildEnd::kFailed;
  absl::Status status;
  size_t sent = 0;
  while (true) {
    if (sent >= kBulkResponseBytes) buffer.resize(kBulkPieceBytes);
    const absl::StatusOr<size_t> size = ReadUnlessCancelled(output, absl::MakeSpan(buffer), request);
    status = size.status();
    if (absl::IsUnknown(status)) store_->SuspectDamage(request.path);
    if (size.value_or(0) == 0) break;
    const absl::string_view piece(buffer.data(), *size);
    sent += piece.size();
    if (end == ChildEnd::kAnswered) {
      status = out.Write(piece);
    } else if (holds_refusal && IsWantRefusal(piece)) {
      return {ChildEnd::kNotOurRef, status};
    } else {
      end = ChildEnd::kAnswered;
      if (length) out.SetResponseLength(*length);
      out.BeginResponse();
      status = out.Write(absl::StrCat(prefix, piece));
    }
    if (!status.ok()) {
      store_->SuspectDamage(request.path);  // A client hangs up at the first corrupt object.
      break;
    }
  }
  if (end == ChildEnd::kFailed && !absl::IsDeadlineExceeded(status) && !absl::IsCancelled(status)) {
    status = SilentChildError(/*is_advertisement=*/command == nullptr);
  }
  if (end == ChildEnd::kAnswered && command != nullptr && absl::StrContains(*command, "want ")) {
    store_->NoteFetched(request.path);
  }
  return {end, status};
}

std::optional<absl::Status> UploadPack::TakeShortcut(const Request& request,
                                                     const std::string& command,
                                                     FetchShortcut* shortcut, bool is_stateless,
                                                     Stream& out) {
  if (!shortcut->response.empty()) {
    store_->NoteFetched(request.path);
    if (is_stateless) out.SetResponseLength(shortcut->response.size());
    return out.Write(shortcut->response);
  }
  const std::unique_ptr<FetchOutput> cached = std::move(shortcut->cached);
  if (cached == nullptr) return std::nullopt;
  const ChildRun run = Relay(request, *cached, &command, "", /*holds_refusal=*/true, out,
                             is_stateless ? cached->Length() : std::nullopt);
  if (run.end == ChildEnd::kAnswered) return run.status;
  shortcut->key.reset();  // It would find the same response again.
  return std::nullopt;
}

UploadPack::ChildRun UploadPack::RunCommand(const Request& request, const Source& source,
                                            std::string& command, Stream& stream) {
  GatedFetch out(stream);
  const absl::Status opened = out.Open(*store_, request, &command);
  const auto snapshot = opened.ok() ? WithPacks(source) : opened;
  if (!snapshot.ok()) return {ChildEnd::kFailed, snapshot.status()};
  FetchShortcut shortcut = shortcuts_.Find(request, command, &source.version);
  if (const auto sent = TakeShortcut(request, command, &shortcut, /*is_stateless=*/false, out)) {
    return {ChildEnd::kAnswered, *sent};
  }
  const std::string* const input = command.empty() ? nullptr : &command;
  const auto output = shortcuts_.Share(request, shortcut, **snapshot, ChildOutput(request, *snapshot, source.policy, input));
  return Relay(request, *output, input, "", /*holds_refusal=*/false, out);
}

absl::Status UploadPack::Negotiate(const Request& request, const Source& source, Stream& stream) {
  const auto packs = AwaitPacks(*store_, request, nullptr, /*is_quiet=*/true);
  const auto snapshot = packs.ok() ? WithPacks(source) : packs.status();
  if (!snapshot.ok()) return SendError(snapshot.status(), stream);
  const PackerOptions packer = shortcuts_.PackerFor(request.path, request.version, "").value_or(PackerOptions());
  const auto child = StartChild(**snapshot, source.policy, FetchStep::kSession,
                                request.version, packer, store_->lock_descriptor());
  if (!child.ok()) return SendError(child.status(), stream);
  FetchRelay relay(child->get(), (*snapshot)->absolute_path(), &stream, request.deadline, options_.request_bytes_max);
  const std::stop_callback on_cancel(request.cancellation, [&child] { (*child)->KillGroup(); });
  absl::Status status = relay.Run();
  if (!status.ok() && request.cancellation.stop_requested()) return FetchCancelled();
  if (relay.has_child_finished()) {
    status.ok() ? store_->NoteFetched(request.path) : store_->SuspectDamage(request.path);
  }
  return status;
}

absl::Status UploadPack::ServeCommands(const Request& request, const Source& source,
                                       Stream& stream) {
  // Version 2 keeps no state between commands, so each gets a child of its own. The first round
  // has no command and advertises the capabilities.
  PktReader reader(&stream);
  RequestMemory::Share memory(&requests_, request.deadline);
  absl::StatusOr<std::string> command = std::string();
  const RefAdvertiser::Session session{source.pin_key, source.pin->lsn()};
  do {
    const std::optional<Result> listed = advertiser_.Answer(
        request, command->empty() ? std::nullopt : std::optional<absl::string_view>(*command),
        &session, stream);
    const ChildRun run =
        listed ? ChildRun{ChildEnd::kAnswered, listed->status}
               : RunCommand(request, source, *command, stream);
    if (run.end == ChildEnd::kFailed) return SendError(run.status, stream);
    REPOTXN_RETURN_IF_ERROR(run.status);
    std::string().swap(*command);
    memory.Shrink(0);
    command = ReadCommand(reader, memory);
    if (!command.ok()) return SendError(command.status(), stream);
  } while (!command->empty());
  return absl::OkStatus();
}

Result UploadPack::Serve(const Request& request, Stream& stream) {
  std::string version = shortcuts_.CurrentVersion(request);
  absl::StatusOr<Source> source = OpenSource(request);
  if (!source.ok()) return {SendError(source.status(), stream)};
  source->version = std::move(version);
  return {.status = request.version == Version::kV2 ? ServeCommands(request, *source, stream)
                                                    : Negotiate(request, *source, stream),
          .snapshot_lsn = source->pin->lsn()};
}

Result UploadPack::Advertise(const Request& request, Stream& stream) {
  if (auto result = advertiser_.Answer(request, std::nullopt, nullptr, stream)) return *result;
  const absl::StatusOr<Source> source = OpenSource(request);
  if (!source.ok()) return {source.status()};
  if (const absl::Status status = source->policy.AdmitStateless(0); !status.ok()) return {status};
  std::string prefix;
  if (request.version != Version::kV2) {
    // Version 2 shows only capabilities here.
    Pin(source->pin_key, source->pin);
    const RefAdvertiser::Session pinned{source->pin_key, source->pin->lsn()};
    if (auto result = advertiser_.Answer(request, std::nullopt, &pinned, stream)) return *result;
    AppendPkt("# service=git-upload-pack\n", &prefix);
    AppendFlush(&prefix);
  }
  // The capabilities of version 2 need no object.
  const auto snapshot = request.version == Version::kV2 ? source->pin : WithPacks(*source);
  if (!snapshot.ok()) return {snapshot.status()};
  const auto output = ChildOutput(request, *snapshot, source->policy, nullptr);
  const ChildRun run = Relay(request, *output, nullptr, prefix, /*holds_refusal=*/false, stream);
  return {.status = run.status, .snapshot_lsn = source->pin->lsn()};
}

Result UploadPack::ServeStateless(const Request& request, Stream& client) {
  GatedFetch stream(client);
  RequestMemory::Share memory(&requests_, request.deadline);
  absl::StatusOr<std::string> input = ReadAll(stream, memory);
  if (!input.ok()) return {input.status()};
  if (auto result = advertiser_.Answer(request, *input, nullptr, stream)) return *result;
  // What a listing showed must stay to the end of the transfer, which may outlast the pin.
  const std::shared_ptr<const wal::Lsn> listed_files = pins_.OldestFiles(request.path.text());
  if (absl::Status opened = stream.Open(*store_, request, &*input); !opened.ok()) return {opened};
  FetchShortcut shortcut = shortcuts_.Find(request, *input, /*session_version=*/nullptr);
  if (const auto sent = TakeShortcut(request, *input, &shortcut, /*is_stateless=*/true, stream)) {
    return {.status = *sent, .snapshot_lsn = shortcut.lsn};
  }
  const absl::StatusOr<Source> source = OpenSource(request);
  if (!source.ok()) return {source.status()};
  if (const absl::Status status = source->policy.AdmitStateless(input->size()); !status.ok()) {
    return {status};
  }
  // Git probes with a lone flush packet before it sends a request larger than http.postBuffer.
  if (*input == "0000") return {};

  const bool is_v2 = request.version == Version::kV2;
  if (is_v2 && absl::StrContains(input->substr(0, 64), "command=ls-refs")) {
    Pin(source->pin_key, source->pin);
  }
  // Version 2 takes any object that exists. Before it a want must be a tip: if it is none any more
  // it was one in what the client was shown.
  // Held to the end in any case: a transfer may take longer than a pin, and what it sends must not go meanwhile.
  const std::vector<PinnedSnapshots::Snapshot> shown = pins_.Of(source->pin_key);
  const auto snapshot = WithPacks(*source);
  if (!snapshot.ok()) return {snapshot.status()};
  std::vector<PinnedSnapshots::Snapshot> places = {*snapshot};
  if (!is_v2) {
    for (const PinnedSnapshots::Snapshot& pinned : shown) {
      if (pinned != source->pin) places.push_back(pinned);
    }
  }
  storage::Clock* const clock = storage::Clock::System();
  absl::Duration search_end = absl::InfiniteDuration();
  for (size_t i = 0;; ++i) {
    if (i == 1) {
      // The snapshot that the client was shown goes first. The others matter only for a want that
      // was no tip.
      const auto advertised = std::find_if(places.begin() + 1, places.end(),
                                           [&](auto& pin) { return HasWantsAsTips(*pin, *input); });
      if (advertised != places.end()) std::rotate(places.begin() + 1, advertised, advertised + 1);
      search_end = clock->Monotonic() + kPinSearchMax;
    }
    const bool is_last = i + 1 == places.size() || (i > 1 && clock->Monotonic() >= search_end);
    auto output = ChildOutput(request, places[i], source->policy, &*input);
    if (i == 0) output = shortcuts_.Share(request, shortcut, *places[i], std::move(output));
    const ChildRun run = Relay(request, *output, &*input, "", /*holds_refusal=*/!is_last, stream);
    if (run.end != ChildEnd::kNotOurRef) {
      return {.status = run.status, .snapshot_lsn = places[i]->lsn()};
    }
  }
}

}  // namespace repotxn::protocol
