// Uses every include path, call and option that the manual of 0.8.0 shows. It names anything else
// only where such a call cannot be written without it. usage: program EMPTY_DIRECTORY
#include <repotxn/services/bucket_cache.h>
#include <repotxn/services/expunge.h>
#include <repotxn/txn/activity.h>
#include <repotxn/txn/backup.h>
#include <repotxn/txn/export.h>
#include <repotxn/txn/import.h>
#include <repotxn/txn/quota.h>
#include <repotxn/txn/read_only.h>
#include <repotxn/txn/rebuild_catalogue.h>
#include <repotxn/txn/ref_history.h>
#include <repotxn/txn/replica.h>
#include <repotxn/txn/restore_repository.h>
#include <repotxn/txn/store.h>
#include <repotxn/version.h>

#include <filesystem>
#include <future>
#include <iostream>

#include "absl/strings/str_format.h"
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "locks/verdict.h"
#include "objects/git_child.h"
#include "protocol/options.h"
#include "protocol/server.h"
#include "protocol/stream.h"
#include "storage/lock_order.h"
#include "storage/log.h"
#include "storage/s3.h"
#include "storage/status_macros.h"
#include "txn/capture.h"
#include "txn/consumers.h"
#include "txn/fork_network.h"
#include "txn/git_operations.h"
#include "txn/ref_history.h"
#include "txn/store.h"
#include "txn/write_snapshot.h"

static_assert(REPOTXN_VERSION >= 800);

namespace {

using namespace repotxn;
using objects::EntryMode, objects::TreeEdit, refs::RefValue, txn::KeySpace, txn::Transaction;

void Expect(bool holds, const std::string& what = "not as expected", int line = __builtin_LINE()) {
  if (holds) return;
  std::cerr << "program.cc:" << line << ": " << what << "\n";
  std::_Exit(EXIT_FAILURE);
}
void Must(const absl::Status& status, int line = __builtin_LINE()) {
  Expect(status.ok(), status.ToString(), line);
}
template <typename T>
T Must(absl::StatusOr<T> value, int line = __builtin_LINE()) {
  Must(value.status(), line);
  return *std::move(value);
}
// These only have to exist. Their values are not promised, or take long to bring about.
void Use(const auto&...) {}

const absl::Duration kWait = absl::Minutes(1), kZero = absl::ZeroDuration();
const absl::Time kNever = absl::InfiniteFuture();
const objects::Identity kAnn{"Ann", "ann@example.org", 1700000000};
std::unique_ptr<txn::Store> store;
RepositoryId app;
ObjectId first, second;  // The two commits of team/app's main branch.

txn::RepositoryPath Path(const char* text) { return Must(txn::RepositoryPath::Parse(text)); }
refs::RefName Ref(const char* text) { return Must(refs::RefName::Parse(text)); }
void ShowProgress(const storage::Progress&) {}
txn::ByteSource Source(const std::string& text) {
  return [text, at = size_t{0}](absl::Span<char> buffer) mutable -> absl::StatusOr<size_t> {
    const size_t size = text.copy(buffer.data(), buffer.size(), at);
    at += size;
    return size;
  };
}
void Change(const std::function<void(Transaction&)>& body, int line = __builtin_LINE()) {
  Must(store->Run({}, [&](Transaction& t) { return body(t), absl::OkStatus(); }).status, line);
}
std::unique_ptr<Transaction> Reader() {
  return Must(store->Begin({.access = txn::Access::kReadOnly}));
}
ObjectId CommitFile(Transaction& t, const RepositoryId& id, const ObjectId& parent,
                    const std::string& file, const std::string& content) {
  auto* git = Must(t.Objects(id));
  objects::Commit commit{.author = kAnn, .committer = kAnn, .message = "Update " + file + "\n"};
  if (parent != ObjectId()) commit.parents = {parent};
  commit.tree = Must(git->EditTree(parent, {TreeEdit::Put(file, content)}));
  return Must(git->WriteCommit(commit));
}

txn::StoreOptions EveryStoreOption() {
  txn::StoreOptions o{.create_if_missing = true, .segment_bytes = 4 << 20};
  o.checkpoint_log_bytes = o.overlay_bytes_high = o.object_cache_bytes = 64 << 20;
  o.overlay_bytes_max = o.old_versions_bytes_max = o.history_bytes_max = 256 << 20;
  o.consumer_bytes_max = o.archive_lag_bytes_max = o.scrub_bytes_per_second = 1 << 30;
  o.small_pack_bytes_max = o.reserve_bytes = 1 << 20;
  o.loose_refs_max = o.direct_pack_refs_min = o.commits_in_flight_max = o.admission_queue_max = 64;
  o.housekeeping_concurrency = 1;
  // The store's own transactions stay off, so that they cannot abort one of this program.
  o.packs_added_max = 0;
  o.housekeeping_interval = o.reconcile_interval = o.scrub_interval = o.inventory_interval = kZero;
  o.materialize_interval = absl::Milliseconds(50);
  o.checkpoint_interval = o.unused_repositories_kept = o.lock_wait = o.archive_interval = kWait;
  o.unreachable_grace = o.repack_interval = o.indexes_interval = o.idle_lease = absl::Hours(1);
  o.outcome_retention = o.undelete_retention = o.ref_history_retention = absl::Hours(1);
  o.ref_history_objects_kept = absl::Hours(1);
  o.intent_queue = o.background_thread = o.take_compact_format = true;
  o.archive_directory = "";
  return o;
}

absl::Status CreateAndConflict() {
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("team/app"));
  RepositoryId pool;
  const txn::CommitResult created = store->Run({}, [&](Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(app, t.CreateRepository(path, {}));
    REPOTXN_ASSIGN_OR_RETURN(pool, t.CreateRepository(Path("team/pool"), {}));
    return t.PutFile(app, "description", {.content = "Our application\n"});
  });
  REPOTXN_RETURN_IF_ERROR(created.status);
  Expect(created.committed() && created.attempts == 1 && created.lsn.value() > 0);

