#include "services/scan/ref_content.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/read/object_lookup.h"
#include "refs/loose_refs.h"
#include "refs/ref_inspection.h"
#include "services/scan/damage_scan.h"
#include "storage/status_macros.h"
#include "txn/packs/pack_gate.h"

namespace repotxn::txn {
namespace {

absl::Status MalformedRefContent() { return absl::DataLossError("malformed list of refs"); }

// Opens the objects only if it is asked.
class LazyPeeler {
 public:
  LazyPeeler(storage::FileSystem* fs, storage::StorePath objects, ObjectFormat format)
      : fs_(fs), objects_(std::move(objects)), format_(format) {}

  // No id unless `oid` is an annotated tag. A missing or damaged object stays unpeeled, as in Git.
  absl::StatusOr<ObjectId> Peel(absl::string_view name, const ObjectId& oid) {
    if (lookup_ == nullptr) {
      auto opened = objects::ObjectLookup::Open(fs_, objects_, {.format = format_});
      if (IndicatesDamage(opened.status())) return ObjectId();
      REPOTXN_ASSIGN_OR_RETURN(lookup_, std::move(opened));
    }
    const auto peeled = lookup_->Peel(oid);
    if (IsEvicted(peeled.status()) && refs::MayPointToTag(name)) return peeled.status();
    if (IndicatesDamage(peeled.status())) return ObjectId();
    REPOTXN_RETURN_IF_ERROR(peeled.status());
    return peeled->tags > 0 ? peeled->oid : ObjectId();
  }

 private:
  storage::FileSystem* const fs_;
  const storage::StorePath objects_;
  const ObjectFormat format_;
  std::shared_ptr<objects::ObjectLookup> lookup_;
};

absl::StatusOr<std::shared_ptr<const refs::RefImage>> LoadIntactRefs(
    storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(fs, repository));
  REPOTXN_ASSIGN_OR_RETURN(auto report, refs::InspectRefStorage(*backend, fs, repository, format));
  for (const auto* list : {&report.of_refs, &report.of_markers}) {
    if (list->empty()) continue;
    return absl::DataLossError(absl::StrCat(list->front().file, " ", list->front().rule));
  }
  if (report.image == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(report.image, backend->Load(fs, repository, format));
  }
  for (const auto& [name, fault] : report.image->faults()) {
    if (absl::IsDataLoss(fault)) return fault;
  }
  if (!report.image->singles().contains("HEAD")) return absl::DataLossError("HEAD is missing");
  return std::move(report.image);
}

}  // namespace

absl::StatusOr<std::string> ReadRefContent(storage::FileSystem& fs,
                                           const storage::StorePath& repository,
                                           ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto image, LoadIntactRefs(fs, repository, format));
  std::string content = absl::StrCat(RefFormatName(image->backend().format()), "\n");
  LazyPeeler peeler(&fs, repository / "objects", format);
  const bool is_peeling_known = image->IsPeelingKnown();
  absl::Status status;
  image->Walk("", "", [&](absl::string_view name, const refs::RefValue& value) {
    absl::StatusOr<ObjectId> peeled = value.peeled();
    // A ref that one node has packed, with its peeled id, may be loose on another.
    if (value.is_object() && peeled->empty() &&
        (!is_peeling_known || image->singles().contains(std::string(name)))) {
      peeled = peeler.Peel(name, value.oid());
    }
    status = peeled.status();
    if (!status.ok()) return false;
    absl::StrAppend(&content, name, " ", value.ToString());
    if (!peeled->empty()) absl::StrAppend(&content, " ", peeled->ToHex());
    content += '\n';
    return true;
  });
  REPOTXN_RETURN_IF_ERROR(status);
  return content;
}

absl::StatusOr<const refs::RefBackend*> BackendOfRefContent(absl::string_view content) {
  const absl::StatusOr<RefFormat> format = ParseRefFormat(content.substr(0, content.find('\n')));
  if (!format.ok()) return MalformedRefContent();
  return &refs::RefBackend::Of(*format);
}

absl::Status VisitRefContent(
    absl::string_view content, ObjectFormat format,
    absl::FunctionRef<void(absl::string_view name, const refs::RefValue& value)> visit) {
  if (content.empty() || content.back() != '\n') return MalformedRefContent();
  content.remove_prefix(content.find('\n') + 1);
  absl::string_view previous;
  for (const absl::string_view line : absl::StrSplit(content, '\n', absl::SkipEmpty())) {
    const std::pair<absl::string_view, absl::string_view> fields =
        absl::StrSplit(line, absl::MaxSplits(' ', 1));
    const auto& [name, text] = fields;
    const bool is_in_order = previous.empty() ? name == refs::kHeadText : previous < name;
    absl::StatusOr<refs::RefValue> value = refs::ParseLooseRef(text, format);
    if (!is_in_order || refs::FindRefNameFault(name) || !value.ok()) return MalformedRefContent();
    if (const size_t blank = text.find(' '); value->is_object() && blank != text.npos) {
      const auto peeled = ObjectId::FromHex(text.substr(blank + 1), format);
      if (!peeled.ok()) return MalformedRefContent();
      value = refs::RefValue::Object(value->oid(), *peeled);
    }
    visit(name, *value);
    previous = name;
  }
  return previous.empty() ? MalformedRefContent() : absl::OkStatus();
}

}  // namespace repotxn::txn
