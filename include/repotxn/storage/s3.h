// S3 for storage/bucket.h. It is the optional library repotxn::s3, which needs libcurl.
//
// OpenBucket() reads the AWS variables of the process, so no other thread may change the
// environment meanwhile. Credentials from a file are read again for each request.
#ifndef REPOTXN_STORAGE_S3_H_
#define REPOTXN_STORAGE_S3_H_

namespace repotxn::storage {

// Lets OpenBucket() open s3:// URLs for the rest of the process's life. It cannot fail, does no
// I/O, is thread-safe and may be repeated.
void EnableS3();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_H_