  const auto deletion = Must(store->Begin({})), link = Must(store->Begin({}));
  Must(deletion->DeleteRepository(pool));
  link->SetActor("ann", "example");
  Must(link->LinkAlternate(app, pool));
  Must(link->DryRun());
  Expect(!Must(link->DescribeLocks()).empty());
  const txn::CommitResult won = link->Commit(), lost = deletion->Commit();
  Expect(absl::IsAborted(lost.status) && lost.outcome == txn::CommitOutcome::kNotCommitted);
  const locks::ConflictDetail why = locks::ConflictDetailOf(lost.status).value();
  Expect(why.rule == locks::ConflictRule::kLinkWritten && !why.rule_text().empty());
  Expect(why.conflicting_lsn == won.lsn && why.conflicting_transaction == won.transaction_id);
  std::cout << why << "\n"
            << why.key << " " << why.snapshot_lsn << " " << app << " " << path << "\n";
  Expect(!txn::MessageForClient(lost.status).empty() && store->Metrics().conflicts > 0);
  Expect(!store->activity()->RecentConflicts(10).empty());
  using enum locks::ConflictRule;
  Use(kRefWritten, kRefPrefixWritten, kRefAbove, kRefBelow, kEntryWritten, kChildrenWritten);
  Use(kAncestorRemoved, kSubtreeWritten, kKeyWritten, kKeyRangeWritten, kObjectRemoved);
  Use(kObjectUsed, kTooOld);
  Change([&](Transaction& t) {
    Expect(Must(t.Alternates(app)).at(0) == pool && Must(t.Members(pool)).at(0) == app);
    Must(store->ref_history()->KeepObjects(t, app));
    Must(t.UnlinkAlternate(app, pool));
  });
  return absl::OkStatus();
}

void RetryAndAskForOutcomes() {
  const KeySpace keys = KeySpace::OfStore();
  storage::CancellationSource source;
  const storage::CancellationToken token = source.get_token();
  const TransactionId id = store->NewTransactionId();
  const txn::BeginOptions begin{.repositories = {Path("team/app")},
                                .access = txn::Access::kReadWrite,
                                .deadline = kNever,
                                .cancellation = token,
                                .request_id = "request",
                                .at_least = store->committed_lsn(),
                                .transaction_id = id};
  int steps = 0;
  const auto body = [&](Transaction& t) {
    Expect(Must(t.RunOnce("step", [&] { return absl::StatusOr<int>(++steps); })) == 1);
    Expect(t.id() == id && t.snapshot_lsn() >= begin.at_least);
    if (Must(t.GetKey(keys, "count"))) {
      Expect(absl::IsAborted(t.previous_conflict()));
    } else {
      Change([&](Transaction& rival) { Must(rival.PutKey(keys, "count", "1")); });
    }
    return t.PutKey(keys, "count", "2");
  };
  const auto result = store->Run({.begin = begin, .retries_max = 3, .is_id_new = true}, body);
  Expect(result.outcome == txn::CommitOutcome::kCommitted && result.attempts == 2);
  Expect(!result.is_repeat && result.read_lsn >= result.lsn);
  const auto drop = [&](Transaction& t) { return t.PutKey(keys, "dropped", "1"); };
  Expect(store->Run({.begin = {.request_id = "request"}}, drop).is_repeat);
  Expect(store->OutcomeOf(id).lsn == result.lsn);
  Expect(store->OutcomeOfRequest("request", absl::Now()).lsn == result.lsn);
  Use(txn::CommitOutcome::kUnknown, txn::CommitOutcome::kPending, id.ToHex());
  source.request_stop();
  Expect(absl::IsCancelled(store->Run({.begin = {.cancellation = token}}, drop).status));

  const auto kept = Must(store->Begin({})), dropped = Must(store->Begin({}));
  Must(drop(*dropped));
  dropped->Abort();
  Must(kept->Extend());
  Must(kept->Confirm());
  Must(kept->DeleteKey(keys, "count"));
  const auto done = std::make_shared<std::promise<absl::Status>>();
  kept->CommitAsync([done](const txn::CommitResult& async) { done->set_value(async.status); });
  Must(done->get_future().get());
  Expect(!Must(Reader()->GetKey(keys, "count")) && !Must(Reader()->GetKey(keys, "dropped")));
  Expect(absl::IsPermissionDenied(Reader()->PutKey(keys, "count", "3")));
}

