#include "bench/support/many_refs.h"

#include <filesystem>
#include <fstream>

#include "absl/strings/str_format.h"
#include "bench/support/bench_store.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

const ObjectId& ValueAt(const History& history, int64_t number) {
  return history.commits[static_cast<size_t>(number) % history.commits.size()];
}

}  // namespace

std::string DirectoryOfRef(int64_t number) {
  return absl::StrFormat("refs/heads/d%04d/", number / kRefsADirectory);
}

std::string RefAt(int64_t number) {
  return DirectoryOfRef(number) + absl::StrFormat("b%07d", number);
}

absl::Status MakePacked(const History& history, const std::string& directory, int64_t refs) {
  REPOTXN_RETURN_IF_ERROR(MakeRepository(history, directory));
  std::ofstream out(directory + "/packed-refs");
  out << "# pack-refs with: peeled fully-peeled sorted \n";
  for (int64_t n = 0; n < refs; ++n) {
    out << ValueAt(history, n).ToHex() << ' ' << RefAt(n) << '\n';
  }
  out.flush();
  return out ? absl::OkStatus() : absl::UnknownError("cannot write packed-refs");
}

absl::StatusOr<Adopted> Adopt(const std::string& root, const txn::StoreOptions& options,
                              absl::FunctionRef<absl::Status(const std::string&)> make) {
  txn::StoreOptions opened = options;
  opened.create_if_missing = true;
  Adopted adopted;
  REPOTXN_ASSIGN_OR_RETURN(adopted.store, txn::Store::Open(root, opened));
  fs::create_directories(root + "/incoming");
  REPOTXN_RETURN_IF_ERROR(make(root + "/incoming/r.git"));
  txn::AdoptOptions adopt;
  adopt.verify_content = false;
  REPOTXN_ASSIGN_OR_RETURN(
      const txn::AdoptionReport report,
      adopted.store->Adopt("incoming/r.git", *txn::RepositoryPath::Parse("bench/r"), adopt));
  adopted.id = report.id;
  adopted.directory = DirectoryOf(root, report.id);
  return adopted;
}

}  // namespace repotxn::bench
