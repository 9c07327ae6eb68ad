// Certificates of a cluster's own authority, made by the openssl program.
//
// Thread-compatible.
#ifndef REPOTXN_TESTS_CLUSTER_TEST_CERTIFICATES_H_
#define REPOTXN_TESTS_CLUSTER_TEST_CERTIFICATES_H_

#include <string>

#include "cluster/peers/grpc_peer_link.h"
#include "gtest/gtest.h"
#include "tests/refs/run_program.h"
#include "tests/support/temp_directory.h"

namespace repotxn::testing {

class TestAuthority {
 public:
  TestAuthority() { Request("authority", "CA:TRUE", {}); }

  // The certificate of a node, and what it needs beside it: texts.
  cluster::GrpcPeerLink::Certificates Issue(const std::string& node, std::vector<std::string> more = {}) const {
    more.insert(more.end(), {"-CA", Path("authority.pem"), "-CAkey", Path("authority.key"), "-addext", "subjectAltName=DNS:" + node});
    Request(node, "CA:FALSE", more);
    return {BytesOfFile(Path("authority.pem")), BytesOfFile(Path(node + ".pem")), BytesOfFile(Path(node + ".key"))};
  }
  std::string Path(const std::string& file) const { return directory_.path() + "/" + file; }

 private:
  void Request(const std::string& name, const std::string& constraints, const std::vector<std::string>& more) const {
    std::vector<std::string> argv = {"openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt",
                                     "ec_paramgen_curve:prime256v1", "-days", "30", "-subj", "/CN=" + name,
                                     "-addext", "basicConstraints=critical," + constraints,
                                     "-keyout", Path(name + ".key"), "-out", Path(name + ".pem")};
    argv.insert(argv.end(), more.begin(), more.end());
    EXPECT_EQ(RunProgram(argv).exit_code, 0) << name;
  }

  const TempDirectory directory_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_CLUSTER_TEST_CERTIFICATES_H_
