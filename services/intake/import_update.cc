#include "services/intake/import_update.h"

#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/child/served_settings.h"
#include "objects/config/ref_format_config.h"
#include "objects/read/ancestry.h"
#include "refs/ref_error.h"
#include "services/intake/import_check.h"
#include "services/intake/ref_budget.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"

namespace repotxn::txn {
namespace {

// These bound the reply to a path check. Fewer known tips only make the pack larger.
constexpr size_t kWantedTipsMax = 200'000;
constexpr size_t kKnownTipsMax = 20'000;
constexpr int kKnownAncestorsMax = 256;

template <typename Value>
struct BothSides {
  Value source{};
  Value store{};
};
using RefsOfBothSides = std::map<refs::RefName, BothSides<refs::RefValue>>;

absl::StatusOr<RefsOfBothSides> PairRefs(Transaction& transaction, const RepositoryId& id,
                                         const std::vector<refs::NamedRef>& source) {
  RefsOfBothSides pairs;
  for (const refs::NamedRef& ref : source) pairs[ref.name].source = ref.value;
  REPOTXN_ASSIGN_OR_RETURN(const auto stored, transaction.ListRefs(id, ""));
  for (const auto& [name, value] : stored) pairs[name].store = value;
  const refs::RefName head = refs::RefName::Head();
  REPOTXN_ASSIGN_OR_RETURN(pairs[head].store, transaction.ReadRef(id, head));
  for (auto& [name, sides] : pairs) {
    if (sides.source.is_unset()) sides.source = refs::RefValue::Absent();
  }
  return pairs;
}

class UpdateMerge {
 public:
  UpdateMerge(Transaction* transaction, const RepositoryId& id, const ImportedState& source,
              const ImportOptions& options)
      : transaction_(*transaction),
        id_(id),
        source_(source),
        options_(options),
        next_(RecordOfImport(source)) {}

  absl::StatusOr<StagedUpdate> Run() {
    REPOTXN_ASSIGN_OR_RETURN(last_, ImportRecord::Read(transaction_, id_));
    const std::string last_source = last_.Find(kSourceItem);
    is_other_source_ = !last_source.empty() && last_source != next_.Find(kSourceItem);
    // A mistyped path that happens to do no harm must not become the trusted source.
    if (!options_.overwrites) next_.Set(kSourceItem, last_source);
    REPOTXN_RETURN_IF_ERROR(CheckKeepsHistory());
    if (!staged_.conflicts.empty()) return std::move(staged_);
    // The files come first, because `shallow` says where the history of the refs ends.
    REPOTXN_RETURN_IF_ERROR(MergeFiles());
    REPOTXN_RETURN_IF_ERROR(MergeRefs());
    REPOTXN_RETURN_IF_ERROR(next_.Write(transaction_, id_));
    return std::move(staged_);
  }

 private:
  // A new line in `shallow` would cut every branch at that commit, and let its parents be pruned.
  absl::Status CheckKeepsHistory() {
    const auto file = source_.files.find("shallow");
    if (file == source_.files.end() || file->second.content == nullptr) return absl::OkStatus();
    const absl::StatusOr<FileValue> stored = transaction_.ReadFile(id_, "shallow");
    if (!absl::IsNotFound(stored.status())) REPOTXN_RETURN_IF_ERROR(stored.status());
    const std::set<std::string> listed = absl::StrSplit(stored.ok() ? stored->content : "", '\n');
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const objects, transaction_.Objects(id_));
    for (const absl::string_view line : absl::StrSplit(*file->second.content, '\n')) {
      const auto oid = ObjectId::FromHex(line);
      if (!oid.ok() || listed.contains(std::string(line))) continue;
      const auto commit = objects->ReadCommit(*oid);
      if (absl::IsNotFound(commit.status())) continue;
      REPOTXN_RETURN_IF_ERROR(commit.status());
      for (const ObjectId& parent : commit->parents) {
        REPOTXN_ASSIGN_OR_RETURN(const bool exists, transaction_.ObjectExists(id_, parent));
        if (!exists) continue;
        staged_.conflicts.push_back(
            {"shallow", absl::StrCat("would cut off the history that the store has below ", line,
                                     "; deepen the source, or import it at another path")});
        return absl::OkStatus();
      }
    }
    return absl::OkStatus();
  }

