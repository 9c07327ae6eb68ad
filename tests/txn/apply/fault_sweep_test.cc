// Injects ENOSPC, EIO and EMFILE at each file-system call of a mixed workload, RocksDB's included.
// The oracle is the same workload without a fault. CI tries a sample of the calls; set
// REPOTXN_FAULT_STRIDE=1 to try all.
#include <cerrno>
#include <iostream>

#include "absl/strings/numbers.h"
#include "storage/base/errno_status.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/intact_store.h"
#include "tests/support/sampling.h"
#include "tests/txn/ref_layout.h"
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

class SweptStore {
 public:
  using Step = std::function<absl::Status()>;
  struct Fault {
    size_t step = 0;
    int64_t call = 0;
    int error = 0;
    bool is_lasting = false;  // Until the step and a background round have ended.
  };

  enum class Workload : uint8_t { kMixed, kRefFormats };

  explicit SweptStore(Workload workload) : workload_(workload) {}
  SweptStore(const SweptStore&) = delete;
  SweptStore& operator=(const SweptStore&) = delete;
  ~SweptStore() { world_.Drop(); }

  // Returns the final state, or what went wrong.
  absl::StatusOr<std::string> Run(const std::optional<Fault>& fault) {
    const std::vector<Step> steps = workload_ == Workload::kMixed ? MixedSteps() : RefFormatSteps();
    for (step_ = 0; step_ < steps.size(); ++step_) {
      const int64_t before = fs_->TotalCallCount();
      const absl::Status status =
          fault && fault->step == step_ ? RunWithFault(steps[step_], *fault) : steps[step_]();
      if (!status.ok())
        return absl::InternalError(absl::StrCat("step ", step_, ": ", status.ToString()));
      calls_.push_back(std::max<int64_t>(fs_->TotalCallCount() - before, 0));
    }
    REPOTXN_ASSIGN_OR_RETURN(const std::string live, State());
    REPOTXN_RETURN_IF_ERROR(Crash(CrashSurvival::kNothing));
    REPOTXN_RETURN_IF_ERROR(Open());
    REPOTXN_ASSIGN_OR_RETURN(const std::string recovered, State());
    REPOTXN_RETURN_IF_ERROR(CheckScrubFindsNothing(store()));
    return live + recovered;
  }

  const std::vector<int64_t>& calls() const { return calls_; }
  const std::string& failed_call() const { return failed_call_; }
  bool was_restarted() const { return was_restarted_; }

 private:
  using Body = std::function<absl::Status(txn::Transaction&, const RepositoryId&)>;

  txn::Store& store() { return world_.store(); }

  absl::Status Open() {
    txn::StoreOptions options = World::Options();
    options.segment_bytes = 64 << 10;
    options.reserve_bytes = 4096;
    options.loose_refs_max = 1;
    return world_.OpenOn(fs_.get(), options);
  }

  absl::Status Crash(CrashSurvival survival) {
    world_.CrashAndKeep({survival, 0, 0});
    fs_ = std::make_unique<FaultFileSystem>(&world_.fs());
    return absl::OkStatus();
  }

  absl::Status RunWithFault(const Step& step, const Fault& fault) {
    fs_->AddRule({.occurrence = fault.call,
                  .status = storage::ErrnoStatus(fault.error, "injected"),
                  .is_sticky = fault.is_lasting,
                  .partial_bytes = 5});
    absl::Status status = step();
    if (fault.is_lasting && world_.is_open() && fs_->fault_count() > 0) {
      store().RunBackgroundWork().IgnoreError();
      if (store().Readiness().ok()) return absl::InternalError("ready while every call fails");
    }
    fs_->ClearRules();
    bool has_failed_sync = false;
    for (const auto& [operation, path] : fs_->FailedCalls()) {
      if (failed_call_.empty())
        failed_call_ = absl::StrCat(FileOperationName(operation), " ", path);
      // The log is written with O_DSYNC. A sync by path fails with EMFILE before it has begun.
      has_failed_sync |= operation == FileOperation::kSync ||
                         operation == FileOperation::kSyncAll ||
                         (operation == FileOperation::kSyncDirectory && fault.error != EMFILE) ||
                         (operation == FileOperation::kWriteAt && path.starts_with("log/"));
    }
    if (absl::IsDataLoss(status)) return status;  // An I/O error is not damage.
    if (world_.is_open()) REPOTXN_RETURN_IF_ERROR(Resume(has_failed_sync));
    return status.ok() ? status : step();
  }

