#include "protocol/session/receive_pack.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "protocol/push/band_writer.h"
#include "protocol/push/borrowed_tips.h"
#include "protocol/push/creation_rule.h"
#include "protocol/push/pack_reader.h"
#include "protocol/push/push_judge.h"
#include "protocol/session/push_session.h"
#include "protocol/wire/pack_wait.h"
#include "protocol/wire/pkt_batch.h"
#include "protocol/wire/ref_completer.h"
#include "protocol/wire/served_format.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/ref_selection.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kReadBytes = 16 << 10;
// Stands in for a name that a client must not see as a ref.
constexpr const char* kBorrowedName = ".have";

// What is shown to a client.
struct Advertised {
  std::optional<RepositoryId> repository;
  ObjectFormat format = ObjectFormat::kSha1;
  bool offers_other_format = false;
  PushPolicy policy;
  std::string session_id;  // Empty unless transfer.advertiseSID is set.
  std::optional<refs::RefList> refs;  // With the hidden ones; symbolic refs are resolved.
  std::vector<ObjectId> borrowed;
};

absl::StatusOr<Advertised> ReadAdvertised(txn::Store* store, const Request& request,
                                          const ReceivePackOptions& options, SharingMembers& sharing) {
  // Git reports success without sending anything if the advertised refs are what it wants.
  REPOTXN_RETURN_IF_ERROR(txn::CatchUpWithCluster(*store, request.deadline, request.cancellation));
  Advertised shown;
  shown.format = options.create_format;
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = request.deadline;
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<txn::Transaction> txn, store->Begin(begin));
  absl::StatusOr<RepositoryId> id = txn->OpenRepository(request.path);
  if (!id.ok()) {
    REPOTXN_RETURN_IF_ERROR(CheckPushMayCreate(*txn, request.path, id.status(), options));
    shown.offers_other_format = request.chooses_object_format;
    return shown;
  }
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn->Describe(*id));
  REPOTXN_RETURN_IF_ERROR(CheckRefFormatIsServed(*txn, *id));
  shown.repository = *id;
  shown.format = info.format;
  REPOTXN_ASSIGN_OR_RETURN(shown.policy, ReadPushPolicy(*txn, *id, request.settings));
  if (shown.policy.advertise_session_id) shown.session_id = txn->id().ToHex();
  REPOTXN_ASSIGN_OR_RETURN(txn::RefSelection all, txn::SelectRefs(*txn, *id, {""}));
  RefCompleter completer(*txn, *id, /*peel=*/false);
  for (refs::RefList::Override& ref : all.refs.overrides()) {
    if (!shown.policy.IsHidden(ref.name)) REPOTXN_RETURN_IF_ERROR(completer.Complete(&ref));
  }
  shown.refs = std::move(all.refs);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, txn->Alternates(*id));
  if (pools.empty()) return shown;
  absl::flat_hash_set<ObjectId> known;
  shown.refs->ForEach([&](const refs::RefList::Ref& ref) {
    const absl::StatusOr<ObjectId> oid = ObjectId::FromHex(ref.hex, shown.format);
    if (oid.ok() && !shown.policy.IsHidden(ref.name, ref.target)) known.insert(*oid);
    return true;
  });
  REPOTXN_ASSIGN_OR_RETURN(shown.borrowed, BorrowedTips(*txn, *id, sharing, std::move(known), request.settings.hidden_refs));
  return shown;
}

std::string Capabilities(const Advertised& shown) {
  const PushPolicy& policy = shown.policy;
  // The first format is that of the advertised ids.
  const char* const other_format =
      shown.format == ObjectFormat::kSha1 ? " object-format=sha256" : " object-format=sha1";
  return absl::StrCat("report-status report-status-v2 delete-refs side-band-64k quiet",
                      policy.advertise_atomic ? " atomic" : "",
                      policy.advertise_ofs_delta ? " ofs-delta" : "",
                      policy.advertise_push_options ? " push-options" : "",
                      shown.session_id.empty() ? "" : " session-id=", shown.session_id,
                      " object-format=", ObjectFormatName(shown.format),
                      shown.offers_other_format ? other_format : "", " agent=repotxn");
}

// Reads up to the end of the commands.
absl::Status ReadRequest(Stream& stream, bool may_be_empty, PushRequestParser* parser) {
  const auto buffer = std::make_unique_for_overwrite<char[]>(kReadBytes);
  while (!parser->is_complete()) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream.Read({buffer.get(), kReadBytes}));
    if (size == 0) return may_be_empty ? absl::OkStatus() : parser->Finish();
    may_be_empty = false;
    REPOTXN_RETURN_IF_ERROR(parser->Feed(absl::string_view(buffer.get(), size)));
  }
  return absl::OkStatus();
}

// Deletions usually need no object, and so work during an outage of the bucket.
absl::StatusOr<std::shared_ptr<const void>> AwaitPacksOfPush(txn::Store& store, const Request& request, const PushRequest& push,
                                                             Stream& stream) {
  if (!push.has_pack()) return nullptr;
  return AwaitPacks(store, request, push.capabilities.side_band_64k ? &stream : nullptr, push.capabilities.quiet);
}

