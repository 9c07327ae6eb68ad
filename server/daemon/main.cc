#include <openssl/crypto.h>

#include "server/daemon/server.h"
#include "storage/s3.h"

int main(int argc, char** argv) {
  // Threads of gRPC can outlive main(), so OpenSSL must not free its state at exit.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
#ifdef REPOTXN_S3
  repotxn::storage::EnableS3();
#endif
  return repotxn::daemon::RunDaemon(argc, argv);
}