void UseObjects(Transaction& t) {
  first = CommitFile(t, app, ObjectId(), "README", "one\n");
  second = CommitFile(t, app, first, "src/main.cc", "two\n");
  Must(t.UpdateRef(app, {.name = Ref("refs/heads/main"), .value = RefValue::Object(second)}));
  txn::RepositoryObjects* git = Must(t.Objects(app));
  Expect(Must(git->Resolve("main~1")) == first && Must(ObjectId::FromHex(first.ToHex())) == first);
  Expect(Must(git->ReadPath(first, "README")) == Must(git->ReadPath("main", "README")));
  Expect(Must(git->IsAncestor(first, second)) && Must(t.ObjectExists(app, first)));
  const objects::LogOptions log{
      .path = "README", .limit = 20, .follows_first_parent = true, .skip = 0, .visits_max = 9};
  Expect(Must(git->Log(second, log)) == std::vector{first});

  const ObjectId blob = Must(git->WriteBlob("one\n"));
  const objects::ObjectInfo info = Must(git->Info(blob));
  const objects::ObjectContent raw = Must(git->Read(blob));
  const objects::ObjectType type = raw.type;
  Expect(info.type == type && info.size == 4 && Must(git->Write(type, raw.content)) == blob);
  const objects::TreeEntry entry{.name = "README", .mode = EntryMode::kFile, .oid = blob};
  const ObjectId tree = Must(git->WriteTree({entry}));
  const ObjectId edited = Must(git->EditTree(
      second, {TreeEdit::Remove("src"), TreeEdit::Put("run", "true\n", EntryMode::kExecutable),
               TreeEdit::Set("old", tree, EntryMode::kDirectory)}));
  Expect(Must(git->ReadTree(edited)).size() == 3 && Must(git->ReadBlob(blob)) == "one\n");
  Expect(Must(git->FindPath(edited, "old/README")).oid == blob);
  Use(EntryMode::kSymlink, EntryMode::kSubmodule);

  objects::Commit commit = Must(git->ReadCommit(first));
  const objects::Identity& author = commit.author;
  Expect(commit.tree == tree && author.name == "Ann" && author.email == kAnn.email);
  Expect(author.time == kAnn.time && author.timezone == "+0000");
  commit.extra_headers.push_back({"gpgsig", "signature"});
  Expect(Must(objects::FormatCommit(commit, git->format())).find("gpgsig") != std::string::npos);
  const objects::Tag tag{.target = first, .name = "v1", .tagger = kAnn, .message = "One\n"};
  const objects::Tag read = Must(git->ReadTag(Must(git->WriteTag(tag))));
  Expect(read.target_type == Must(git->Info(first)).type && read.extra_headers.empty());

  std::string streamed;
  const txn::ByteSink sink = [&](absl::string_view piece) {
    return streamed.append(piece.data(), piece.size()), absl::OkStatus();
  };
  Must(txn::ReadBlobStream(t, app, Must(txn::WriteBlobStream(t, app, Source("large"))), sink));
  Expect(streamed == "large");
}

void UseRefsFilesAndKeys(Transaction& t) {
  const RefValue head = Must(t.ReadRef(app, refs::RefName::Head()));
  Expect(head.is_symbolic() && head.target().text() == "refs/heads/main");
  const RefValue tip = Must(t.ReadRef(app, head.target())), absent = RefValue::Absent();
  Expect(tip.is_object() && tip.oid() == second);
  const refs::RefName alias = Ref("refs/heads/alias");
  Must(t.UpdateRef(app, {.name = alias, .value = RefValue::Symbolic(head.target())}));
  Expect(Must(t.ListRefs(app, "refs/heads/")).at(0).first == alias);
  Expect(Must(t.ScanRefs(app, "refs/heads/", alias.text(), 1)).at(0).second == tip);
  const refs::RefUpdate creation{.name = head.target(), .expected = absent, .value = tip};
  Expect(absl::IsFailedPrecondition(t.UpdateRef(app, creation)));
  Must(t.UpdateRef(app, {.name = alias, .value = absent, .no_deref = true}));
  Expect(Must(t.ReadRef(app, alias)).is_absent());

  Must(t.MakeDirectory(app, "custom"));
  Must(t.PutFile(app, "custom/run", {.content = "true\n", .mode = 0755}));
  const txn::FileValue file = Must(t.ReadFile(app, "custom/run"));
  Expect(file.content == "true\n" && file.mode == 0755U);
  Expect(Must(t.ListDirectory(app, "custom")).at(0) == "run");
  Must(t.RemoveFile(app, "custom/run"));
  Must(t.RemoveDirectory(app, "custom"));

  const txn::RepositoryInfo info = Must(t.Describe(app));
  Expect(info.id == app && info.path == "team/app" && info.format == ObjectFormat::kSha1);
  for (const KeySpace& keys :
       {KeySpace::OfRepository(app), KeySpace::OfPartition(info.partition)}) {
    Must(t.PutKey(keys, "owner", "ann"));
    Expect(Must(t.ScanKeys(keys, "o", "p", 10)).at(0).second == "ann");
  }
}

