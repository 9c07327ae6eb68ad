// Log consumers in the C interface.
#include <algorithm>
#include <functional>
#include <stop_token>
#include <vector>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"

namespace repotxn::capi {
namespace {

// C has a coarser view of the catalogue, in the order of the ids. A purge is no change there,
// because the repository went when it was deleted.
std::vector<repotxn_repository_change> RepositoryChangesOf(
    Output& out, std::vector<txn::ConsumedCatalogueChange> catalogue) {
  using enum txn::ConsumedCatalogueChange::Kind;
  std::ranges::stable_sort(catalogue, std::less(), &txn::ConsumedCatalogueChange::repository);
  std::vector<repotxn_repository_change> changes;
  for (const txn::ConsumedCatalogueChange& change : catalogue) {
    if (change.kind == kCreated || change.kind == kAdopted) {
      changes.push_back({REPOTXN_CREATED, ToC(change.repository), out.Bytes(change.path)});
    } else if (change.kind == kUndeleted || change.kind == kMoved) {
      changes.push_back({REPOTXN_MOVED, ToC(change.repository), out.Bytes(change.path)});
    } else if (change.kind == kDeleted) {
      changes.push_back({REPOTXN_REMOVED, ToC(change.repository), out.Bytes("")});
    }
  }
  return changes;
}

repotxn_entry EntryOf(Output& out, const txn::ConsumedEntry& entry) {
  const auto repositories = RepositoryChangesOf(out, entry.catalogue_changes);
  const auto ref = [&](const txn::ConsumedRefChange& c) -> repotxn_ref_change {
    return {ToC(c.repository), out.Bytes(c.path), out.Bytes(c.ref), out.RefValue(c.old_value),
            out.RefValue(c.new_value)};
  };
  const auto file = [&](const txn::ConsumedFileChange& c) -> repotxn_file_change {
    return {ToC(c.repository), out.Bytes(c.path),
            c.kind == txn::ConsumedFileChange::Kind::kRemoved};
  };
  const auto key = [&](const txn::ConsumedKeyChange& c) -> repotxn_key_change {
    return {ToC(c.space.repository.value_or(RepositoryId())), out.Bytes(c.key),
            out.Bytes(c.value.value_or("")), !c.value.has_value()};
  };
  return {.lsn = entry.lsn.value(),
          .incarnation = ToC(entry.incarnation),
          .transaction_id = ToC(entry.transaction_id),
          .time_ms = absl::ToUnixMillis(entry.created_at),
          .actor = out.Bytes(entry.actor),
          .origin = out.Bytes(entry.origin),
          .push_options = out.Strings(entry.push_options),
          .repositories = out.Array(repositories, [](repotxn_repository_change c) { return c; }),
          .repository_count = repositories.size(),
          .refs = out.Array(entry.ref_changes, ref),
          .ref_count = entry.ref_changes.size(),
          .files = out.Array(entry.file_changes, file),
          .file_count = entry.file_changes.size(),
          .keys = out.Array(entry.key_changes, key),
          .key_count = entry.key_changes.size()};
}

absl::StatusOr<std::vector<txn::ConsumedEntry>> Next(txn::Store& store, absl::string_view name,
                                                     const txn::NextOptions& options,
                                                     const storage::CancellationToken& token) {
  const std::stop_callback interrupt(token, [&] {
    IgnoreBecause(store.InterruptConsumer(name), "NextEntries() reports the same error");
  });
  while (true) {
    auto entries = store.NextEntries(name, options);
    // An interruption that came too late for an earlier call ends the next one instead.
    if (!absl::IsCancelled(entries.status()) || token.stop_requested()) return entries;
  }
}

}  // namespace

extern "C" repotxn_error* repotxn_consumer_create(repotxn_store* store, repotxn_bytes name,
                                                  const repotxn_consumer_options* options) {
  return Call({{"store", store}, {"name", name}}, [&] {
    Input in;
    const auto given = in.Sized("options", options);
    REPOTXN_RETURN_IF_ERROR(in.status());
    txn::ConsumerStart start{.is_replicated = given.is_replicated};
    if (given.from_lsn != 0) start.from = wal::Lsn(given.from_lsn);
    return store->open->store().CreateConsumer(View(name), start);
  });
}

extern "C" repotxn_error* repotxn_consumer_drop(repotxn_store* store, repotxn_bytes name) {
  return Call({{"store", store}, {"name", name}},
              [&] { return store->open->store().DropConsumer(View(name)); });
}

extern "C" repotxn_error* repotxn_consumer_next(repotxn_store* store, repotxn_bytes name,
                                                const repotxn_next_options* options,
                                                repotxn_entries** entries) {
  return Call({{"store", store}, {"name", name}, {"entries", entries}}, [&]() -> absl::Status {
    Input in;
    const auto given = in.Sized("options", options);
    txn::NextOptions next;
    if (given.entries_max != 0) next.entries_max = given.entries_max;
    next.wait = in.Duration("wait", given.wait_ms, next.wait);
    REPOTXN_RETURN_IF_ERROR(in.status());
    const storage::CancellationToken token = repotxn_cancel::TokenOf(given.cancel);
    REPOTXN_ASSIGN_OR_RETURN(const auto found, Next(store->open->store(), View(name), next, token));
    Output out;
    auto* items = out.Array(found, [&](const auto& one) { return out.Copy(EntryOf(out, one)); });
    *entries = out.Release(repotxn_entries{items, found.size()});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_consumer_acknowledge(repotxn_store* store, repotxn_bytes name,
                                                       uint64_t lsn) {
  return Call({{"store", store}, {"name", name}},
              [&] { return store->open->store().AcknowledgeEntries(View(name), wal::Lsn(lsn)); });
}

extern "C" repotxn_error* repotxn_consumer_claim(repotxn_store* store, repotxn_bytes name,
                                                 int64_t lease_ms) {
  return Call({{"store", store}, {"name", name}}, [&] {
    REPOTXN_RETURN_IF_ERROR(store->open->CheckOpen());
    if (lease_ms != 0) {
      return store->open->store().ClaimConsumer(View(name), absl::Milliseconds(lease_ms));
    }
    store->open->store().ReleaseConsumer(View(name));
    return absl::OkStatus();
  });
}

}  // namespace repotxn::capi
