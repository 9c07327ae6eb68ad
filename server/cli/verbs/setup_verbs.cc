// `cluster init` and `cluster check`, which need neither a store nor a server.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/cluster_files.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/child_process.h"
#include "storage/clock.h"
#include "storage/os/host_paths.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::cli {
namespace {

constexpr absl::Duration kClusterCheckTimeout = absl::Minutes(10);

absl::StatusOr<admin::Call> CheckInitArguments(const AdminArguments& arguments) {
  REPOTXN_RETURN_IF_ERROR(ReadClusterPlan(arguments).status());
  return admin::Call();
}

Outcome RunClusterInit(VerbContext& context) {
  const absl::StatusOr<ClusterPlan> plan = ReadClusterPlan(context.arguments());
  if (!plan.ok()) return context.Show(plan.status());
  const auto written = WriteClusterFiles(*plan, storage::Clock::System()->Now());
  if (absl::IsInvalidArgument(written.status())) return context.Show(written.status());
  if (!written.ok()) {
    return Outcome::Refused(
        {written.status().code(),
         absl::StrCat("cannot write to ", plan->directory, ": ", written.status().message())});
  }
  admin::Reply reply;
  reply.body["directory"] = plan->directory;
  for (const PlannedNode& node : plan->nodes) {
    reply.body["nodes"].push_back({{"name", node.name},
                                   {"url", node.url()},
                                   {"written", absl::c_linear_search(*written, node.name)}});
  }
  return context.Show(reply);
}

void WriteInitReport(const admin::Json& body, std::ostream& out) {
  const std::string directory = PrintableValue(body.at("directory"));
  const admin::Json* example = nullptr;
  for (const admin::Json& node : body.at("nodes")) {
    const bool is_written = node.value("written", false);
    if (is_written && example == nullptr) example = &node;
    out << (is_written ? "wrote " : "kept ") << directory << "/" << node.value("name", "")
        << (is_written ? "\n" : " unchanged\n");
  }
  if (example == nullptr) return;
  const std::string name = example->value("name", "");
  const std::string files = absl::StrCat(directory, "/", name, "/");
  out << "\nCopy each directory to its node, and start the node there. For node " << name << ":\n"
      << "  repotxn cluster check " << files << name << ".conf\n"
      << "  repotxnd serve --config " << files << name << ".conf --store DIR\n"
      << "When all nodes run:\n"
      << "  repotxn --server " << example->value("url", "") << " --tls-ca " << files
      << "ca.pem --token-file " << files << "tokens cluster status\n"
      << "Keep " << directory
      << "/_authority secret. It is needed to add a node or renew a certificate.\n";
}

// Only the server links gRPC, whose libraries would slow down the start of every command.
absl::StatusOr<admin::Reply> CheckWithServerProgram(const std::string& file) {
  const std::string self = storage::ResolvedPath("/proc/self/exe");
  const std::optional<std::string> program = storage::FindExecutable(
      "repotxnd", absl::StrCat(self.substr(0, self.rfind('/')), ":", storage::ProcessSearchPath()));
  if (!program) return absl::NotFoundError("cannot find repotxnd beside this program or on PATH");
  storage::ChildOptions options;
  options.argv = {*program, "check-cluster", storage::ExpandHomeUnlessPresent(file)};
  options.environment = storage::ProcessEnvironment();
  REPOTXN_ASSIGN_OR_RETURN(options.working_directory, storage::AbsoluteHostPath("."));
  options.stdout_stream = options.stderr_stream = storage::ChildStream::NewPipe();
  REPOTXN_ASSIGN_OR_RETURN(const auto child, storage::ChildProcess::Start(options));
  REPOTXN_ASSIGN_OR_RETURN(const storage::ChildOutput output,
                           child->Communicate("", {}, kClusterCheckTimeout));
  admin::Reply reply;
  reply.body = admin::Json::parse(output.out, nullptr, /*allow_exceptions=*/false);
  if (reply.body.contains("findings")) return reply;
  return absl::UnavailableError(absl::StrCat(*program, " has not checked the file (",
                                             output.exit.ToString(), "): ", output.err));
}

Outcome RunClusterCheck(VerbContext& context) {
  return context.Show(CheckWithServerProgram(context.arguments().Operand(0)));
}

void WriteCheckReport(const admin::Json& body, std::ostream& out) {
  for (const admin::Json& finding : body.at("findings")) {
    out << absl::StrFormat("%-7s  %s: %s\n", PrintableValue(finding.at("result")),
                           PrintableValue(finding.at("subject")),
                           PrintableValue(finding.at("detail")));
  }
}

}  // namespace

VerbGroup SetupVerbs() {
  const VerbCall::Function no_call = [](const AdminArguments&) -> absl::StatusOr<admin::Call> {
    return admin::Call();
  };
  std::vector<AdminVerb> verbs = {
      {{{"cluster", "init"},
        "write the configuration and certificates of each node, given as "
        "NAME=HOST[:PEER-PORT[:HTTP-PORT]], to DIR",
        {"DIR", "NAME=HOST..."},
        2,
        {"etcd", "etcd-ca", "etcd-certificate", "etcd-key", "etcd-user", "etcd-password-file",
         "etcd-prefix", "store-id", "readers"}},
       CheckInitArguments,
       {.write = WriteInitReport},
       VerbTarget::kLocal,
       RunClusterInit},
      {{{"cluster", "check"},
        "test a node's configuration or cluster file against etcd and the other nodes, on that "
        "node's machine",
        {"FILE"},
        1,
        {}},
       no_call,
       {.write = WriteCheckReport},
       VerbTarget::kLocal,
       RunClusterCheck}};
  return {
      std::move(verbs),
      {{"etcd", "ENDPOINTS", "a comma-separated list of etcd's client addresses; required"},
       {"etcd-ca", "FILE", "the authority of etcd's certificates"},
       {"etcd-certificate", "FILE", "the client certificate that the nodes show to etcd"},
       {"etcd-key", "FILE", "the key of that certificate"},
       {"etcd-user", "NAME", "the nodes' user in etcd"},
       {"etcd-password-file", "FILE", "that user's password"},
       {"etcd-prefix", "PREFIX", "the prefix of the keys in etcd (/repotxn/)"},
       {"readers", "NAMES", "a comma-separated list of the nodes that serve reads and do not vote"},
       {"store-id", "ID", "the id of an existing store that the first node will serve"}}};
}

}  // namespace repotxn::cli
