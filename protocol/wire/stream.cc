#include "protocol/stream.h"

#include "absl/strings/str_cat.h"
#include "protocol/wire/pkt_line.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"
#include "storage/os/descriptor.h"
#include "storage/os/timed_write.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::StatusOr<size_t> DescriptorStream::Read(absl::Span<char> buffer) {
  if (input_ < 0) return absl::InvalidArgumentError("cannot read: expected an open descriptor");
  REPOTXN_ASSIGN_OR_RETURN(const bool is_readable, storage::WaitReadable(input_, idle_timeout_));
  if (!is_readable) {
    return absl::DeadlineExceededError(
        absl::StrCat("the client sent nothing for ", absl::FormatDuration(idle_timeout_)));
  }
  return storage::ReadDescriptor(input_, buffer);
}

absl::Status DescriptorStream::Write(absl::string_view bytes) {
  while (!bytes.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size,
                             storage::WriteSomeWithin(output_, bytes, idle_timeout_));
    if (size == 0) {
      return absl::DeadlineExceededError(
          absl::StrCat("the client read nothing for ", absl::FormatDuration(idle_timeout_)));
    }
    bytes.remove_prefix(size);
  }
  return absl::OkStatus();
}

absl::StatusOr<size_t> StringStream::Read(absl::Span<char> buffer) {
  const size_t size = input_.copy(buffer.data(), buffer.size(), offset_);
  offset_ += size;
  return size;
}

absl::Status StringStream::Write(absl::string_view bytes) {
  output_.append(bytes.data(), bytes.size());
  return absl::OkStatus();
}

absl::Status SendError(absl::Status error, Stream& stream) {
  std::string packet;
  AppendPkt(absl::StrCat("ERR ", storage::CleanLine(storage::ClientMessage(error))), &packet);
  error.Update(stream.Write(packet));
  return error;
}

}  // namespace repotxn::protocol
