// What a verb can use while it runs: the store or server, the output and the progress line.
//
//   Outcome RunThing(VerbContext& context) {
//     admin::Call call = {.method = "POST", .path = "things/" + context.arguments().Operand(0)};
//     call.input = ...;
//     return context.Show(context.Send(std::move(call)));
//   }
//
// The store is opened, or the server contacted, only when the verb first needs it.
//
// Single-threaded.
#ifndef REPOTXN_CLI_VERB_CONTEXT_H_
#define REPOTXN_CLI_VERB_CONTEXT_H_

#include <memory>
#include <ostream>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "server/admin/base/call.h"
#include "server/cli/base/backend.h"
#include "server/cli/base/session.h"
#include "server/cli/verbs/command_line.h"
#include "txn/store.h"

namespace repotxn::cli {

class VerbContext {
 public:
  // All arguments must outlive it. `root` is the absolute path of command.store.
  VerbContext(const CommandLine& command, const std::string& root, std::ostream& out,
              std::ostream& err)
      : command_(command), root_(root), out_(out), err_(err) {}

  // Has `json`, `server`, and `progress` and `cancellation` for work that the verb does itself.
  const CommandLine& command() const { return command_; }
  const AdminArguments& arguments() const { return command_.arguments; }
  // The absolute path of --store; meaningless without that option.
  const std::string& root() const { return root_; }
  // Pass text from users or servers through Printable() before writing it.
  std::ostream& out() const { return out_; }
  std::ostream& err() const { return err_; }

  // Sends a call, with the command's progress line and cancellation unless it has its own. A
  // refusal is a reply. An error means that the store or the server could not be used, or comes
  // from the call's `input` or `output`.
  absl::StatusOr<admin::Reply> Send(admin::Call call);
  // The store of --store, which stays open until Close(). kInvalidArgument without that option.
  absl::StatusOr<txn::Store*> OpenStore();

  // Prints a reply as the verb's table row or --json says, and returns the exit code for it: 1 if
  // it has "damaged": true, or "ok" or "identical": false, 4 for a refusal, 5 for an unknown
  // outcome. An error gives 2 if it is kInvalidArgument and 3 otherwise.
  Outcome Show(const absl::StatusOr<admin::Reply>& reply) const;

  // Closes the store if it is open. Returns `outcome`, or the failure to close.
  Outcome Close(Outcome outcome);

 private:
  const CommandLine& command_;
  const std::string& root_;
  std::ostream& out_;
  std::ostream& err_;
  std::unique_ptr<txn::Store> store_;
  std::unique_ptr<Backend> backend_;
};

// Runs command.admin in a context of its own and shows the answer. It reads a list page by page to
// its end, or to --limit, and the file that --content-of names. A status that is not OK is still to
// be printed.
Outcome RunAdminVerb(CommandLine command, const std::string& root, std::ostream& out,
                     std::ostream& err);

// Reads a file of this machine for the body of a call. kInvalidArgument if it cannot be read or is
// too large for one.
absl::StatusOr<std::string> ReadLocalFile(const std::string& path);

// Where a verb keeps scratch data on this machine.
std::string TemporaryDirectory();

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERB_CONTEXT_H_