void MergeAndRebase(Transaction& t) {
  using enum txn::MergeOutcome;
  const ObjectId topic = CommitFile(t, app, first, "NEWS", "news\n");
  Expect(Must(txn::MergeBase(t, app, second, topic)) == std::vector{first});
  txn::MergeOptions options{.author = kAnn};
  options.edit_commit = [](objects::Commit& c) { return c.message = "Edited\n", absl::OkStatus(); };
  options.allows_unrelated_histories = options.only_checks = false;
  const txn::MergeResult merged = Must(txn::Merge(t, app, second, topic, options));
  Expect(merged.succeeded() && merged.outcome == kMerged);
  Expect(Must(Must(t.Objects(app))->ReadCommit(merged.commit)).message == "Edited\n");
  options.method = txn::MergeMethod::kFastForwardOnly;
  Expect(Must(txn::Merge(t, app, second, topic, options)).outcome == kNotFastForward);
  Use(txn::MergeMethod::kSquash, kUpToDate, kUnrelated);

  const ObjectId rival = CommitFile(t, app, first, "src/main.cc", "three\n");
  const txn::RebaseOptions onto{.committer = kAnn, .upstream = first};
  const txn::MergeResult rebased = Must(txn::Rebase(t, app, second, rival, onto));
  Expect(rebased.outcome == kConflict && rebased.stopped_at == rival);
  Expect(rebased.conflicts.at(0) == "src/main.cc");
}

void RunGitCommands() {
  Change([](Transaction& t) {
    txn::GitOptions options{.stages_changes = true, .checkout = "refs/heads/main"};
    options.input = Source("create refs/heads/topic " + first.ToHex() + "\n");
    options.output = [](absl::string_view) { return absl::OkStatus(); };
    options.output_bytes_max = 1 << 20;
    options.allows_failure = true;
    options.environment = {{"GIT_ALLOW_PROTOCOL", "https"}};
    options.settings = {"core.abbrev=12"};
    options.tracking = txn::ReadTracking::kWholeRepository;
    options.timeout = kWait;
    const txn::GitRun run = Must(txn::RunGit(t, app, {"update-ref", "--stdin"}, options));
    Expect(run.exit_code == 0 && Must(t.ReadRef(app, Ref("refs/heads/topic"))).oid() == first);
    Use(run.errors, run.changes);
  });
  Change([](Transaction& t) {
    const txn::WriteSnapshotOptions options{.tracking = txn::ReadTracking::kCommand,
                                            .with_copied_logs = false};
    txn::WriteSnapshot* snapshot = Must(t.OpenWriteSnapshot({app}, options));
    Must(t.ReadWholeRepository(app));
    auto command = snapshot->Command(app, {"config", "receive.denyDeletes", "true"});
    command.environment.emplace_back("GIT_COMMITTER_NAME", "Ann");
    Expect(Must(snapshot->Run(command)).exit_code == 0);
    const absl::StatusOr<std::vector<txn::CapturedChanges>> captured = t.Capture(snapshot);
    Expect(Must(captured).size() == 1 && txn::ForeignChangesOf(captured.status()).empty());
  });
  Expect(Must(txn::RunGit(*Reader(), app, {"config", "receive.denyDeletes"})).output == "true\n");

  const txn::RepositoryPath path = Path("team/app");
  const std::shared_ptr<const txn::SnapshotDirectory> snapshot = Must(store->ReadSnapshot(path));
  Expect(std::filesystem::exists(snapshot->absolute_path() + "/HEAD"));
  Use(snapshot->GitSettings(), store->lock_descriptor(), Must(store->PinSnapshot(path)));
  const std::shared_ptr<const wal::Lsn> hold = Must(store->KeepFilesOf(path));
  Use(Must(store->KeepFilesById(app)), Must(store->KeepFiles()), Must(store->PinObjectsOf(path)));
}

void ImportPack(const std::string& pack) {
  const txn::RepositoryPath path = Path("team/imported");
  txn::RunOptions options;
  options.begin.transaction_id = store->NewTransactionId();
  const std::shared_ptr<txn::ObjectStaging> staging =
      Must(store->StageObjects(options.begin.transaction_id, path, ObjectFormat::kSha1));
  Must(staging->IndexPack(Source(pack), {}));
  Must(staging->Seal());
  const txn::CommitResult result = store->Run(options, [&](Transaction& t) {
    const RepositoryId id = Must(t.EnsureRepository(path, {}));
    Must(t.AddPack(id, staging));
    return t.UpdateRef(id, {.name = Ref("refs/heads/main"), .value = RefValue::Object(second)});
  });
  Must(result.status);
}

struct Client : protocol::Stream {
  explicit Client(const std::string& request) : input(Source(request)) {}
  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override { return input(buffer); }
  absl::Status Write(absl::string_view bytes) override {
    return output.append(bytes.data(), bytes.size()), absl::OkStatus();
  }
  void BeginResponse() override { output = "200 "; }
  bool Saw(const std::string& text) const { return output.find(text) != std::string::npos; }
  txn::ByteSource input;
  std::string output;
};

