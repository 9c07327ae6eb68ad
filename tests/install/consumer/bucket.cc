// Succeeds if EnableS3() makes s3:// known. The URL is malformed, so no bucket is opened.
#include <repotxn/storage/bucket.h>
#include <repotxn/storage/s3.h>

int main() {
  namespace storage = repotxn::storage;
  if (!absl::IsUnimplemented(storage::OpenBucket("s3://").status())) return 1;
  storage::EnableS3();
  return absl::IsInvalidArgument(storage::OpenBucket("s3://").status()) ? 0 : 1;
}
