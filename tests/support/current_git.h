// Makes the library use a Git that reads reftables, for the lifetime of the object.
//
//   const CurrentGit git;
//   if (!git.ok()) GTEST_SKIP() << CurrentGit::kMissing;
#ifndef REPOTXN_TESTS_SUPPORT_CURRENT_GIT_H_
#define REPOTXN_TESTS_SUPPORT_CURRENT_GIT_H_

#include <cstdlib>
#include <string>

#include "objects/git_child.h"

namespace repotxn::testing {

class CurrentGit {
 public:
  static constexpr const char* kMissing = "REPOTXN_CURRENT_GIT does not name Git 2.45 or later";

  CurrentGit() {
    const char* const program = std::getenv("REPOTXN_CURRENT_GIT");
    if (program != nullptr && objects::SetGitProgram(program).ok()) program_ = program;
  }
  ~CurrentGit() {
    if (ok() && !objects::SetGitProgram("git").ok()) std::abort();
  }
  CurrentGit(const CurrentGit&) = delete;
  CurrentGit& operator=(const CurrentGit&) = delete;

  bool ok() const { return !program_.empty(); }
  const std::string& program() const { return program_; }

 private:
  std::string program_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_CURRENT_GIT_H_
