// Refs, files and keys in the C interface.
#include <cstdint>
#include <string>
#include <utility>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"

namespace repotxn::capi {
namespace {

txn::KeySpace SpaceOf(const repotxn_id* repository) {
  return repository == nullptr ? txn::KeySpace::OfStore()
                               : txn::KeySpace::OfRepository(RepositoryOf(*repository));
}

}  // namespace

extern "C" repotxn_error* repotxn_ref_read(repotxn_tx* tx, repotxn_id repository,
                                           repotxn_bytes name, repotxn_ref_value** value) {
  return Call({{"tx", tx}, {"name", name}, {"value", value}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto ref, refs::RefName::Parse(View(name)));
    REPOTXN_ASSIGN_OR_RETURN(const auto found,
                             tx->transaction.ReadRef(RepositoryOf(repository), ref));
    Output out;
    *value = out.Release(out.RefValue(found));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_ref_list(repotxn_tx* tx, repotxn_id repository,
                                           repotxn_bytes prefix, repotxn_refs** refs) {
  return repotxn_ref_scan(tx, repository, prefix, {}, INT32_MAX, refs);
}

extern "C" repotxn_error* repotxn_ref_scan(repotxn_tx* tx, repotxn_id repository,
                                           repotxn_bytes prefix, repotxn_bytes after, int32_t limit,
                                           repotxn_refs** refs) {
  return Call(
      {{"tx", tx}, {"prefix", prefix}, {"after", after}, {"refs", refs}}, [&]() -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(
            const auto listed,
            tx->transaction.ScanRefs(RepositoryOf(repository), View(prefix), View(after), limit));
        Output out;
        const auto* items = out.Array(listed, [&](const auto& ref) {
          return repotxn_ref{out.Bytes(ref.first.text()), out.RefValue(ref.second)};
        });
        *refs = out.Release(repotxn_refs{items, listed.size()});
        return absl::OkStatus();
      });
}

extern "C" repotxn_error* repotxn_ref_update(repotxn_tx* tx, repotxn_id repository,
                                             repotxn_bytes name, const repotxn_ref_value* value,
                                             const repotxn_ref_value* expected, bool no_deref) {
  return Call({{"tx", tx}, {"name", name}, {"value", value}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto ref, refs::RefName::Parse(View(name)));
    Input in;
    refs::RefUpdate update{
        .name = std::move(ref), .value = in.RefValue("value", *value), .no_deref = no_deref};
    if (expected != nullptr) update.expected = in.RefValue("old value", *expected);
    REPOTXN_RETURN_IF_ERROR(in.status());
    return tx->transaction.UpdateRef(RepositoryOf(repository), update);
  });
}

extern "C" repotxn_error* repotxn_file_read(repotxn_tx* tx, repotxn_id repository,
                                            repotxn_bytes path, repotxn_file** file) {
  return Call({{"tx", tx}, {"path", path}, {"file", file}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found,
                             tx->transaction.ReadFile(RepositoryOf(repository), View(path)));
    Output out;
    *file = out.Release(repotxn_file{out.Bytes(found.content), found.mode});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_file_put(repotxn_tx* tx, repotxn_id repository,
                                           repotxn_bytes path, repotxn_bytes content,
                                           uint32_t mode) {
  return Call({{"tx", tx}, {"path", path}, {"content", content}}, [&] {
    txn::FileValue file{std::string(View(content))};
    if (mode != 0) file.mode = mode;
    return tx->transaction.PutFile(RepositoryOf(repository), View(path), std::move(file));
  });
}

extern "C" repotxn_error* repotxn_file_remove(repotxn_tx* tx, repotxn_id repository,
                                              repotxn_bytes path) {
  return Call({{"tx", tx}, {"path", path}},
              [&] { return tx->transaction.RemoveFile(RepositoryOf(repository), View(path)); });
}

extern "C" repotxn_error* repotxn_file_list(repotxn_tx* tx, repotxn_id repository,
                                            repotxn_bytes directory, repotxn_strings** names) {
  return Call({{"tx", tx}, {"directory", directory}, {"names", names}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto listed, tx->transaction.ListDirectory(
                                                    RepositoryOf(repository), View(directory)));
    Output out;
    *names = out.Release(out.Strings(listed));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_key_get(repotxn_tx* tx, const repotxn_id* repository,
                                          repotxn_bytes key, repotxn_bytes** value) {
  return Call({{"tx", tx}, {"key", key}, {"value", value}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found,
                             tx->transaction.GetKey(SpaceOf(repository), View(key)));
    Output out;
    if (found) *value = out.Release(out.Bytes(*found));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_key_put(repotxn_tx* tx, const repotxn_id* repository,
                                          repotxn_bytes key, repotxn_bytes value) {
  return Call({{"tx", tx}, {"key", key}, {"value", value}},
              [&] { return tx->transaction.PutKey(SpaceOf(repository), View(key), View(value)); });
}

extern "C" repotxn_error* repotxn_key_delete(repotxn_tx* tx, const repotxn_id* repository,
                                             repotxn_bytes key) {
  return Call({{"tx", tx}, {"key", key}},
              [&] { return tx->transaction.DeleteKey(SpaceOf(repository), View(key)); });
}

extern "C" repotxn_error* repotxn_key_scan(repotxn_tx* tx, const repotxn_id* repository,
                                           repotxn_bytes first, repotxn_bytes end, int32_t limit,
                                           repotxn_rows** rows) {
  return Call({{"tx", tx}, {"first", first}, {"end", end}, {"rows", rows}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto found,
        tx->transaction.ScanKeys(SpaceOf(repository), View(first), View(end), limit));
    Output out;
    const auto* items = out.Array(found, [&](const auto& row) {
      return repotxn_row{out.Bytes(row.first), out.Bytes(row.second)};
    });
    *rows = out.Release(repotxn_rows{items, found.size()});
    return absl::OkStatus();
  });
}

}  // namespace repotxn::capi
