// How many durable single-ref commits a second do 64 committers make in one partition, for half a
// minute on end?
//
// Not a burst: the background writes the repository meanwhile, the clock stops only when all of it
// is there, and how far it was behind and what it kept in memory is told (committers.h). It
// measures blocking and asynchronous commits.
#ifndef REPOTXN_BENCH_STEADY_GROUP_H_
#define REPOTXN_BENCH_STEADY_GROUP_H_

#include <memory>
#include <string>
#include <vector>

#include "bench/support/committers.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {

class SteadyGroup : public Program {
 public:
  // `what`: of the commits, for the table.
  SteadyGroup(Options options, bool is_new_ref_each_time, std::string what)
      : Program(std::move(options)),
        shape_{.committers = 64, .is_new_ref_each_time = is_new_ref_each_time},
        text_("sustained commits of 64 committers, " + what),
        async_text_("sustained asynchronous commits, 64 in flight, " + what) {}

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    store_ = std::make_unique<StoreCommitters>(&history_, Directory("store"), shape_);
    raw_ = std::make_unique<RawCommitters>(Directory("raw"), shape_.committers);
    Register("SteadyCommits", [&](auto& state) { return store_->Measure(Length(30, 1.5), state); });
    Register("RawGroupCommit", [&](auto& state) { return raw_->Measure(Length(8, 0.4), state); });
    StoreCommitters::Shape async = shape_;
    async.is_async = true;
    async_ = std::make_unique<StoreCommitters>(&history_, Directory("async"), async);
    batches_ = std::make_unique<RawBatches>(Directory("batches"), shape_.committers);
    Register("SteadyAsync", [&](auto& state) { return async_->Measure(Length(30, 1.5), state); });
    Register("RawBatches", [&](auto&) { return batches_->Measure(Length(3, 0.4)); });
    return std::vector<Question>{
        {async_text_, "/s", "SteadyAsync", "raw group commit", "RawGroupCommit"},
        {async_text_, "/s", "SteadyAsync", "raw append of 64 records a sync", "RawBatches"},
        {text_, "/s", "SteadyCommits", "raw group commit", "RawGroupCommit"},
        {text_ + ": not yet in the repository at the end", "entries", "SteadyCommits", "", "",
         "lag_entries"},
        {text_ + ": versions in memory at the end", "B", "SteadyCommits", "", "", "overlay_bytes"}};
  }

 private:
  const StoreCommitters::Shape shape_;
  const std::string text_, async_text_;
  History history_;
  std::unique_ptr<StoreCommitters> store_, async_;
  std::unique_ptr<RawCommitters> raw_;
  std::unique_ptr<RawBatches> batches_;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_STEADY_GROUP_H_
