#include "storage/kv/manifest_witness.h"

#include <cstring>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/checksum.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr absl::string_view kWitnessName = "SYNCED";

// In host byte order; on another kind of machine the seal does not match.
struct Witness {
  uint64_t size = 0;
  uint64_t checksum = 0;
  uint64_t seal = 0;

  uint64_t SealFor(absl::string_view manifest_name) const {
    return Xxh3(absl::StrCat(manifest_name, " ", size, " ", checksum));
  }
};

class WitnessedManifest final : public WritableFile {
 public:
  WitnessedManifest(FileSystem* fs, StorePath path, std::unique_ptr<WritableFile> file)
      : fs_(fs), path_(std::move(path)), file_(std::move(file)) {}

  absl::Status Append(absl::string_view data) override {
    absl::Status status = file_->Append(data);
    if (status.ok()) absl::StrAppend(&content_, data);
    return status;
  }
  absl::Status WriteAt(int64_t /*offset*/, absl::string_view /*data*/) override {
    return absl::UnimplementedError("a MANIFEST is append-only");
  }
  absl::Status Truncate(int64_t size) override {
    content_.resize(static_cast<size_t>(size));
    return file_->Truncate(size);
  }
  absl::StatusOr<int64_t> Size() const override { return file_->Size(); }
  absl::Status Close() override { return file_->Close(); }

  absl::Status Sync() override {
    REPOTXN_RETURN_IF_ERROR(file_->Sync());
    Witness witness{content_.size(), Xxh3(content_)};
    witness.seal = witness.SealFor(path_.Name());
    const absl::Status written =
        WriteFile(*fs_, path_.Parent() / kWitnessName,
                  absl::string_view(reinterpret_cast<const char*>(&witness), sizeof(witness)));
    if (!written.ok()) LogWarning(written.message());
    return absl::OkStatus();
  }

 private:
  FileSystem* const fs_;
  const StorePath path_;
  const std::unique_ptr<WritableFile> file_;
  std::string content_;  // RocksDB starts a new MANIFEST after about a MiB.
};

absl::StatusOr<std::string> ReadRequiredFile(FileSystem& fs, const StorePath& path) {
  absl::StatusOr<std::string> content = ReadFile(fs, path);
  if (!absl::IsNotFound(content.status())) return content;
  return absl::DataLossError(absl::StrCat(path.text(), " is missing"));
}

}  // namespace

std::unique_ptr<WritableFile> WitnessManifest(FileSystem* fs, const StorePath& path,
                                              std::unique_ptr<WritableFile> file) {
  return std::make_unique<WitnessedManifest>(fs, path, std::move(file));
}

absl::Status CheckManifest(FileSystem& fs, const StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string current, ReadRequiredFile(fs, directory / "CURRENT"));
  const absl::string_view name = absl::StripSuffix(current, "\n");
  const absl::StatusOr<StorePath> path = directory.Child(name);
  if (!path.ok() || !absl::StartsWith(name, "MANIFEST-") || name.size() == current.size()) {
    return absl::DataLossError(absl::StrCat(directory.text(), "/CURRENT does not name a MANIFEST"));
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, ReadRequiredFile(fs, *path));
  const absl::StatusOr<std::string> stored = ReadFile(fs, directory / kWitnessName);
  if (!absl::IsNotFound(stored.status())) REPOTXN_RETURN_IF_ERROR(stored.status());
  Witness witness;
  if (!stored.ok() || stored->size() != sizeof(witness)) return absl::OkStatus();
  std::memcpy(&witness, stored->data(), sizeof(witness));
  if (witness.seal != witness.SealFor(name) ||
      Xxh3(absl::string_view(content).substr(0, witness.size)) == witness.checksum) {
    return absl::OkStatus();
  }
  return absl::DataLossError(
      absl::StrCat(path->text(), " differs from the ", witness.size, " bytes that were synced"));
}

absl::Status RemoveManifestWitness(FileSystem& fs, const StorePath& directory) {
  return RemoveTree(fs, directory / kWitnessName);
}

}  // namespace repotxn::storage
