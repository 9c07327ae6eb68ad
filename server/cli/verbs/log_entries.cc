// `log list` and `log show`, which read the write-ahead log of a closed store entry by entry.
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "absl/functional/function_ref.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/store_verbs.h"
#include "services/verify/closed_store.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"
#include "txn/format/bundle.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "wal/format/format_level.h"
#include "wal/format/note_fields.h"
#include "wal/format/segment.h"
#include "wal/log/recovery.h"

namespace repotxn::cli {
namespace {

using storage::StorePath;
using txn::verify::FirstPosition;
using txn::verify::LogRecord;
using txn::verify::ReadLogRecord;

Json Start(const char* operation, const RepositoryId& id) {
  return {{"operation", operation}, {"repository", id.ToHex()}};
}

Json Ids(const std::vector<RepositoryId>& ids) {
  Json list = Json::array();
  for (const RepositoryId& id : ids) list.push_back(id.ToHex());
  return list;
}

void AddContent(Json& json, const wal::FileContent& content) {
  json["bytes"] = content.is_payload() ? content.payload.size
                                       : static_cast<int64_t>(content.inline_bytes.size());
  json["is_payload"] = content.is_payload();
}

// An operation of one file or directory.
template <typename Operation>
Json OfPath(const char* name, const Operation& operation) {
  Json json = Start(name, operation.id);
  SetBytes(json, "path", operation.path);
  return json;
}

template <typename Operation>
Json OfLink(const char* name, const Operation& operation) {
  return {{"operation", name},
          {"member", operation.member.ToHex()},
          {"pool", operation.pool.ToHex()},
          {"alternates", Ids(operation.alternates)}};
}

// An operation of one key, as its owner knows it.
template <typename Operation>
Json OfKey(const char* name, const Operation& operation) {
  Json json = {{"operation", name}, {"partition", absl::StrCat(operation.partition)}};
  const auto owned = txn::SplitLoggedKey(operation.key);
  if (owned && owned->repository) json["repository"] = owned->repository->ToHex();
  SetBytes(json, "key", owned ? owned->key : operation.key);
  return json;
}

// One overload a kind; a new kind does not compile without its own.
struct DescribeOperation {
  Json operator()(const wal::CreateRepository& create) const {
    Json json = OfPath("create_repository", create);
    json["partition"] = absl::StrCat(create.partition);
    const absl::string_view format = ObjectFormatName(create.format);
    json["format"] = std::string(format.data(), format.size());
    SetBytes(json, "head", create.head_target);
    return json;
  }
  Json operator()(const wal::RemoveRepository& remove) const {
    return OfPath(remove.purge ? "purge_repository" : "remove_repository", remove);
  }
  Json operator()(const wal::SetPath& set) const {
    Json json = OfPath("set_path", set);
    SetBytes(json, "old_path", set.old_path);
    return json;
  }
  Json operator()(const wal::EnsureGroup& group) const {
    return {{"operation", "ensure_group"}, {"path", group.path}};
  }
  Json operator()(const wal::RemoveGroup& group) const {
    return {{"operation", "remove_group"}, {"path", group.path}};
  }
  Json operator()(const wal::PutFile& put) const {
    Json json = OfPath("put_file", put);
    json["mode"] = absl::StrFormat("%04o", put.mode);
    AddContent(json, put.content);
    return json;
  }
  Json operator()(const wal::RemoveFile& remove) const { return OfPath("remove_file", remove); }
  Json operator()(const wal::MakeDirectory& make) const { return OfPath("make_directory", make); }
  Json operator()(const wal::RemoveDirectory& remove) const {
    return OfPath("remove_directory", remove);
  }
  Json operator()(const wal::EditPackedRefs& edit) const {
    Json json = Start("edit_packed_refs", edit.id);
    json["set"] = edit.set.size();
    json["remove"] = edit.remove.size();
    return json;
  }
  Json operator()(const wal::AddPack& add) const {
    Json json = Start("add_pack", add.id);
    json["name"] = add.name;
    json["bytes"] = add.pack.size;
    return json;
  }
  Json operator()(const wal::RemovePack& remove) const {
    Json json = Start("remove_pack", remove.id);
    json["name"] = remove.name;
    return json;
  }
  Json operator()(const wal::ReplaceDerived& replace) const {
    Json json = OfPath(replace.remove ? "remove_derived" : "replace_derived", replace);
    if (!replace.remove) AddContent(json, replace.content);
    return json;
  }
  Json operator()(const wal::LinkAlternate& link) const { return OfLink("link_alternate", link); }
  Json operator()(const wal::UnlinkAlternate& link) const {
    return OfLink("unlink_alternate", link);
  }
  Json operator()(const wal::PutKey& put) const {
    Json json = OfKey("put_key", put);
    json["bytes"] = put.value.size();
    return json;
  }
  Json operator()(const wal::DeleteKey& remove) const { return OfKey("delete_key", remove); }
};

// `value` is null if the record is deleted. Fails for a record that this version cannot read.
absl::StatusOr<Json> OfBucketRecord(const std::string& key, const std::string* value) {
  if (key == txn::kAttachmentKey && value != nullptr) {
    constexpr const char* kStates[] = {"bucket_attached", "bucket_detaching", "bucket_detached"};
    REPOTXN_ASSIGN_OR_RETURN(const txn::Attachment attachment, txn::DecodeAttachment(*value));
    return Json{{"operation", kStates[static_cast<size_t>(attachment.state)]},
                {"url", attachment.url},
                {"prefix", attachment.prefix()},
                {"session", attachment.sessions.back()}};
  }
  const auto parts = txn::SplitBucketRow(txn::RowOfBucketKey(key));
  if (!parts) return absl::DataLossError("unknown bucket record");
  if (!absl::StartsWith(key, txn::kUploadedKeys)) {
    Json json = absl::StartsWith(key, txn::kRetiredKeys)
                    ? Start(value != nullptr ? "bucket_retire" : "bucket_forget_retired", parts->first)
                    : Start(value != nullptr ? "bucket_share" : "bucket_forget_share", parts->first);
    SetBytes(json, "object", parts->second);
    return json;
  }
  Json json = Start(value != nullptr ? "bucket_upload" : "bucket_forget_upload", parts->first);
  SetBytes(json, "path", parts->second);
  if (value == nullptr) return json;
  REPOTXN_ASSIGN_OR_RETURN(const txn::Bundle bundle, txn::DecodeBundle(*value));
  SetBytes(json, "object", bundle.object);
  json["bytes"] = bundle.bytes();
  return json;
}

Json OperationToJson(const wal::Operation& operation) {
  if (wal::IsBucketOperation(operation)) {
    const auto* const put = std::get_if<wal::PutKey>(&operation);
    absl::StatusOr<Json> json = put != nullptr ? OfBucketRecord(put->key, &put->value)
                                               : OfBucketRecord(std::get<wal::DeleteKey>(operation).key, nullptr);
    if (json.ok()) return *std::move(json);
  }
  return std::visit(DescribeOperation(), operation);
}

std::string ValueText(const wal::LoggedRefValue& value) {
  switch (value.kind) {
    case wal::LoggedRefValue::Kind::kAbsent: return "absent";
    case wal::LoggedRefValue::Kind::kObject: return absl::BytesToHexString(value.bytes);
    case wal::LoggedRefValue::Kind::kSymbolic: return absl::StrCat("ref: ", value.bytes);
  }
  return "unknown";
}

Json NoteToJson(const wal::Note& note) {
  static_assert(wal::kNoteFields == 9, "Print the new field.");
  Json json;
  SetBytes(json, "actor", note.actor);
  SetBytes(json, "origin", note.origin);
  json["push_options"] = Json::array();
  for (const std::string& option : note.push_options) {
    Json item;
    SetBytes(item, "option", option);
    json["push_options"].push_back(std::move(item));
  }
  json["ref_changes"] = Json::array();
  for (const wal::RefChange& change : note.ref_changes) {
    Json item = {{"repository", change.id.ToHex()}};
    SetBytes(item, "name", change.name);
    SetBytes(item, "old", ValueText(change.old_value));
    SetBytes(item, "new", ValueText(change.new_value));
    json["ref_changes"].push_back(std::move(item));
  }
  json["refs_packed"] = Json::array();
  for (const wal::RefsPacked& packed : note.refs_packed) {
    json["refs_packed"].push_back({{"repository", packed.id.ToHex()}, {"refs", packed.refs.size()}});
  }
  json["objects_removed"] = Json::array();
  for (const wal::ObjectsRemoved& removed : note.objects_removed) {
    json["objects_removed"].push_back(
        {{"repository", removed.id.ToHex()}, {"objects", removed.oids.size()}});
  }
  json["fences_request"] = note.fences_request;
  json["ref_formats"] = Json::array();
  for (const wal::RefFormatChange& change : note.ref_formats) {
    json["ref_formats"].push_back({{"repository", change.id.ToHex()}, {"ref_format", std::string(RefFormatName(change.format))}});
  }
  json["inventories"] = Json::array();
  for (const wal::LoggedInventory& inventory : note.inventories) {
    json["inventories"].push_back({{"repository", inventory.id.ToHex()}, {"accepted", inventory.is_override}});
  }
  return json;
}

int64_t BytesOf(const LogRecord& record) {
  const wal::EntryHeader& header = record.header;
  return wal::kEntryHeaderBytes + header.body_bytes + header.dropped_bytes + header.payload_size;
}

std::string Summary(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Count the new field in the summary.");
  std::map<std::string, int> kinds;
  for (const wal::Operation& operation : manifest.operations) {
    ++kinds[OperationToJson(operation)["operation"].get<std::string>()];
  }
  std::string text;
  for (const auto& [kind, count] : kinds) {
    absl::StrAppend(&text, text.empty() ? "" : ", ", kind, " ", count);
  }
  if (!manifest.note.ref_changes.empty()) {
    absl::StrAppend(&text, text.empty() ? "" : ", ", "refs ", manifest.note.ref_changes.size());
  }
  std::map<RefFormat, int> formats;
  for (const wal::RefFormatChange& change : manifest.note.ref_formats) ++formats[change.format];
  for (const auto& [format, count] : formats) {
    absl::StrAppend(&text, text.empty() ? "" : ", ", "ref_format_", RefFormatName(format), " ", count);
  }
  if (!manifest.note.inventories.empty()) {
    absl::StrAppend(&text, text.empty() ? "" : ", ", "inventories ", manifest.note.inventories.size());
  }
  if (manifest.note.fences_request) absl::StrAppend(&text, text.empty() ? "" : ", ", "fence");
  return text.empty() ? "nothing" : text;
}

// {"lsn", "transaction_id", "bytes", "created_at", "summary"}: "put_file 2, add_pack 1, refs 3".
Json SummaryToJson(const LogRecord& record) {
  Json json = {{"lsn", record.header.lsn.value()},
               {"transaction_id", record.header.transaction_id.ToHex()},
               {"bytes", BytesOf(record)}};
  if (!record.entry) {
    json["summary"] = "manifest is gone with its payload";
    return json;
  }
  const wal::Manifest& manifest = record.entry->manifest;
  json["created_at"] = absl::FormatTime(absl::RFC3339_full, manifest.created_at, absl::UTCTimeZone());
  json["summary"] = Summary(manifest);
  return json;
}

// Operations one by one (contents by size alone, ids and names in full) and the note.
Json EntryToJson(const LogRecord& record) {
  Json json = SummaryToJson(record);
  json["epoch"] = record.header.epoch;
  json["chain"] = record.header.chain.ToHex();
  json["body_bytes"] = record.header.body_is_payload ? record.header.payload_size
                                                     : int64_t{record.header.body_bytes};
  json["body_is_payload"] = record.header.body_is_payload;
  if (!record.entry) return json;
  const wal::Manifest& manifest = record.entry->manifest;
  SetBytes(json, "request_id", manifest.request_id);
  json["operations"] = Json::array();
  for (const wal::Operation& operation : manifest.operations) {
    json["operations"].push_back(OperationToJson(operation));
  }
  json["note"] = NoteToJson(manifest.note);
  json["dropped"] = Json::array();
  for (const wal::DroppedRef& dropped : record.entry->dropped) {
    Json item = {{"repository", dropped.id.ToHex()}};
    SetBytes(item, "name", dropped.name);
    json["dropped"].push_back(std::move(item));
  }
  return json;
}

// Calls `visit` for each retained entry from `from` on, until it says that it has enough.
absl::Status VisitLog(storage::FileSystem& fs, uint64_t from,
                      absl::FunctionRef<bool(const LogRecord&)> visit) {
  REPOTXN_ASSIGN_OR_RETURN(const auto scanned, wal::ScanLog(&fs, txn::layout::Log()));
  std::map<uint64_t, uint64_t> salts;
  for (const wal::ScannedFile& file : scanned) {
    if (file.header.has_value()) salts[file.number] = file.header->salt;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto plan, wal::PlanRecovery(FirstPosition(scanned), scanned));
  for (const wal::RecoveryPlan::Source& source : plan.tail) {
    const StorePath path = txn::layout::Log() / wal::SegmentFileName(source.number);
    REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
    for (const wal::ScannedEntry& entry : source.entries) {
      if (entry.lsn.value() < from) continue;
      REPOTXN_ASSIGN_OR_RETURN(const LogRecord record,
                               ReadLogRecord(fs, *file, salts[source.number], entry));
      if (!visit(record)) return absl::OkStatus();
    }
  }
  return absl::OkStatus();
}

// The file system of a store that nobody has open, and the lock that keeps it so.
struct ClosedStore {
  std::unique_ptr<storage::FileSystem> fs;
  std::unique_ptr<storage::FileLock> lock;
};

absl::StatusOr<ClosedStore> OpenClosed(const std::string& root) {
  ClosedStore store;
  REPOTXN_ASSIGN_OR_RETURN(store.fs, OpenRoot(root));
  REPOTXN_ASSIGN_OR_RETURN(store.lock, TakeLock(*store.fs));
  return store;
}

}  // namespace

Outcome RunLogList(const CommandLine& command, const std::string& root, std::ostream& out) {
  const auto store = OpenClosed(root);
  if (!store.ok()) return Outcome::CannotOpen(store.status());
  Json list = Json::array();
  const absl::Status status = VisitLog(*store->fs, command.from_lsn, [&](const LogRecord& record) {
    Json line = SummaryToJson(record);
    if (!command.json) {
      out << line["lsn"].dump() << "  " << line["transaction_id"].get<std::string>() << "  "
          << line["bytes"].dump() << " bytes  " << Printable(line["summary"].get<std::string>())
          << "\n";
    }
    list.push_back(std::move(line));
    return command.limit == 0 || list.size() < command.limit;
  });
  if (!status.ok()) return Outcome::CannotOpen(status);
  if (command.json) WriteJson(out, Json{{"entries", std::move(list)}});
  return {};
}

Outcome RunLogShow(const CommandLine& command, const std::string& root, std::ostream& out) {
  const auto store = OpenClosed(root);
  if (!store.ok()) return Outcome::CannotOpen(store.status());
  Json shown;
  const absl::Status status = VisitLog(*store->fs, command.from_lsn, [&](const LogRecord& record) {
    if (record.header.lsn.value() == command.from_lsn) shown = EntryToJson(record);
    return false;
  });
  if (!status.ok()) return Outcome::CannotOpen(status);
  if (shown.is_null()) {
    return Outcome::Refused(absl::NotFoundError("the log does not contain this LSN"));
  }
  // The indented document is what people read, too: an entry is a tree.
  WriteJson(out, shown);
  return {};
}

}  // namespace repotxn::cli
