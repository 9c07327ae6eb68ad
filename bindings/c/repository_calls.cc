// The catalogue of repositories in the C interface.
#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"
#include "txn/quota.h"

namespace repotxn::capi {
namespace {

repotxn_repository Describe(Output& out, const txn::RepositoryInfo& info) {
  return {ToC(info.id), out.Bytes(info.path),
          info.format == ObjectFormat::kSha256 ? REPOTXN_SHA256 : REPOTXN_SHA1};
}

}  // namespace

extern "C" repotxn_error* repotxn_repository_open(repotxn_tx* tx, repotxn_bytes path,
                                                  repotxn_id* id) {
  return Call({{"tx", tx}, {"path", path}, {"id", id}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(View(path)));
    return Deliver(tx->transaction.OpenRepository(parsed), id);
  });
}

extern "C" repotxn_error* repotxn_repository_create(repotxn_tx* tx, repotxn_bytes path,
                                                    const repotxn_create_options* options,
                                                    repotxn_id* id) {
  return Call({{"tx", tx}, {"path", path}, {"id", id}}, [&] {
    Input in;
    const auto parsed = in.Parsed(txn::RepositoryPath::Parse(View(path)));
    const auto given = in.Sized("options", options);
    txn::CreateOptions create{.format = in.ObjectFormatOf(given.object_format),
                              .ref_format = in.RefFormatOf(given.ref_format)};
    if (given.head.length > 0) create.head_target = in.Text("head", given.head);
    REPOTXN_RETURN_IF_ERROR(in.status());
    if (given.may_exist) return Deliver(tx->transaction.EnsureRepository(parsed, create), id);
    return Deliver(tx->transaction.CreateRepository(parsed, create), id);
  });
}

extern "C" repotxn_error* repotxn_repository_fork(repotxn_tx* tx, repotxn_id source,
                                                  repotxn_bytes path,
                                                  const repotxn_fork_options* options,
                                                  repotxn_id* id) {
  return Call({{"tx", tx}, {"path", path}, {"id", id}}, [&] {
    Input in;
    const auto parsed = in.Parsed(txn::RepositoryPath::Parse(View(path)));
    const auto given = in.Sized("options", options);
    txn::ForkOptions fork;
    in.Expect(!given.plain || !given.network, "options", "either plain or network");
    fork.network = !given.plain;
    if (given.ref_format != 0) fork.ref_format = in.RefFormatOf(given.ref_format);
    if (given.ref_prefixes.count > 0) {
      fork.ref_prefixes = in.Strings("ref prefixes", given.ref_prefixes);
      for (const std::string& prefix : fork.ref_prefixes) {
        in.Expect(prefix.empty() || prefix.starts_with("refs/"), "ref prefix",
                  "one that begins with refs/");
      }
    }
    REPOTXN_RETURN_IF_ERROR(in.status());
    return Deliver(tx->transaction.ForkRepository(RepositoryOf(source), parsed, fork), id);
  });
}

extern "C" repotxn_error* repotxn_repository_describe(repotxn_tx* tx, repotxn_id id,
                                                      repotxn_repository** repository) {
  return Call({{"tx", tx}, {"repository", repository}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto info, tx->transaction.Describe(RepositoryOf(id)));
    Output out;
    *repository = out.Release(Describe(out, info));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_repository_size(repotxn_tx* tx, repotxn_id id,
                                                  repotxn_size* size) {
  return Call({{"tx", tx}, {"size", size}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found, txn::ReadSize(tx->transaction, RepositoryOf(id)));
    *size = {found.own_bytes, found.borrowed_bytes};
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_repository_move(repotxn_tx* tx, repotxn_id id,
                                                  repotxn_bytes path) {
  return Call({{"tx", tx}, {"path", path}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(View(path)));
    return tx->transaction.MoveRepository(RepositoryOf(id), parsed);
  });
}

extern "C" repotxn_error* repotxn_repository_delete(repotxn_tx* tx, repotxn_id id) {
  return Call({{"tx", tx}}, [&] { return tx->transaction.DeleteRepository(RepositoryOf(id)); });
}

extern "C" repotxn_error* repotxn_repository_undelete(repotxn_tx* tx, repotxn_id id,
                                                      repotxn_bytes path) {
  return Call({{"tx", tx}, {"path", path}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(View(path)));
    return tx->transaction.UndeleteRepository(RepositoryOf(id), parsed);
  });
}

extern "C" repotxn_error* repotxn_repository_list(repotxn_store* store, repotxn_bytes prefix,
                                                  repotxn_bytes after, int32_t limit,
                                                  repotxn_repositories** repositories) {
  return Call(
      {{"store", store}, {"prefix", prefix}, {"after", after}, {"repositories", repositories}},
      [&]() -> absl::Status {
        if (limit <= 0) {
          return absl::InvalidArgumentError("invalid limit: expected a positive number");
        }
        REPOTXN_ASSIGN_OR_RETURN(const auto listed, store->open->store().ListRepositories(
                                                        View(prefix), View(after), limit));
        Output out;
        const auto* items =
            out.Array(listed, [&](const auto& info) { return Describe(out, info); });
        *repositories = out.Release(repotxn_repositories{items, listed.size()});
        return absl::OkStatus();
      });
}

}  // namespace repotxn::capi