// The pack: what was read with the commands, then the rest of the stream.
txn::ByteSource PackSource(std::string prefix, Stream& stream) {
  return [prefix = std::move(prefix), &stream,
          offset = size_t{0}](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
    if (offset == prefix.size()) return stream.Read(out);
    const size_t size = prefix.copy(out.data(), out.size(), offset);
    offset += size;
    return size;
  };
}

void AddAdvertised(const Advertised& shown, Version version, PktBatch& lines) {
  // Version 2 does not define pushes; Git falls back to version 0.
  if (version == Version::kV1) lines.Add("version 1\n");
  bool is_first = true;
  const auto add = [&](absl::string_view hex, absl::string_view name) {
    if (!std::exchange(is_first, false)) return lines.Add(hex, " ", name, "\n");
    return lines.Add(hex, " ", name, absl::string_view("\0", 1), Capabilities(shown), "\n");
  };
  const bool hides_refs = !shown.policy.hidden.empty() || !shown.policy.unfetchable.empty();
  if (shown.refs) {
    shown.refs->ForEach([&](const refs::RefList::Ref& ref) {
      return (hides_refs && shown.policy.IsHidden(ref.name, ref.target)) || add(ref.hex, ref.name);
    });
  }
  for (const ObjectId& oid : shown.borrowed) add(oid.ToHex(), kBorrowedName);
  // Git 2.39 does not recognize the usual placeholder if its id is shorter than its own. Every
  // version ignores a borrowed tip that it does not have.
  const char* const placeholder = shown.offers_other_format ? kBorrowedName : "capabilities^{}";
  if (is_first) add(ObjectId::Zero(shown.format).ToHex(), placeholder);
}

}  // namespace

Result ReceivePack::Advertise(const Request& request, Stream& stream) {
  auto shown = ReadAdvertised(store_, request, options_, sharing_members_);
  if (!shown.ok()) return {shown.status()};
  if (absl::Status status = CheckHttpPushes(shown->policy); !status.ok()) return {std::move(status)};
  PktBatch lines(stream);
  lines.Add("# service=git-receive-pack\n");
  lines.AddFlush();
  AddAdvertised(*shown, request.version, lines);
  return {lines.FinishResponse()};
}

Result ReceivePack::ServeStateless(const Request& request, Stream& stream) {
  PushRequestParser parser(options_.request_limits);
  Result result{ReadRequest(stream, /*may_be_empty=*/false, &parser)};
  if (absl::IsResourceExhausted(result.status) && parser.request().capabilities.side_band_64k) {
    // Git would show only the status code of an HTTP error, and not which limit was passed.
    stream.BeginResponse();
    result.status.Update(stream.Write(EncodeFatal(storage::ClientMessage(result.status))));
  }
  if (!result.status.ok() || parser.request().is_probe()) return result;

  PushSession session(ContextOf(request, /*is_stateless=*/true), parser.request());
  result.status = session.Prepare();
  if (!result.status.ok()) return result;
  const auto packs = AwaitPacksOfPush(*store_, request, parser.request(), stream);
  if (!packs.ok()) return {packs.status()};

  stream.BeginResponse();
  BandWriter bands(stream, parser.request().capabilities, session.keep_alive_interval());
  const PushReport report =
      session.Execute(PackSource(parser.TakePackPrefix(), stream), bands, &result);
  result.status.Update(bands.Finish(report));
  return result;
}

Result ReceivePack::Serve(const Request& request, Stream& stream) {
  auto shown = ReadAdvertised(store_, request, options_, sharing_members_);
  if (!shown.ok()) return {SendError(shown.status(), stream)};
  PktBatch lines(stream);
  AddAdvertised(*shown, request.version, lines);
  Result result{lines.Finish()};
  shown->refs.reset();  // It would keep an old packed-refs in memory for the whole push.
  if (!result.status.ok()) return result;

  PushRequestParser parser(options_.request_limits, /*is_stateful=*/true);
  result.status = ReadRequest(stream, /*may_be_empty=*/true, &parser);
  const PushRequest& push = parser.request();
  if (!result.status.ok()) {
    if (!push.capabilities.side_band_64k) return {SendError(result.status, stream)};
    result.status.Update(stream.Write(EncodeFatal(storage::ClientMessage(result.status))));
    return result;
  }
  if (push.commands.empty()) return result;

  PushSession session(ContextOf(request, /*is_stateless=*/false), push, shown->repository);
  result.status = session.Prepare();
  const auto packs = result.status.ok() ? AwaitPacksOfPush(*store_, request, push, stream) : nullptr;
  result.status.Update(packs.status());
  if (!result.status.ok()) session.RefuseAll(result.status);

  PackReader pack(PackSource(parser.TakePackPrefix(), stream), push.capabilities.object_format,
                  options_.pack_bytes_max);
  BandWriter bands(stream, push.capabilities, session.keep_alive_interval());
  const PushReport report =
      session.Execute([&pack](absl::Span<char> out) { return pack.Read(out); }, bands, &result);
  // The client reads the report only after it has sent the whole pack, even a refused one.
  if (push.has_pack()) result.status.Update(pack.Discard());
  result.status.Update(bands.Finish(report));
  return result;
}

}  // namespace repotxn::protocol
