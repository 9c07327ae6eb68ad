// Creates the repository team/demo, configures it with Git, forks it and sets a key asynchronously.
// With COMMIT, it also reads a pack from standard input and points the main branch at that commit.
//
// usage: example_basics STORE [COMMIT]
#include <filesystem>
#include <functional>
#include <future>
#include <iostream>

#include "storage/status_macros.h"
#include "txn/capture.h"
#include "txn/store.h"
#include "txn/write_snapshot.h"

namespace {

namespace refs = repotxn::refs;
namespace txn = repotxn::txn;

txn::CommitResult Create(txn::Store& store, const txn::RepositoryPath& path) {
  return store.Run({}, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, transaction.CreateRepository(path, {}));
    return transaction.PutFile(id, "description", {.content = "made by a transaction\n"});
  });
}

txn::CommitResult Configure(txn::Store& store, const txn::RepositoryPath& path) {
  return store.Run({}, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, transaction.OpenRepository(path));
    REPOTXN_ASSIGN_OR_RETURN(auto* snapshot, transaction.OpenWriteSnapshot({id}, {}));
    const auto command = snapshot->Command(id, {"config", "receive.denyDeletes", "true"});
    REPOTXN_ASSIGN_OR_RETURN(const auto git, snapshot->Run(command));
    if (git.exit_code != 0) return absl::FailedPreconditionError("git config failed");
    return transaction.Capture(snapshot).status();
  });
}

txn::CommitResult Fork(txn::Store& store, const txn::RepositoryPath& from,
                       const txn::RepositoryPath& to) {
  return store.Run({}, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto source, transaction.OpenRepository(from));
    REPOTXN_ASSIGN_OR_RETURN(const auto fork, transaction.ForkRepository(source, to, {}));
    return transaction.PutKey(txn::KeySpace::OfRepository(fork), "visibility", "private");
  });
}

absl::Status ImportPack(txn::Store& store, const txn::RepositoryPath& path,
                        const txn::ByteSource& pack, const repotxn::ObjectId& tip) {
  // The staging and the transaction must have the same id.
  txn::RunOptions options;
  options.begin.transaction_id = store.NewTransactionId();
  REPOTXN_ASSIGN_OR_RETURN(const auto staging,
                           store.StageObjects(options.begin.transaction_id, path, tip.format()));
  REPOTXN_RETURN_IF_ERROR(staging->IndexPack(pack, {}));
  REPOTXN_RETURN_IF_ERROR(staging->Seal());
  const auto result = store.Run(options, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, transaction.OpenRepository(path));
    REPOTXN_RETURN_IF_ERROR(transaction.AddPack(id, staging));
    return transaction.UpdateRef(id, {.name = refs::RefName::Literal("refs/heads/main"),
                                      .expected = refs::RefValue::Absent(),
                                      .value = refs::RefValue::Object(tip)});
  });
  return result.status;
}

void SetOwner(txn::Store& store, const std::string& owner,
              std::function<void(const absl::Status&)> reply) {
  const auto transaction = store.Begin({});
  if (!transaction.ok()) return reply(transaction.status());
  const absl::Status staged = (*transaction)->PutKey(txn::KeySpace::OfStore(), "owner", owner);
  if (!staged.ok()) return reply(staged);
  (*transaction)->CommitAsync([reply = std::move(reply)](const txn::CommitResult& result) {
    reply(result.status);  // OK once the change is durable and visible.
  });
}

absl::StatusOr<std::string> CreateOnce(txn::Store& store, const txn::RepositoryPath& path,
                                       const std::string& request_id) {
  const txn::KeySpace keys = txn::KeySpace::OfStore();
  std::string reply;
  txn::RunOptions options;
  options.begin.request_id = request_id;
  const txn::CommitResult result = store.Run(options, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.CreateRepository(path, {}));
    reply = id.ToHex();
    return t.PutKey(keys, "reply/" + request_id, reply);
  });
  REPOTXN_RETURN_IF_ERROR(result.status);
  if (!result.is_repeat) return reply;

  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin(reading));
  REPOTXN_ASSIGN_OR_RETURN(const auto kept, reader->GetKey(keys, "reply/" + request_id));
  if (!kept) return absl::NotFoundError("the request id belongs to another request");
  return *kept;
}

absl::StatusOr<size_t> ReadStandardInput(absl::Span<char> buffer) {
  std::cin.read(buffer.data(), static_cast<std::streamsize>(buffer.size()));
  if (std::cin.bad()) return absl::UnavailableError("cannot read standard input");
  return static_cast<size_t>(std::cin.gcount());
}

absl::Status Run(const std::string& directory, absl::string_view commit) {
  txn::StoreOptions options;
  options.create_if_missing = true;
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(directory, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("team/demo"));
  const txn::CommitResult result = Create(*store, path);
  if (!result.committed()) return result.status;
  std::cout << "committed at LSN " << result.lsn.value() << "\n";

  REPOTXN_RETURN_IF_ERROR(Configure(*store, path).status);
  if (!commit.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto tip, repotxn::ObjectId::FromHex(commit));
    REPOTXN_RETURN_IF_ERROR(ImportPack(*store, path, ReadStandardInput, tip));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto fork, txn::RepositoryPath::Parse("team/fork"));
  REPOTXN_RETURN_IF_ERROR(Fork(*store, path, fork).status);

  REPOTXN_ASSIGN_OR_RETURN(const auto once, txn::RepositoryPath::Parse("team/once"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string first, CreateOnce(*store, once, "request-1"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string again, CreateOnce(*store, once, "request-1"));
  if (again != first) return absl::InternalError("a repeated request got another reply");

  std::promise<absl::Status> reply;
  SetOwner(*store, "team", [&reply](const absl::Status& status) { reply.set_value(status); });
  // Close() waits for the callback.
  REPOTXN_RETURN_IF_ERROR(store->Close());
  return reply.get_future().get();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2 || argc > 3 || *argv[1] == '\0') {
    std::cerr << "usage: example_basics STORE [COMMIT]\n";
    return 2;
  }
  const absl::Status status = Run(std::filesystem::absolute(argv[1]), argc == 3 ? argv[2] : "");
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
