#include "daemon/server.h"
#include "storage/s3.h"

int main(int argc, char** argv) {
#ifdef REPOTXN_S3
  repotxn::storage::EnableS3();
#endif
  return repotxn::daemon::RunDaemon(argc, argv);
}