absl::Status ProtectTags(protocol::PendingPush& push) {
  for (const protocol::PushedRef& ref : push.refs()) {
    Expect(ref.is_create() && !ref.is_delete());
    Must(Must(push.transaction().Objects(push.repository()))->ReadCommit(ref.new_value));
    if (ref.name.starts_with("refs/tags/")) push.Refuse(ref, "tags are protected");
  }
  return absl::OkStatus();
}

void ServeGit(const std::string& pack) {
  protocol::ServerOptions options;
  options.authorize = [](const protocol::Request& request) {
    return request.actor == "ann" ? absl::OkStatus() : absl::PermissionDeniedError("ask Ann");
  };
  options.push.create_on_push = true;
  options.push.pack_bytes_max = 1 << 20;
  options.push.policy = ProtectTags;
  options.push.before_commit = [](protocol::PendingPush& push) {
    return push.transaction().PutKey(KeySpace::OfStore(), "pushed", push.refs().at(0).name);
  };
  options.fetch.cache_duration = options.fetch.pin_duration = kWait;
  protocol::Server server(store.get(), options);

  protocol::Request push;
  push.service = Must(protocol::ParseService("git-receive-pack"));
  push.path = Must(txn::RepositoryPath::ParseUrl("/team/pushed.git"));
  push.version = protocol::ParseVersion("");
  push.actor = push.origin = "ann";
  push.deadline = kNever;
  push.cancellation = storage::CancellationToken();
  push.context = &server;
  push.hook_variables = {{"SESSION", "1"}};
  auto& settings = push.settings;
  settings.hidden_refs = {"refs/pull"};
  settings.pack_bytes_max = 1 << 20;
  settings.deny_deletes = settings.deny_delete_current = true;
  settings.deny_non_fast_forwards = settings.fsck_objects = true;
  const auto create = [](const std::string& ref) {
    const std::string line = std::string(40, '0') + " " + second.ToHex() + " " + ref;
    return absl::StrFormat("%04x%s", line.size() + 4, line);
  };
  const std::string with_report = std::string("refs/heads/main") + '\0' + "report-status";
  Client get(""), post(create(with_report) + create("refs/tags/v1") + "0000" + pack);
  Expect(server.Advertise(push, get).responded && get.Saw("200 001f# service=git-receive-pack"));
  const protocol::Result result = server.ServeStateless(push, post);
  Expect(result.status.ok() && result.committed() && result.commit->lsn.value() > 0);
  Expect(post.Saw("ok refs/heads/main") && post.Saw("ng refs/tags/v1 tags are protected"));
  Expect(Must(Reader()->GetKey(KeySpace::OfStore(), "pushed")) == "refs/heads/main");

  const auto ssh = Must(protocol::ParseSshCommand("git-upload-pack 'team/pushed.git'", ""));
  Client stranger(""), lister(protocol::EncodeGitRequest(ssh) + "0000");
  Expect(absl::IsPermissionDenied(server.Serve(ssh, stranger).status) && stranger.Saw("ask Ann"));
  protocol::Request fetch = Must(protocol::ReadGitRequest(lister));
  fetch.actor = "ann";
  Expect(server.Serve(fetch, lister).status.ok() && lister.Saw(second.ToHex()));
  Expect(!protocol::SendError(absl::UnavailableError("later"), lister).ok() && lister.Saw("later"));
  Use(protocol::FetchMetrics(server.Metrics()));
  server.Shutdown();
}

void ManageRepositories(const std::string& root) {
  RepositoryId wide;
  Change([&](Transaction& t) {
    const txn::CreateOptions options{.format = ObjectFormat::kSha256,
                                     .head_target = "refs/heads/trunk",
                                     .ref_format = RefFormat::kFiles};
    wide = Must(t.CreateRepository(Path("old/wide"), options));
    Must(t.EnsureGroup("old/empty"));
    Must(txn::SetQuota(t, wide, 1));
  });
  txn::QuotaReservation reservation(store.get());
  const txn::CommitResult refused = store->Run({}, [&](Transaction& t) {
    CommitFile(t, wide, ObjectId(), "README", "More than one byte.\n");
    return reservation.ReserveStaged(t, wide);
  });
  Expect(txn::IsOverQuota(refused.status) && Must(txn::ReadQuota(*Reader(), wide)) == 1);
  Must(txn::ReadQuotaUsage(*store, wide));
  const std::vector<txn::GroupEntry> group = Must(Reader()->ListGroup("old"));
  Expect(group.at(0).name == "empty" && !group[0].repository && group.at(1).repository == wide);
  Change([](Transaction& t) { Must(t.RemoveGroup("old/empty")); });
  Change([&](Transaction& t) { Must(t.SetRefFormat(wide, Must(t.ReadRefFormat(wide)))); });
  Use(RefFormat::kReftable);
  Change([&](Transaction& t) { Must(t.MoveRepository(wide, Path("new/wide"))); });
  Change([&](Transaction& t) { Must(t.DeleteRepository(wide)); });
  Expect(Must(store->ListDeletedRepositories()).at(0).path == "new/wide");
  Change([&](Transaction& t) { Must(t.UndeleteRepository(wide, Path("new/back"))); });
  Expect(Must(store->ListRepositories("new/", "", 9)).at(0).id == wide);

  Must(store->Unadopt(Must(RepositoryId::FromHex(wide.ToHex())), "outside/wide.git"));
  txn::AdoptOptions adopt{
      .dry_run = true, .lock_age_min = kWait, .verify_content = true, .timeout = kWait};
  adopt.progress = ShowProgress;
  adopt.cancellation = storage::CancellationToken();
  adopt.avoids_api_paths = true;
  const txn::AdoptionReport tried = Must(store->AdoptTree("outside", "new", adopt)).at(0);
  Expect(!tried.is_adopted() && tried.refusals.empty());
  wide = Must(store->Adopt("outside/wide.git", Path("new/adopted"), {})).id;
  Expect(std::filesystem::remove(root + "/outside"));
  Change([&](Transaction& t) { Must(t.DeleteRepository(wide)); });
  Must(store->PurgeRepository(wide));
  Expect(Must(store->ListDeletedRepositories()).empty());
}

