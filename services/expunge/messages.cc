#include "services/expunge/messages.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/frame_io.h"
#include "storage/status_macros.h"

namespace repotxn::txn::expunge {
namespace {

constexpr uint64_t kAnyNumber = std::numeric_limits<uint64_t>::max();

absl::Status MalformedMessage() { return absl::DataLossError("malformed expunge message"); }

void AppendNumber(uint64_t number, std::string* out) {
  backup::AppendRecord(absl::StrCat(number), out);
}

void AppendTexts(const std::vector<std::string>& texts, std::string* out) {
  AppendNumber(texts.size(), out);
  for (const std::string& text : texts) backup::AppendRecord(text, out);
}

class MessageReader {
 public:
  explicit MessageReader(absl::string_view bytes)
      : in_([bytes](std::string*) mutable -> absl::StatusOr<absl::string_view> {
          return std::exchange(bytes, {});
        }) {}

  absl::StatusOr<std::string> Text() { return in_.ReadRecord(); }

  absl::StatusOr<uint64_t> Number(uint64_t max) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, Text());
    uint64_t number = 0;
    if (!absl::SimpleAtoi(text, &number) || number > max) return MalformedMessage();
    return number;
  }

  template <typename Enum>
  absl::StatusOr<Enum> UpTo(Enum last) {
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t number, Number(static_cast<uint64_t>(last)));
    return static_cast<Enum>(number);
  }

  absl::StatusOr<std::vector<std::string>> Texts() {
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t count, Number(kAnyNumber));
    std::vector<std::string> texts;
    while (texts.size() < count) {
      REPOTXN_ASSIGN_OR_RETURN(texts.emplace_back(), Text());
    }
    return texts;
  }

  absl::Status Finish() {
    return in_.AtEnd().value_or(false) ? absl::OkStatus() : MalformedMessage();
  }

 private:
  backup::PieceReader in_;
};

}  // namespace

std::string EncodeNodeRequest(const NodeRequest& request) {
  std::string out;
  AppendNumber(static_cast<uint64_t>(request.step), &out);
  AppendNumber(request.lsn.value(), &out);
  backup::AppendRecord(request.repository.bytes(), &out);
  AppendNumber(request.objects.size(), &out);
  for (const ObjectId& oid : request.objects) backup::AppendRecord(oid.bytes(), &out);
  return out;
}

absl::StatusOr<NodeRequest> DecodeNodeRequest(absl::string_view bytes) {
  MessageReader in(bytes);
  NodeRequest request;
  REPOTXN_ASSIGN_OR_RETURN(request.step, in.UpTo(Step::kListBackups));
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t lsn, in.Number(kAnyNumber));
  request.lsn = wal::Lsn(lsn);
  REPOTXN_ASSIGN_OR_RETURN(const std::string repository, in.Text());
  const auto id = RepositoryId::FromBytes(repository);
  if (!id.ok()) return MalformedMessage();
  request.repository = *id;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> objects, in.Texts());
  for (const std::string& object : objects) {
    const auto oid = ObjectId::FromBytes(object);
    if (!oid.ok() || object.size() != objects.front().size()) return MalformedMessage();
    request.objects.push_back(*oid);
  }
  if (objects.empty() || !std::ranges::is_sorted(request.objects)) return MalformedMessage();
  REPOTXN_RETURN_IF_ERROR(in.Finish());
  return request;
}

std::string EncodeNodeAnswer(const NodeAnswer& answer) {
  std::string out;
  AppendNumber(answer.awaits_entry ? 1 : 0, &out);
  AppendNumber(answer.holders.size(), &out);
  for (const ExpungeHolder& holder : answer.holders) {
    AppendNumber(static_cast<uint64_t>(holder.kind), &out);
    backup::AppendRecord(holder.name, &out);
    backup::AppendRecord(holder.detail, &out);
  }
  AppendTexts(answer.backups, &out);
  AppendTexts(answer.warnings, &out);
  return out;
}

absl::StatusOr<NodeAnswer> DecodeNodeAnswer(absl::string_view bytes) {
  MessageReader in(bytes);
  NodeAnswer answer;
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t awaits_entry, in.Number(1));
  answer.awaits_entry = awaits_entry == 1;
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t count, in.Number(kAnyNumber));
  while (answer.holders.size() < count) {
    ExpungeHolder& holder = answer.holders.emplace_back();
    REPOTXN_ASSIGN_OR_RETURN(holder.kind, in.UpTo(ExpungeHolder::Kind::kNode));
    REPOTXN_ASSIGN_OR_RETURN(holder.name, in.Text());
    REPOTXN_ASSIGN_OR_RETURN(holder.detail, in.Text());
  }
  REPOTXN_ASSIGN_OR_RETURN(answer.backups, in.Texts());
  REPOTXN_ASSIGN_OR_RETURN(answer.warnings, in.Texts());
  REPOTXN_RETURN_IF_ERROR(in.Finish());
  return answer;
}

}  // namespace repotxn::txn::expunge