  absl::Status MergeRefs() {
    REPOTXN_ASSIGN_OR_RETURN(RefsOfBothSides pairs, PairRefs(transaction_, id_, source_.refs));
    // A ref that broke in the source was not deleted there, and the store may have its only copy.
    for (const AdoptionFinding& finding : source_.left_out) {
      const auto name = refs::RefName::Parse(finding.path);
      if (!name.ok()) continue;
      pairs.erase(*name);
      next_.Set(finding.path, last_.Find(finding.path));
    }
    REPOTXN_RETURN_IF_ERROR(LeaveOutBrokenHead(&pairs));
    std::vector<const RefsOfBothSides::value_type*> taken;
    RefBudget budget;
    // Deletions come first, since refs/heads/a may make way for refs/heads/a/b.
    for (const bool is_deletion : {true, false}) {
      for (const auto& pair : pairs) {
        const auto& [name, sides] = pair;
        if (sides.source.is_absent() != is_deletion || sides.source.SameAs(sides.store)) continue;
        REPOTXN_ASSIGN_OR_RETURN(const bool takes, TakesRef(name.text(), sides));
        if (!takes) continue;
        taken.push_back(&pair);
        budget.Add(name.view(), sides.source);
      }
    }
    REPOTXN_RETURN_IF_ERROR(budget.Check());
    for (const auto* pair : taken)
      REPOTXN_RETURN_IF_ERROR(StageRef(pair->first, pair->second.source));
    return absl::OkStatus();
  }

  absl::Status LeaveOutBrokenHead(RefsOfBothSides* pairs) {
    const auto head = pairs->find(refs::RefName::Head());
    if (head == pairs->end()) return absl::OkStatus();
    const BothSides<refs::RefValue>& sides = head->second;
    if (!sides.source.is_object() || sides.source.SameAs(sides.store)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const objects, transaction_.Objects(id_));
    REPOTXN_ASSIGN_OR_RETURN(const auto info, objects->Info(sides.source.oid()));
    if (info.type == objects::ObjectType::kCommit) return absl::OkStatus();
    const std::string name = head->first.text();
    pairs->erase(head);
    next_.Set(name, last_.Find(name));
    Note(name, "is not a commit in the source, so the store keeps its own");
    return absl::OkStatus();
  }

  absl::StatusOr<bool> TakesRef(const std::string& name, const BothSides<refs::RefValue>& sides) {
    const std::string last = last_.Find(name);
    const std::string old = sides.store.ToString();
    if (ImportDigestOf(sides.source) == last) return Keep(name, sides.store.is_absent());
    REPOTXN_ASSIGN_OR_RETURN(const bool is_behind, IsAncestor(sides.store, sides.source));
    if (ImportDigestOf(sides.store) == last) {
      return is_behind || sides.store.is_absent() ||
             Discards(name, sides.source.is_absent(), "; it was " + old);
    }
    if (is_behind) {
      if (!last_.empty()) Note(name, "changed on both sides; fast-forwarded from " + old);
      return true;
    }
    return SourceWins(name,
                      absl::StrCat(" (store: ", old, ", source: ", sides.source.ToString(), ")"));
  }

  absl::StatusOr<bool> IsAncestor(const refs::RefValue& ancestor,
                                  const refs::RefValue& descendant) {
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const objects, transaction_.Objects(id_));
    for (const refs::RefValue* value : {&ancestor, &descendant}) {
      if (!value->is_object()) return false;
      // Replacing an annotated tag would lose it, wherever it points.
      REPOTXN_ASSIGN_OR_RETURN(const auto info, objects->Info(value->oid()));
      if (info.type != objects::ObjectType::kCommit) return false;
    }
    return WithView(ActiveTransaction::Of(transaction_), id_, [&](ObjectView& view) {
      return ancestry_.IsAncestor(view, ancestor.oid(), descendant.oid());
    });
  }

  absl::Status StageRef(const refs::RefName& name, const refs::RefValue& value) {
    ++staged_.refs;
    const absl::Status status = transaction_.UpdateRef(
        id_, {.name = name, .expected = {}, .value = value, .no_deref = true});
    const auto blocked = refs::DirectoryFileDetail(status);
    if (!blocked) return AboutImported(name.view(), status);
    staged_.conflicts.push_back(
        {name.text(), absl::StrCat("cannot exist beside the store's ", blocked->blocked_by,
                                   "; rename one of them")});
    return absl::OkStatus();
  }