void ForkAndPool() {
  RepositoryId fork, pool;
  const txn::ForkOptions options{
      .ref_prefixes = {"refs/heads/main"}, .ref_format = RefFormat::kFiles, .network = true};
  const RepositoryId source = Must(Reader()->OpenRepository(Path("team/pushed")));
  Change([&](Transaction& t) { fork = Must(t.ForkRepository(source, Path("bob/app"), options)); });
  Change([&](Transaction& t) { Expect(Must(t.JoinNetwork(fork)) == Must(t.Alternates(fork))[0]); });
  Change([&](Transaction& t) { Expect(Must(t.SharePacks(fork)) == 0); });
  Change([&](Transaction& t) { Must(t.ForkRepository(source, Path("eve/app"), {})); });
  Change([&](Transaction& t) {
    const ObjectId tip = CommitFile(t, fork, second, "NEWS", "From the fork.\n");
    Expect(Must(txn::CopyCommits(t, fork, app, {tip})) == 1);
    Must(t.UpdateRef(app, {.name = Ref("refs/pull/1/head"), .value = RefValue::Object(tip)}));
  });
  Change([&](Transaction& t) { Must(txn::SetReadOnly(t, fork, true)); });
  const auto write = [&](Transaction& t) { return t.PutFile(fork, "note", {.content = "late"}); };
  Expect(absl::IsPermissionDenied(store->Run({}, write).status));
  const RepositoryId member = Must(Reader()->OpenRepository(Path("team/imported")));
  Change([&](Transaction& t) { pool = Must(t.CreatePool(member, Path("team/shared"))); });
  Expect(Must(Reader()->ObjectExists(pool, second)));
}

void Consume() {
  Must(store->CreateConsumer("mail", {.from = {}, .large_files = true, .is_replicated = false}));
  Change([](Transaction& t) {
    t.SetPushOptions({"note"});
    Must(t.PutKey(KeySpace::OfStore(), "mail", "1"));
  });
  Must(store->ClaimConsumer("mail", kWait));
  const txn::NextOptions next{.entries_max = 1, .bytes_max = 1 << 20, .wait = kWait};
  const txn::ConsumedEntry entry = Must(store->NextEntries("mail", next)).at(0);
  const StoreId incarnation = store->incarnation();
  Expect(entry.key_changes.size() == 1 && entry.incarnation == incarnation);
  Use(entry.catalogue_changes, entry.ref_format_changes, entry.ref_changes, entry.file_changes);
  Must(store->AcknowledgeEntries("mail", entry.lsn));
  store->ReleaseConsumer("mail");
  const txn::ConsumerInfo info = store->ListConsumers().at(0);
  Expect(info.name == "mail" && info.acknowledged == entry.lsn && !info.is_dropped);
  Use(info.lag_entries, info.lag_bytes, txn::ConsumerStart{.from = entry.lsn});
  Must(store->InterruptConsumer("mail"));
  Expect(absl::IsCancelled(store->NextEntries("mail", next).status()));
  Must(store->DropConsumer("mail"));
  Must(store->JoinConsumer("mail", "shared"));
}

