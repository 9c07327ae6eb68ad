// Puts entries into etcd one after another, fenced by a comparison as an owner's are.
// Thread-compatible.
#ifndef REPOTXN_BENCH_ETCD_LOG_H_
#define REPOTXN_BENCH_ETCD_LOG_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "storage/status_macros.h"

namespace repotxn::bench {

class EtcdLog {
 public:
  explicit EtcdLog(std::unique_ptr<cluster::EtcdSequencer> etcd, std::string prefix = "/bench/")
      : etcd_(std::move(etcd)), prefix_(std::move(prefix)) {}

  absl::Status Append(int entries, size_t entry_bytes) {
    const std::string head_key = prefix_ + "head";
    wal::Proposal proposal;
    proposal.expectations = {{head_key, head_}};
    for (int i = 0; i < entries; ++i) {
      proposal.changes.push_back(
          {absl::StrCat(prefix_, "log/", ++newest_), std::string(entry_bytes, 'x'), ""});
    }
    head_ = absl::StrCat(newest_);
    proposal.changes.push_back({head_key, head_, ""});
    proposal.reads = {{head_key, "", 0}};
    REPOTXN_ASSIGN_OR_RETURN(const wal::Decision decision,
                             etcd_->Propose(proposal, absl::Seconds(10)));
    // It may have been sent twice: what counts is whose value is there.
    const bool is_there = !decision.reads[0].empty() && decision.reads[0][0].value == *head_;
    return is_there ? absl::OkStatus() : absl::AbortedError("somebody else wrote");
  }

 private:
  const std::unique_ptr<cluster::EtcdSequencer> etcd_;
  const std::string prefix_;
  std::optional<std::string> head_;
  int64_t newest_ = 0;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_ETCD_LOG_H_