  absl::Status Resume(bool has_failed_sync) {
    world_.clock().Advance(absl::Seconds(2));
    store().RunBackgroundWork().IgnoreError();
    if (!store().Health().ok()) {
      if (!has_failed_sync) return store().Health();
      if (store().Readiness().ok()) return absl::InternalError("ready although stopped");
      was_restarted_ = true;
      REPOTXN_RETURN_IF_ERROR(Crash(CrashSurvival::kNothing));
      REPOTXN_RETURN_IF_ERROR(Open());
    }
    REPOTXN_RETURN_IF_ERROR(store().RunBackgroundWork());
    if (store().Metrics().repositories_set_aside > 0) return absl::InternalError("still set aside");
    return store().Readiness();
  }

  // The request id makes the step safe to repeat after an unknown outcome.
  Step In(const std::string& path, const Body& body) {
    return [this, path, body] {
      txn::RunOptions options;
      options.begin.request_id = absl::StrCat("step ", step_);
      return store()
          .Run(options,
               [&](txn::Transaction& txn) {
                 REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id,
                                          txn.EnsureRepository(Path(path), {}));
                 return body(txn, id);
               })
          .status;
    };
  }

  Step Push(const std::string& path, const std::string& tag, size_t bytes) {
    return In(path, [this, path, tag, bytes](txn::Transaction& txn, const RepositoryId& id) {
      std::string content(bytes, '\0');
      SeededRandom(bytes).Fill(content.data(), bytes);
      PackBuilder builder(ObjectFormat::kSha1);
      const ObjectId oid = builder.Add(objects::ObjectType::kBlob, content);
      std::string pack = builder.Pack();
      const auto source = [&pack](absl::Span<char> out) {
        const size_t size = pack.copy(out.data(), out.size());
        pack.erase(0, size);
        return size;
      };
      REPOTXN_ASSIGN_OR_RETURN(auto staging,
                               store().StageObjects(txn.id(), Path(path), ObjectFormat::kSha1));
      REPOTXN_RETURN_IF_ERROR(staging->IndexPack(source, {}));
      REPOTXN_RETURN_IF_ERROR(txn.AddPack(id, staging));
      return txn.UpdateRef(
          id,
          {.name = Ref("refs/tags/" + tag), .expected = {}, .value = refs::RefValue::Object(oid)});
    });
  }

  Step Put(const std::string& path, const std::string& file, size_t bytes) {
    return In(path, [file, bytes](txn::Transaction& txn, const RepositoryId& id) {
      REPOTXN_RETURN_IF_ERROR(txn.PutKey(txn::KeySpace::OfRepository(id), file, "value"));
      return txn.PutFile(id, file, {std::string(bytes, 'x'), 0644});
    });
  }

  absl::Status PurgeDeleted() {
    REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store().ListDeletedRepositories());
    return deleted.empty() ? absl::OkStatus() : store().PurgeRepository(deleted.front().id);
  }

  absl::Status Close() {
    absl::Status status = world_.is_open() ? store().Close() : absl::OkStatus();
    world_.Drop();
    return status;
  }

  std::vector<Step> MixedSteps() {
    const Step open = [this] { return Open(); };
    const Step background = [this] { return store().RunBackgroundWork(); };
    const Step checkpoint = [this] { return store().Checkpoint(); };
    return {
        open,
        Push("a", "small", 100),
        Push("a", "large", 9000),
        Put("a", "hooks/old", 10),
        Put("g/doomed", "description", 10),
        background,
        checkpoint,
        In("a",
           [](auto& txn, auto id) {
             return txn.ForkRepository(id, Path("g/fork"), {.network = false}).status();
           }),
        Push("g/fork", "own", 8000),
        In("a", [](auto& txn, auto id) { return txn.RemoveFile(id, "hooks/old"); }),
        In("a",
           [](auto& txn, auto id) {
             return txn.UpdateRef(
                 id, {.name = Ref("refs/tags/small"), .value = refs::RefValue::Absent()});
           }),
        In("a", [](auto& txn, auto id) { return txn.MergePacks(id, {.all = true}).status(); }),
        Put("a", "info/large", 70'000),
        background,
        In("g/doomed", [](auto& txn, auto id) { return txn.DeleteRepository(id); }),
        [this] { return Crash(CrashSurvival::kEverything); },
        open,
        // These fill a segment.
        Put("a", "info/1", 15'000),
        Put("a", "info/2", 15'000),
        Put("a", "info/3", 15'000),
        Put("a", "info/4", 15'000),
        Put("a", "info/5", 15'000),
        checkpoint,
        In("g/fork", [](auto& txn, auto id) { return txn.MoveRepository(id, Path("h/fork")); }),
        [this] { return PurgeDeleted(); },
        [this] {
          return store().ListConsumers().empty() ? store().CreateConsumer("c", {})
                                                 : absl::OkStatus();
        },
        [this] { return Close(); },
        open,
        Push("a", "last", 200),
        background,
    };
  }

  Step Migrate(const std::string& path, RefFormat format) {
    return In(path, [format](auto& txn, auto id) { return txn.SetRefFormat(id, format); });
  }

  Step SetRef(const std::string& path, const std::string& name, const refs::RefValue& value) {
    return In(path, [name, value](txn::Transaction& txn, const RepositoryId& id) {
      return txn.UpdateRef(id, {.name = Ref(name), .value = value, .no_deref = true});
    });
  }

  std::vector<Step> RefFormatSteps() {
    const Step open = [this] { return Open(); };
    const Step background = [this] { return store().RunBackgroundWork(); };
    const Step checkpoint = [this] { return store().Checkpoint(); };
    return {
        open,
        Push("a", "one", 100),
        Push("a", "two", 110),
        Put("a", "reftable/old", 10),
        background,
        Push("a", "loose", 120),
        SetRef("a", "HEAD", refs::RefValue::Symbolic(Branch("other"))),
        checkpoint,
        In("a", [](auto& txn, auto id) { return txn.RemoveFile(id, "reftable/old"); }),
        In("a", [](auto& txn, auto id) { return txn.RemoveDirectory(id, "reftable"); }),
        Migrate("a", RefFormat::kReftable),
        SetRef("a", "refs/tags/one", refs::RefValue::Absent()),
        checkpoint,
        In("a",
           [](auto& txn, auto id) {
             return txn.ForkRepository(id, Path("f"), {.network = false}).status();
           }),
        Push("a", "three", 130),
        background,
        SetRef("a", "refs/tags/two", refs::RefValue::Absent()),
        SetRef("f", "refs/tags/loose", refs::RefValue::Absent()),
        checkpoint,
        Migrate("a", RefFormat::kFiles),
        Put("a", "reftable/new", 10),
        background,
        Migrate("f", RefFormat::kFiles),
        Migrate("f", RefFormat::kReftable),
        [this] { return Crash(CrashSurvival::kEverything); },
        open,
        background,
        Push("f", "last", 200),
        [this] { return Close(); },
        open,
    };
  }

  static absl::Status AppendFiles(txn::Transaction& txn, const RepositoryId& id,
                                  const std::string& directory, std::string* text) {
    REPOTXN_ASSIGN_OR_RETURN(const auto names, txn.ListDirectory(id, directory));
    for (const std::string& name : names) {
      const std::string path = absl::StrCat(directory, directory.empty() ? "" : "/", name);
      const auto file = txn.ReadFile(id, path);
      absl::StrAppend(text, path, " ", file.ok() ? file->content.size() : 0, "\n");
      if (!file.ok()) REPOTXN_RETURN_IF_ERROR(AppendFiles(txn, id, path, text));
    }
    return absl::OkStatus();
  }

  // Without ids, which depend on the number of attempts.
  absl::StatusOr<std::string> State() {
    if (workload_ == Workload::kRefFormats) {
      const std::string fault = StoreLayoutFault(world_);
      if (!fault.empty()) return absl::DataLossError(fault);
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store().ListDeletedRepositories());
    REPOTXN_ASSIGN_OR_RETURN(const auto displaced, world_.fs().List(txn::layout::LostFound()));
    std::string text = absl::StrCat(deleted.size(), " deleted, ", displaced.size(), " displaced, ",
                                    store().ListConsumers().size(), " consumers\n");
    REPOTXN_RETURN_IF_ERROR(CheckInventoriesAgree(store()));
    REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store().ListRepositories("", "", 100));
    for (const txn::RepositoryInfo& info : repositories) {
      const auto txn = world_.Begin();
      REPOTXN_ASSIGN_OR_RETURN(const auto keys,
                               txn->ScanKeys(txn::KeySpace::OfRepository(info.id), "", "", 100));
      absl::StrAppend(&text, info.path, ": ", keys.size(), " keys\n", world_.Refs(info.id));
      REPOTXN_ASSIGN_OR_RETURN(const auto tags, txn->ListRefs(info.id, ""));
      for (const auto& [name, value] : tags) {
        REPOTXN_ASSIGN_OR_RETURN(const bool exists, txn->ObjectExists(info.id, value.oid()));
        if (!exists) return absl::DataLossError("no object for " + name.text());
      }
      REPOTXN_RETURN_IF_ERROR(AppendFiles(*txn, info.id, "", &text));
    }
    return text;
  }

  const Workload workload_;
  World world_;
  std::unique_ptr<FaultFileSystem> fs_ = std::make_unique<FaultFileSystem>(&world_.fs());
  size_t step_ = 0;
  std::vector<int64_t> calls_;
  std::string failed_call_;
  bool was_restarted_ = false;
};

void SweepFaults(SweptStore::Workload workload, int error, int64_t stride) {
  stride *= SweepStride();
  if (const char* const text = std::getenv("REPOTXN_FAULT_STRIDE")) {
    ASSERT_TRUE(absl::SimpleAtoi(text, &stride) && stride > 0);
  }
  SweptStore reference(workload);
  ASSERT_OK_AND_ASSIGN(const std::string expected, reference.Run(std::nullopt));
  ASSERT_THAT(expected, ::testing::HasSubstr("refs/tags/last"));
  int64_t number = error;
  int runs = 0;
  int restarts = 0;
  for (size_t step = 0; step < reference.calls().size(); ++step) {
    for (int64_t call = 1; call <= reference.calls()[step]; ++call) {
      for (const bool is_lasting : {false, true}) {
        if (++number % stride != 0) continue;
        SweptStore store(workload);
        const absl::StatusOr<std::string> state = store.Run({{step, call, error, is_lasting}});
        EXPECT_TRUE(state.ok() && *state == expected)
            << "fault in step " << step << ", call " << call << (is_lasting ? ", lasting: " : ": ")
            << store.failed_call() << ": " << (state.ok() ? *state : state.status().ToString());
        ++runs;
        restarts += store.was_restarted() ? 1 : 0;
      }
    }
  }
  std::cout << runs << " faults, " << restarts << " restarts after a failed sync\n";
}

class FaultSweepTest : public ::testing::TestWithParam<int> {};

TEST_P(FaultSweepTest, LosesNothingAndResumes) {
  SweepFaults(SweptStore::Workload::kMixed, GetParam(), 199);
}

TEST_P(FaultSweepTest, LosesNothingAcrossMigrations) {
  const CurrentGit git;
  if (!git.ok()) GTEST_SKIP() << CurrentGit::kMissing;
  SweepFaults(SweptStore::Workload::kRefFormats, GetParam(), 397);
}

INSTANTIATE_TEST_SUITE_P(Errors, FaultSweepTest, ::testing::Values(ENOSPC, EIO, EMFILE));

}  // namespace

}  // namespace repotxn::testing