  // Reads only those files of the store that the source has or had.
  absl::StatusOr<std::map<std::string, BothSides<FileState>>> PairFiles() {
    std::map<std::string, BothSides<FileState>> pairs;
    for (const auto& [name, file] : source_.files) pairs[name].source = file;
    for (std::vector<std::string> waiting = {""}; !waiting.empty();) {
      const std::string directory = std::move(waiting.back());
      waiting.pop_back();
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, transaction_.ListDirectory(id_, directory));
      for (const std::string& item : listed) {
        const std::string name = absl::StrCat(directory, directory.empty() ? "" : "/", item);
        if (!pairs.contains(name) && last_.Find(name).empty()) continue;
        absl::StatusOr<FileValue> file = transaction_.ReadFile(id_, name);
        if (absl::IsNotFound(file.status())) {
          pairs[name].store.kind = FileState::Kind::kDirectory;
          waiting.push_back(name);
          continue;
        }
        REPOTXN_RETURN_IF_ERROR(file.status());
        pairs[name].store = {FileState::Kind::kFile, file->mode,
                             std::make_shared<const std::string>(std::move(file->content))};
      }
    }
    return pairs;
  }

  absl::Status MergeFiles() {
    REPOTXN_ASSIGN_OR_RETURN(auto pairs, PairFiles());
    std::erase_if(pairs, [this](const auto& pair) { return !TakesFile(pair.first, pair.second); });
    // In reverse order, a directory is emptied before it is removed.
    for (auto pair = pairs.rbegin(); pair != pairs.rend(); ++pair) {
      const auto& [name, sides] = *pair;
      if (sides.store.kind == sides.source.kind) continue;
      if (sides.store.kind == FileState::Kind::kFile) {
        REPOTXN_RETURN_IF_ERROR(AboutImported(name, transaction_.RemoveFile(id_, name)));
      } else if (sides.store.kind == FileState::Kind::kDirectory) {
        REPOTXN_ASSIGN_OR_RETURN(const auto kept, transaction_.ListDirectory(id_, name));
        if (kept.empty()) REPOTXN_RETURN_IF_ERROR(transaction_.RemoveDirectory(id_, name));
      }
    }
    for (auto& [name, sides] : pairs) {
      if (sides.source.kind == FileState::Kind::kAbsent) continue;
      if (name == "config" && sides.source.content != nullptr) {
        REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, transaction_.ReadRefFormat(id_));
        REPOTXN_ASSIGN_OR_RETURN(std::string text,
                                 objects::ConfigWithRefFormat(*sides.source.content, format));
        sides.source.content = std::make_shared<const std::string>(std::move(text));
      }
      REPOTXN_RETURN_IF_ERROR(StageImportedFile(transaction_, id_, name, sides.source));
    }
    staged_.files = std::ssize(pairs);
    return absl::OkStatus();
  }

  bool TakesFile(const std::string& name, const BothSides<FileState>& sides) {
    std::string last = last_.Find(name);
    // This run has judged the source's hooks anew.
    if (last == kLeftOutDigest && options_.leaves_out) last.clear();
    const std::string source = ImportDigestOf(name, sides.source);
    const std::string store = ImportDigestOf(name, sides.store);
    if (source == store) return false;
    if (last == kLeftOutDigest) {
      next_.Set(name, last);
      Note(name, "left out, as by the last import");
      return false;
    }
    if (store == last)
      return store.empty() || name == "info/refs" || Discards(name, source.empty(), "");
    // The new objects were checked against the source's `shallow`, so no other may stay.
    if (source == last && name != "shallow") return Keep(name, store.empty());
    // Git derives info/refs from the refs.
    return name == "info/refs" || SourceWins(name, "");
  }

  bool Keep(const std::string& name, bool is_deleted) {
    Note(name, last_.empty() ? "kept: only the store has it"
               : is_deleted  ? "stays deleted: the source has not changed it since the last import"
                             : "kept: the source has not changed it since the last import");
    return false;
  }

  // Returns whether the store may give up a value that came from the last import.
  bool Discards(const std::string& name, bool is_deleted, const std::string& old) {
    const char* const what = is_deleted ? "deleted" : "replaced";
    if (!is_other_source_ || options_.overwrites) {
      Note(name, absl::StrCat(what, " as in the source", old));
      return true;
    }
    staged_.conflicts.push_back(
        {name, absl::StrCat("would be ", what,
                            ", but the repository was imported from another "
                            "directory; check the path, or use --overwrite")});
    return false;
  }

  bool SourceWins(const std::string& name, const std::string& values) {
    if (options_.overwrites) {
      Note(name, "overwritten" + values);
      return true;
    }
    staged_.conflicts.push_back(
        {name,
         absl::StrCat(last_.empty() ? "differs, and no record of an import tells which side changed"
                                    : "changed both in the store and in the source",
                      values, "; make them agree, or use --overwrite to take the source's")});
    return false;
  }

  void Note(const std::string& name, std::string text) {
    staged_.notes.push_back({name, std::move(text)});
  }

  Transaction& transaction_;
  objects::Ancestry ancestry_;
  const RepositoryId id_;
  const ImportedState& source_;
  const ImportOptions& options_;
  ImportRecord last_;
  ImportRecord next_;
  bool is_other_source_ = false;
  StagedUpdate staged_;
};

}  // namespace

