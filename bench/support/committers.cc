#include "bench/support/committers.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "bench/support/async_load.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

const ObjectId& CommitAt(const History& history, int64_t number) {
  return history.commits[static_cast<size_t>(number) % history.commits.size()];
}

// What the store did between two looks at its metrics.
void Count(const txn::StoreMetrics& before, const txn::StoreMetrics& after,
           benchmark::State& state) {
  const auto number = [](auto value) { return static_cast<double>(value); };
  const int64_t syncs = std::max<int64_t>(after.log_syncs - before.log_syncs, 1);
  const auto& sections = after.critical_section;
  const int64_t held = std::max<int64_t>(sections.count() - before.critical_section.count(), 1);
  state.counters["commits_a_sync"] = number(after.commits - before.commits) / number(syncs);
  state.counters["section_ns"] =
      absl::ToDoubleNanoseconds(sections.total - before.critical_section.total) / number(held);
  state.counters["lag_entries"] = number(after.committed_lsn - after.materialized_lsn);
  state.counters["overlay_bytes"] = number(after.overlay_bytes);
}

}  // namespace

absl::Status StoreCommitters::Open() {
  last_.resize(static_cast<size_t>(shape_.committers));
  for (Committed& last : last_) last.value = nullptr;
  if (store_ != nullptr) return store_->Open();
  REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(history_, root_, shape_.partitions));
  return absl::OkStatus();
}

LoadResult StoreCommitters::Measure(absl::Duration duration, benchmark::State& state) {
  if (absl::Status opened = Open(); !opened.ok()) return {.status = opened};
  // Who makes new refs would make the same ones twice.
  if (!shape_.is_new_ref_each_time) {
    if (absl::Status warm = Run(absl::Milliseconds(100)).status; !warm.ok()) return {.status = warm};
  }
  const txn::StoreMetrics before = store_->store().Metrics();
  LoadResult result = Run(duration);
  Count(before, store_->store().Metrics(), state);
  AddTo(&result, [&] { return store_->store().Checkpoint(); });
  if (result.status.ok()) result.status = Close(result.done);
  return result;
}

LoadResult StoreCommitters::Run(absl::Duration duration) {
  if (shape_.is_async) {
    return RunAsyncLoad(shape_.committers, duration, [&](int lane, int64_t number, Done done) {
      const auto [id, update] = NextUpdate(lane, number);
      UpdateRefAsync(store(), id, update, std::move(done));
    });
  }
  return threads_.Run(duration, [&](int thread, int64_t number) {
    const auto next = NextUpdate(thread, number);
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& txn) { return txn.UpdateRef(next.first, next.second); });
    return result.status.ok() && result.lsn == wal::Lsn::Zero() ? absl::InternalError("a commit changed nothing") : result.status;
  });
}

std::pair<RepositoryId, refs::RefUpdate> StoreCommitters::NextUpdate(int committer,
                                                                     int64_t number) {
  Committed& last = last_[static_cast<size_t>(committer)];
  const int64_t turn = last.turns++;
  last.repository = (committer + turn * shape_.committers) % shape_.partitions;
  last.name = shape_.is_new_ref_each_time ? absl::StrCat("refs/heads/c", committer, "/", number)
                                          : absl::StrCat("refs/heads/c", committer);
  // Each visit to a repository needs a new value, or the store would have nothing to log.
  last.value = &CommitAt(*history_, turn / (shape_.partitions / std::gcd(shape_.partitions, shape_.committers)));
  return {store_->id(last.repository),
          {.name = refs::RefName::Literal(last.name), .value = refs::RefValue::Object(*last.value)}};
}

absl::Status StoreCommitters::Close(int64_t done) {
  REPOTXN_RETURN_IF_ERROR(store_->Close());
  REPOTXN_RETURN_IF_ERROR(CheckRefs(done));
  if (!shape_.is_new_ref_each_time) return absl::OkStatus();
  store_.reset();
  std::filesystem::remove_all(root_);
  return absl::OkStatus();
}

absl::Status StoreCommitters::CheckRefs(int64_t done) const {
  int64_t found = 0;
  for (int repository = 0; repository < store_->repositories(); ++repository) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string listed,
                             RunGit({"--git-dir=" + store_->Directory(repository), "for-each-ref",
                                     "--format=%(objectname) %(refname);"}));
    found += std::count(listed.begin(), listed.end(), ';');
    for (const Committed& last : last_) {
      if (last.repository != repository || last.value == nullptr) continue;
      const std::string line = absl::StrCat(last.value->ToHex(), " ", last.name, ";");
      if (listed.find(line) == std::string::npos) {
        return absl::DataLossError("a committed ref is missing: " + line);
      }
    }
  }
  if (shape_.is_new_ref_each_time && found != done) {
    return absl::DataLossError(absl::StrCat(done, " refs were made, ", found, " are there"));
  }
  return absl::OkStatus();
}

LoadResult RawCommitters::Measure(absl::Duration duration) {
  if (log_ == nullptr) log_ = RawLog::Create(path_);
  if (log_ == nullptr) return {.status = absl::UnknownError("cannot make the raw log's file")};
  return threads_.Run(duration, [&](int, int64_t) {
    return log_->Append(record_) ? absl::OkStatus() : absl::UnavailableError("raw append failed");
  });
}

LoadResult RawCommitters::Measure(absl::Duration duration, benchmark::State& state) {
  const uint64_t syncs = log_ == nullptr ? 0 : log_->syncs();
  const LoadResult result = Measure(duration);
  if (!result.status.ok()) return result;
  state.counters["commits_a_sync"] =
      static_cast<double>(result.done) / static_cast<double>(log_->syncs() - syncs);
  return result;
}

LoadResult RawBatches::Measure(absl::Duration duration) {
  if (log_ == nullptr) log_ = RawLog::Create(path_);
  if (log_ == nullptr) return {.status = absl::UnknownError("cannot make the raw log's file")};
  const std::string records(static_cast<size_t>(in_flight_) * kRecordBytes, 'x');
  LoadResult result = RunLoad(1, duration, [&](int, int64_t) {
    return log_->Append(records) ? absl::OkStatus() : absl::UnavailableError("raw append failed");
  });
  result.done *= in_flight_;
  return result;
}

LoadResult GitCommitters::Measure(absl::Duration duration) {
  LoadResult result;
  if (!is_made_) {
    result.status = MakeRepository(*history_, directory_);
    if (!result.status.ok()) return result;
    is_made_ = true;
  }
  std::vector<std::unique_ptr<UpdateRefSession>> sessions;
  for (int i = 0; i < committers_; ++i) {
    auto session = UpdateRefSession::Start(directory_);
    if (!session.ok()) return {.status = session.status()};
    sessions.push_back(*std::move(session));
  }
  const int branches = open((directory_ + "/refs/heads").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (branches < 0) return {.status = absl::UnknownError("cannot open the directory of branches")};
  const auto set_ref = [&](int thread, int64_t number) {
    absl::Status set = sessions[static_cast<size_t>(thread)]->Set({absl::StrCat("refs/heads/c", thread)},
                                                                  CommitAt(*history_, number));
    if (set.ok() && synced_ == Synced::kWhatACrashNeeds && fsync(branches) != 0) {
      set = absl::UnavailableError("cannot sync the directory of branches");
    }
    return set;
  };
  result.status = WarmUp(committers_, set_ref);
  if (result.status.ok()) result = RunLoad(committers_, duration, set_ref);
  close(branches);
  return result;
}

}  // namespace repotxn::bench
