// Pools and fork networks in the C interface.
#include <vector>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"

namespace repotxn::capi {
namespace {

absl::Status DeliverIds(const absl::StatusOr<std::vector<RepositoryId>>& ids,
                        repotxn_ids** result) {
  REPOTXN_RETURN_IF_ERROR(ids.status());
  Output out;
  const repotxn_id* const items = out.Array(*ids, [](const RepositoryId& id) { return ToC(id); });
  *result = out.Release(repotxn_ids{items, ids->size()});
  return absl::OkStatus();
}

}  // namespace

extern "C" repotxn_error* repotxn_pool_create(repotxn_tx* tx, repotxn_id member, repotxn_bytes path,
                                              repotxn_id* pool) {
  return Call({{"tx", tx}, {"path", path}, {"pool", pool}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(View(path)));
    return Deliver(tx->transaction.CreatePool(RepositoryOf(member), parsed), pool);
  });
}

extern "C" repotxn_error* repotxn_pool_link(repotxn_tx* tx, repotxn_id member, repotxn_id pool) {
  return Call({{"tx", tx}}, [&] {
    return tx->transaction.LinkAlternate(RepositoryOf(member), RepositoryOf(pool));
  });
}

extern "C" repotxn_error* repotxn_pool_unlink(repotxn_tx* tx, repotxn_id member, repotxn_id pool) {
  return Call({{"tx", tx}}, [&] {
    return tx->transaction.UnlinkAlternate(RepositoryOf(member), RepositoryOf(pool));
  });
}

extern "C" repotxn_error* repotxn_pool_list(repotxn_tx* tx, repotxn_id member,
                                            repotxn_ids** pools) {
  return Call({{"tx", tx}, {"pools", pools}},
              [&] { return DeliverIds(tx->transaction.Alternates(RepositoryOf(member)), pools); });
}

extern "C" repotxn_error* repotxn_pool_members(repotxn_tx* tx, repotxn_id pool,
                                               repotxn_ids** members) {
  return Call({{"tx", tx}, {"members", members}},
              [&] { return DeliverIds(tx->transaction.Members(RepositoryOf(pool)), members); });
}

extern "C" repotxn_error* repotxn_network_of(repotxn_tx* tx, repotxn_id id, repotxn_id* pool) {
  return Call({{"tx", tx}, {"pool", pool}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found, txn::NetworkOf(tx->transaction, RepositoryOf(id)));
    *pool = ToC(found.value_or(RepositoryId()));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_network_join(repotxn_tx* tx, repotxn_id id, repotxn_id* pool) {
  return Call({{"tx", tx}, {"pool", pool}},
              [&] { return Deliver(tx->transaction.JoinNetwork(RepositoryOf(id)), pool); });
}

extern "C" repotxn_error* repotxn_network_is_sharing(repotxn_tx* tx, repotxn_id id,
                                                     bool* is_sharing) {
  return Call({{"tx", tx}, {"is_sharing", is_sharing}}, [&] {
    return Deliver(txn::IsSharing(tx->transaction, RepositoryOf(id)), is_sharing);
  });
}

extern "C" repotxn_error* repotxn_network_set_sharing(repotxn_tx* tx, repotxn_id id,
                                                      bool is_sharing) {
  return Call({{"tx", tx}},
              [&] { return txn::SetSharing(tx->transaction, RepositoryOf(id), is_sharing); });
}

extern "C" repotxn_error* repotxn_network_share_packs(repotxn_tx* tx, repotxn_id id,
                                                      int64_t* packs) {
  return Call({{"tx", tx}, {"packs", packs}},
              [&] { return Deliver(tx->transaction.SharePacks(RepositoryOf(id)), packs); });
}

extern "C" repotxn_error* repotxn_network_convert(repotxn_store* store, repotxn_bytes path,
                                                  repotxn_cancel* cancel, repotxn_id* pool) {
  return Call({{"store", store}, {"path", path}, {"pool", pool}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(View(path)));
    REPOTXN_ASSIGN_OR_RETURN(
        const txn::ConvertedForks converted,
        txn::ConvertForksToNetwork(store->open->store(), parsed, repotxn_cancel::TokenOf(cancel)));
    *pool = ToC(converted.pool);
    return absl::OkStatus();
  });
}

}  // namespace repotxn::capi