ImportRecord RecordOfImport(const ImportedState& source) {
  ImportRecord record;
  record.Set(kSourceItem, ImportDigestOfSource(source.source_id));
  for (const refs::NamedRef& ref : source.refs)
    record.Set(ref.name.view(), ImportDigestOf(ref.value));
  for (const auto& [name, file] : source.files) record.Set(name, ImportDigestOf(name, file));
  for (const AdoptionFinding& finding : source.left_out) {
    if (finding.path.starts_with("hooks/")) record.Set(finding.path, kLeftOutDigest);
  }
  return record;
}

absl::Status StageImportedFile(Transaction& transaction, const RepositoryId& id,
                               const std::string& name, const FileState& file) {
  if (file.kind == FileState::Kind::kDirectory)
    return AboutImported(name, transaction.MakeDirectory(id, name));
  // PutFile() refuses what the server does not support. The survey keeps it, with a note.
  if (name != "config") {
    const bool is_supported = objects::UnsupportedHookMessage(name).empty();
    REPOTXN_RETURN_IF_ERROR(AboutImported(
        name,
        transaction.PutFile(
            id, name, is_supported ? FileValue{*file.content, file.mode} : FileValue{"", 0644})));
  }
  ActiveTransaction::Of(transaction).changes().repositories.at(id).files[name] = file;
  return absl::OkStatus();
}

absl::StatusOr<std::optional<ImportNeeds>> FindImportNeeds(Transaction& transaction,
                                                           const RepositoryId& id,
                                                           const UnpackedRepository& source) {
  const absl::StatusOr<FileValue> shallow = transaction.ReadFile(id, "shallow");
  if (!absl::IsNotFound(shallow.status())) REPOTXN_RETURN_IF_ERROR(shallow.status());
  // Refs do not tell what is new in a history that was deepened, or in a pool that has none.
  if (shallow.value_or(FileValue()).content != source.shallow() || source.Tips().empty())
    return std::nullopt;

  REPOTXN_ASSIGN_OR_RETURN(const RefsOfBothSides pairs, PairRefs(transaction, id, source.refs()));
  std::set<ObjectId> wanted, known;
  const auto know = [&known](const refs::RefValue& value) {
    if (value.is_object() && known.size() < kKnownTipsMax) known.insert(value.oid());
  };
  for (const auto& [name, sides] : pairs) {
    if (!sides.source.is_object() || sides.source.SameAs(sides.store)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, transaction.ObjectExists(id, sides.source.oid()));
    if (!exists) wanted.insert(sides.source.oid());
    know(exists ? sides.source : sides.store);
  }
  if (wanted.empty()) return ImportNeeds();
  if (wanted.size() > kWantedTipsMax) return std::nullopt;
  // If the store has moved ahead or the source was rewritten, the common commits are older.
  REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const objects, transaction.Objects(id));
  for (ObjectId at : std::set(known)) {
    for (int back = 0; back < kKnownAncestorsMax && known.size() < kKnownTipsMax / 2; ++back) {
      const auto commit = objects->ReadCommit(at);
      if (!commit.ok() || commit->parents.empty()) break;
      at = commit->parents.front();
      // The parent of a shallow commit is not there.
      if (!transaction.ObjectExists(id, at).value_or(false) || !known.insert(at).second) break;
    }
  }
  // What is new in a fork is often in its pool already.
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> holders, transaction.Alternates(id));
  holders.insert(holders.begin(), id);
  for (const char* prefix : {"refs/heads/", ""}) {
    for (const RepositoryId& holder : holders) {
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, transaction.ListRefs(holder, prefix));
      for (const auto& [name, value] : listed) know(value);
    }
  }
  return ImportNeeds{{wanted.begin(), wanted.end()}, {known.begin(), known.end()}};
}

absl::StatusOr<StagedUpdate> StageImportUpdate(Transaction& transaction, const RepositoryId& id,
                                               const ImportedState& source,
                                               const ImportOptions& options) {
  return UpdateMerge(&transaction, id, source, options).Run();
}

}  // namespace repotxn::txn