void KeepHouse() {
  Change([](Transaction& t) {
    const txn::PackMerge merge = Must(t.MergePacks(app, txn::PackMergeOptions{.all = true}));
    Expect(merge.packs_merged > 1 && merge.objects > 0);
    Use(merge.packs_before, merge.loose_objects);
  });
  Change([](Transaction& t) {
    const txn::RepackOptions options{.expire_before = absl::InfiniteFuture(),
                                     .honors_prune_expire = true,
                                     .history_since = absl::InfinitePast(),
                                     .expire_now = {first},
                                     .aggressive = false};
    const txn::Repack repack = Must(t.RepackObjects(app, options));
    Expect(repack.reachable > 0 && repack.removed > 0 && repack.deleted_borrowers.empty());
    Use(repack.packs_before, repack.packs_after, repack.cruft, repack.borrowed, repack.borrowers);
  });
  Change([](Transaction& t) {
    const txn::DerivedIndexes indexes = Must(t.WriteDerivedIndexes(app));
    Expect(indexes.is_changed && indexes.has_commit_graph);
    Use(indexes.has_multi_pack_index, indexes.has_bitmap, indexes.missing_path_filters);
  });

  using enum txn::HousekeepingTask;
  const txn::RepositoryPath path = Path("team/app");
  Must(store->SetHousekeepingPaused(true));
  const txn::HousekeepingOverview overview = store->HousekeepingStatus();
  Expect(overview.is_paused);
  const txn::HousekeepingRun run{.tasks = {kPackRefs, kMergePacks, kRepack, kIndexes},
                                 .all = false,
                                 .grace = kZero,
                                 .deadline = kNever,
                                 .cancellation = {},
                                 .progress = ShowProgress,
                                 .expire_now = {first},
                                 .aggressive = false};
  for (const txn::TaskResult& task : Must(store->RunHousekeeping(path, run))) {
    Must(task.status);
    Use(task.task, task.did_work, task.refs_packed, task.merge, task.repack, task.indexes);
  }
  store->PauseHousekeeping(false);
  const txn::HousekeepingPlan plan = Must(store->PlanHousekeeping(path));
  for (const auto& need : plan.needs) Use(need.task, need.reason);
  const txn::RepositoryHousekeeping status = Must(store->HousekeepingStatus(path));
  for (const auto& task : status.tasks) Use(task.is_needed(), task.is_running, task.last);
  Use(plan.sizes, overview.repositories);
  Must(store->RunHousekeeping());
  Must(store->Materialize());
  Must(store->Checkpoint());
}

void Check() {
  const txn::RepositoryPath path = Path("team/app");
  Must(store->EstablishInventories());
  const txn::InventorySummary inventory = Must(store->Inventory(path));
  Expect(inventory.refs > 0 && inventory.packs > 0 && inventory.pack_bytes > 0);
  Expect(inventory.files > 0 && inventory.file_bytes > 0);
  const txn::VerifyOptions verify{.repository = path,
                                  .accept_files = false,
                                  .cancellation = {},
                                  .progress = ShowProgress,
                                  .accept_objects = false};
  const txn::VerifyReport verified = Must(store->Verify(verify));
  Expect(verified.is_healthy() && verified.findings.empty());
  txn::ScrubRequest scrub{.repository = path, .repair = true, .deadline = kNever};
  scrub.cancellation = storage::CancellationToken();
  scrub.progress = ShowProgress;
  const txn::ScrubReport scrubbed = Must(store->Scrub(scrub));
  Expect(scrubbed.damaged.empty() && scrubbed.metadata.ok() && scrubbed.is_complete);
  const txn::RepositoryScrub last = Must(store->ScrubStatus(path));
  Expect(last.verified_at && last.damage.empty());
  Expect(txn::ScrubOverview(store->ScrubStatus()).damaged.empty());
  Expect(Must(store->CheckFiles(app)).empty() && Must(store->CheckFiles(app, true)).empty());
  const std::vector<txn::FileDamage> damage = Must(store->AcceptDamage(app, txn::Accepted::kRefs));
  Expect(damage.empty());
  Use(txn::Accepted::kRefsAndFiles, txn::Accepted::kEverything);
  const txn::ReconcileOptions look{.dry_run = true, .misses_min = 3, .grace = kWait, .acts_max = 1};
  const txn::ReconcileReport reconciled = Must(store->Reconcile(look));
  Expect(reconciled.found.empty() && reconciled.acted.empty());
  store->SuspectDamage(path);
  store->NoteFetched(path);
  Expect(store->Health().ok() && store->Readiness().ok() && store->CheckNotOutsideCluster().ok());
  const txn::StoreMetrics metrics = store->Metrics();
  Expect(metrics.commits > 0 && Must(store->ReadBarrier()).value() > 0);
  Use(metrics.open_transactions, store->cache());
  Expect(store->backups() && store->imports() && store->expunger() && !store->replica());
}

void CloseAndReopen(const std::string& root) {
  store->StopHousekeeping();
  Must(store->Close());
  Expect(Must(txn::VerifyStore(root)).is_healthy() && Must(txn::VerifyLog(root)).is_healthy());
  store = Must(txn::Store::Open(root, {.background_thread = false}));
  const txn::RecoveryReport report = store->recovery_report();
  Expect(report.was_clean && report.entries_redone == 0 && report.torn_bytes_cut == 0);
  Expect(report.lost_found.empty() && report.damage.empty());
  Must(store->RunBackgroundWork());
  Expect(Must(Reader()->ReadFile(app, "description")).content == "Our application\n");
  Must(store->Close());
  store.reset();
}

