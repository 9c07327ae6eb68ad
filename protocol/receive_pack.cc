#include "protocol/receive_pack.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "protocol/band_writer.h"
#include "protocol/borrowed_tips.h"
#include "protocol/pack_reader.h"
#include "protocol/pkt_line.h"
#include "protocol/push_judge.h"
#include "protocol/push_session.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kReadBytes = 64 << 10;
constexpr size_t kWriteBytes = 64 << 10;
// Stands in for a name that a client must not see as a ref.
constexpr const char* kBorrowedName = ".have";

// What is shown to a client.
struct Advertised {
  std::optional<RepositoryId> repository;
  ObjectFormat format = ObjectFormat::kSha1;
  PushPolicy policy;
  std::string session_id;  // Empty unless transfer.advertiseSID is set.
  std::vector<std::pair<std::string, ObjectId>> refs;
  std::vector<ObjectId> borrowed;
};

absl::StatusOr<Advertised> ReadAdvertised(txn::Store* store, const txn::RepositoryPath& path,
                                          const ReceivePackOptions& options, absl::Time deadline) {
  Advertised shown;
  shown.format = options.create_format;
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  begin.deadline = deadline;
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<txn::Transaction> txn, store->Begin(begin));
  absl::StatusOr<RepositoryId> id = txn->OpenRepository(path);
  if (absl::IsNotFound(id.status()) && options.create_on_push) return shown;
  REPOTXN_RETURN_IF_ERROR(id.status());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn->Describe(*id));
  shown.repository = *id;
  shown.format = info.format;
  REPOTXN_ASSIGN_OR_RETURN(shown.policy, ReadPushPolicy(*txn, *id));
  if (shown.policy.advertise_session_id) shown.session_id = txn->id().ToHex();
  REPOTXN_ASSIGN_OR_RETURN(const auto refs, txn->ListRefs(*id, ""));
  for (const auto& [name, value] : refs) {
    if (shown.policy.IsHidden(name.text())) continue;
    ObjectId oid = value.oid();
    if (value.is_symbolic()) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue resolved, ReadResolved(*txn, *id, name));
      oid = resolved.oid();
    }
    if (!oid.empty()) shown.refs.emplace_back(name.text(), oid);
  }
  absl::flat_hash_set<ObjectId> known;
  for (const auto& [name, oid] : shown.refs) known.insert(oid);
  REPOTXN_ASSIGN_OR_RETURN(shown.borrowed, BorrowedTips(*txn, *id, std::move(known)));
  return shown;
}

std::string Capabilities(const Advertised& shown) {
  const PushPolicy& policy = shown.policy;
  return absl::StrCat("report-status report-status-v2 delete-refs side-band-64k quiet",
                      policy.advertise_atomic ? " atomic" : "",
                      policy.advertise_ofs_delta ? " ofs-delta" : "",
                      policy.advertise_push_options ? " push-options" : "",
                      shown.session_id.empty() ? "" : " session-id=", shown.session_id,
                      " object-format=", ObjectFormatName(shown.format), " agent=repotxn");
}

// Reads up to the end of the commands.
absl::Status ReadRequest(Stream& stream, bool may_be_empty, PushRequestParser* parser) {
  std::vector<char> buffer(kReadBytes);
  while (!parser->is_complete()) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream.Read(absl::MakeSpan(buffer)));
    if (size == 0) return may_be_empty ? absl::OkStatus() : parser->Finish();
    may_be_empty = false;
    REPOTXN_RETURN_IF_ERROR(parser->Feed(absl::string_view(buffer.data(), size)));
  }
  return absl::OkStatus();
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

// Sends `text`, then the refs, which it moves out of `*shown`.
absl::Status WriteAdvertised(std::string text, Version version, Advertised* shown, Stream& out) {
  // Version 2 does not define pushes; Git falls back to version 0.
  if (version == Version::kV1) AppendPkt("version 1\n", &text);
  const std::string capabilities = Capabilities(*shown);
  if (shown->refs.empty() && shown->borrowed.empty()) {
    std::string line =
        absl::StrCat(ObjectId::Zero(shown->format).ToHex(), " capabilities^{}");
    line.push_back('\0');
    AppendPkt(absl::StrCat(line, capabilities, "\n"), &text);
  }
  bool is_first = true;
  std::vector<std::pair<std::string, ObjectId>> lines = std::move(shown->refs);
  for (const ObjectId& oid : shown->borrowed) lines.emplace_back(kBorrowedName, oid);
  for (const auto& [name, oid] : lines) {
    std::string line = absl::StrCat(oid.ToHex(), " ", name);
    if (is_first) {
      line.push_back('\0');
      line += capabilities;
    }
    is_first = false;
    line.push_back('\n');
    AppendPkt(line, &text);
    if (text.size() >= kWriteBytes) {
      REPOTXN_RETURN_IF_ERROR(out.Write(text));
      text.clear();
    }
  }
  AppendFlush(&text);
  return out.Write(text);
}

}  // namespace

Result ReceivePack::Advertise(const Request& request, Stream& stream) {
  auto shown = ReadAdvertised(store_, request.path, options_, request.deadline);
  if (!shown.ok()) return {shown.status()};
  if (absl::Status status = CheckHttpPushes(shown->policy); !status.ok()) return {std::move(status)};
  stream.BeginResponse();
  std::string header;
  AppendPkt("# service=git-receive-pack\n", &header);
  AppendFlush(&header);
  return {WriteAdvertised(std::move(header), request.version, &*shown, stream)};
}

Result ReceivePack::ServeStateless(const Request& request, Stream& stream) {
  PushRequestParser parser(options_.request_limits);
  Result result{ReadRequest(stream, /*may_be_empty=*/false, &parser)};
  if (!result.status.ok() || parser.request().is_probe()) return result;

  PushSession session({store_, &options_, &recent_changes_, &hook_turns_, &hook_jobs_, &request,
                       /*is_stateless=*/true, std::nullopt},
                      parser.request());
  result.status = session.Prepare();
  if (!result.status.ok()) return result;

  stream.BeginResponse();
  BandWriter bands(stream, parser.request().capabilities, session.keep_alive_interval());
  const PushReport report =
      session.Execute(PackSource(parser.TakePackPrefix(), stream), bands, &result);
  result.status.Update(bands.Finish(report));
  return result;
}

Result ReceivePack::Serve(const Request& request, Stream& stream) {
  auto shown = ReadAdvertised(store_, request.path, options_, request.deadline);
  if (!shown.ok()) return {SendError(shown.status(), stream)};
  Result result{WriteAdvertised("", request.version, &*shown, stream)};
  if (!result.status.ok()) return result;

  PushRequestParser parser(options_.request_limits, /*is_stateful=*/true);
  result.status = ReadRequest(stream, /*may_be_empty=*/true, &parser);
  const PushRequest& push = parser.request();
  if (!result.status.ok()) {
    if (!push.capabilities.side_band_64k) return {SendError(result.status, stream)};
    result.status.Update(stream.Write(EncodeFatal(result.status.message())));
    return result;
  }
  if (push.commands.empty()) return result;

  PushSession session({store_, &options_, &recent_changes_, &hook_turns_, &hook_jobs_, &request,
                       /*is_stateless=*/false, shown->repository},
                      push);
  result.status = session.Prepare();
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
