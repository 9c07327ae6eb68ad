#include "services/intake/streamed_pack.h"

#include <memory>
#include <utility>

#include "objects/child/git_errors.h"
#include "objects/git_stream.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

absl::StatusOr<ByteSource> OpenStreamedPack(objects::GitCommand command, std::string input) {
  command.arguments.insert(command.arguments.begin(),
                           {"pack-objects", "-q", "--delta-base-offset", "--stdout"});
  command.settings.emplace_back("pack.windowMemory=256m");
  command.is_check = true;  // Replace refs must not hide the objects that they replace.
  REPOTXN_ASSIGN_OR_RETURN(
      const std::shared_ptr<objects::GitStream> packer,
      objects::GitStream::Start(command, objects::TextSource(std::move(input)), absl::Hours(24)));
  const ByteSource rest =
      [packer, directory = command.repository](absl::Span<char> out) -> absl::StatusOr<size_t> {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, packer->Read(out));
    if (got > 0) return got;
    REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, packer->Finish());
    if (result.exit_code == 0) return size_t{0};
    const std::string errors =
        objects::SanitisedErrors(result.errors, objects::kErrorLinesMax, directory);
    return objects::LocalGitFailureOr(result, "pack objects",
                                      absl::DataLossError("cannot pack the objects: " + errors));
  };
  // Git writes nothing until its walk has succeeded.
  std::string first(1, '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t got, rest(absl::MakeSpan(first)));
  if (got == 0) return absl::InternalError("git pack-objects wrote no pack");
  return ByteSource([first, rest](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
    if (first.empty()) return rest(out);
    const size_t copied = first.copy(out.data(), out.size());
    first.erase(0, copied);
    return copied;
  });
}

}  // namespace repotxn::txn