// What follows needs a bucket, a file system of its own or a cluster, so it is only linked.
void OpenOtherStores(const std::string& root) {
  storage::EnableS3();
  Must(objects::SetGitProgram(root));
  const std::shared_ptr<storage::Bucket> own;
  txn::BucketCacheOptions bucket{.url = "s3://name/prefix", .endpoint = "", .bucket = own};
  bucket.cache_bytes = bucket.slow_waiters_max = 32;
  bucket.settle_time = bucket.grace = bucket.interval = kWait;
  bucket.claims_at_start = false;
  Must(txn::Store::Open(root, {.bucket = bucket}));
  const txn::Environment environment{.file_system = nullptr, .clock = nullptr, .random = nullptr};
  Must(txn::Store::Open(environment, {}));
}

void RunNode(const std::string& root, const std::string& file, const std::string& text) {
  using cluster::ForwardResult;
  cluster::NodeOptions options = Must(cluster::ParseNodeOptionsFile(file, text));
  for (auto& [name, addresses] : options.nodes) addresses.url = "any text";
  options.etcd_space.quota_bytes = 1 << 30;
  options.on_progress = [](const auto& progress) { std::cerr << progress << "\n"; };
  options.cancellation = storage::CancellationToken();
  options.is_reader = false;
  const auto node = Must(cluster::Node::Open(root, {.create_if_missing = true}, options, [] {}));
  const wal::NodeName owner = node->AwaitOwner(kWait);
  Use(owner.IsNone(), owner.plain() == node->owner().plain(), node->options(), node->link());
  Use(node->is_owner(), node->is_member(), node->is_reader(), node->may_serve_stale_reads());
  node->AwaitOtherOwner(owner, node->FailOverTime());
  Use(node->CheckWritable(), node->Health(), node->CheckReachesOwner(), node->CheckFit());
  node->NoteWriteFailure(node->ReloadCertificates(), 1);
  node->DeclareSetting("name", "value");
  const cluster::ClusterStatus status = Must(node->Status());
  const cluster::Survey survey = node->TakeSurvey();
  const cluster::EtcdUsage usage = node->CurrentEtcdUsage();
  Use(status, survey, usage, node->LastEtcdUsage(), node->certificate_expiry() < kNever);
  Use(node->CollectDamage({}).size(), node->CollectFaults().size());
  Must(node->Transfer(Must(node->AwaitSuccessor(owner))));

  const cluster::ReadPoint point = Must(node->reads()->Locate(kWait));
  Expect(node->reads()->AwaitApplied(point.lsn, kWait));
  Use(node->reads()->Confirm(kWait), Must(node->ReadBarrier(kWait)).value());
  auto* members = node->members();
  Use(members->Add(owner, {}), members->SetDrained(owner, true), members->Remove(owner));
  Use(members->Replace(owner, owner));
  auto* recovery = node->recovery();
  Use(recovery->Restore({}), recovery->AcceptLoss({owner}, "confirmed"), recovery->Compare());
  Use(recovery->Repair(owner, owner), recovery->RepairAcceptingLoss(owner, owner));

  protocol::Server server(node->store());
  protocol::DescriptorStream stream(0, 1);
  const protocol::Request request = Must(protocol::ReadGitRequest(stream));
  const auto serve = [&] { server.Serve(request, stream).status.IgnoreError(); };
  const auto forward = [](const cluster::OwnerAddress& to) {
    return to.url.empty() ? ForwardResult::kUnreachable : ForwardResult::kSent;
  };
  cluster::WriteRouter router(node.get());
  if (request.service == protocol::Service::kReceivePack) Must(router.Write(serve, forward));
  Use(router.Write("key", serve, forward), router.RunOnOwner(serve, forward));
  const cluster::Handover handover = Must(router.HandOver(owner, kWait));
  const auto idle = router.HandOverWhenIdle(owner, [] { return absl::OkStatus(); });
  Use(handover, cluster::WriteRouter::IsFailedTransfer(idle.status()), ForwardResult::kGiveUp);
  Use(router.HandOverToDepart({}), router.is_handing_over());
  Use(router.HandOverToStop(), router.HandOverToStop(kWait), node->Stop());
}

}  // namespace

int main(int argc, char** argv) {  // NOLINT(bugprone-exception-escape)
  storage::TrustLockOrder();
  // The compiler cannot tell that no test passes three arguments, so it has to link these calls.
  if (argc == 4) OpenOtherStores(argv[1]), RunNode(argv[1], argv[2], argv[3]);
  Expect(argc == 2, "usage: program EMPTY_DIRECTORY");
  const std::string root = std::filesystem::absolute(argv[1]) / "store";
  store = Must(txn::Store::Open(root, EveryStoreOption()));
  Must(CreateAndConflict());
  RetryAndAskForOutcomes();
  for (const auto body : {UseObjects, UseRefsFilesAndKeys, MergeAndRebase}) Change(body);
  RunGitCommands();
  const txn::GitOptions tips{.input = Source(second.ToHex() + "\n")};
  const auto pack = Must(txn::RunGit(*Reader(), app, {"pack-objects", "--revs", "--stdout"}, tips));
  ImportPack(pack.output);
  ServeGit(pack.output);
  ManageRepositories(root);
  ForkAndPool();
  Consume();
  KeepHouse();
  Check();
  CloseAndReopen(root);
  std::cout << "the C++ program passes\n";
}
