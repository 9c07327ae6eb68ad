// The verbs of `repotxn` that are calls of the administration (server/admin/routes/admin_api.h): the same on a store
// that is opened for the length of one command (--store) and on a server (--server).
//
// A table: words, operands and options of each verb, the call that it becomes, and which columns of
// the answer people are shown. With --json they get the answer itself.
//
// Pure. Thread-compatible.
#ifndef REPOTXN_CLI_ADMIN_VERBS_H_
#define REPOTXN_CLI_ADMIN_VERBS_H_

#include <cstdint>
#include <map>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "server/cli/base/verb_syntax.h"

namespace repotxn::cli {

// Names a local file whose content stands for the last operand; whoever runs the verb reads it.
inline constexpr absl::string_view kContentOf = "content-of";

// Operands and options of a verb as they were typed, and judged.
struct AdminArguments {
  std::vector<std::string> operands;
  std::map<std::string, std::string> options;  // by name without dashes

  // Empty when absent.
  std::string Operand(size_t index) const;
  std::string Option(const std::string& name) const;
};

// Bytes as a field of a body: what is not UTF-8 travels as hex.
admin::Json BytesField(const std::string& name, const std::string& bytes);

class VerbContext;
struct Outcome;

// Makes the call that a verb sends.
class VerbCall {
 public:
  // A query parameter or a string field of the body. `source` is an operand such as "$1", or an
  // option such as "--limit". It is left out if that was not given.
  struct Parameter {
    const char* name;
    const char* source;
  };
  using Function = absl::StatusOr<admin::Call> (*)(const AdminArguments& arguments);

  // "$1" and "$2" in `path` stand for operands. --request-id becomes the request id.
  VerbCall(const char* method, const char* path, std::vector<Parameter> query = {},
           std::vector<Parameter> body = {})
      : method_(method), path_(path), query_(std::move(query)), body_(std::move(body)) {}
  // For a verb that must check or convert its arguments.
  VerbCall(Function function) : function_(function) {}  // NOLINT(google-explicit-constructor)

  // Also called when the command line is parsed. kInvalidArgument is a usage error.
  absl::StatusOr<admin::Call> operator()(const AdminArguments& arguments) const;

 private:
  Function function_ = nullptr;
  const char* method_ = nullptr;
  const char* path_ = nullptr;
  std::vector<Parameter> query_;
  std::vector<Parameter> body_;
};

// How an answer is printed for people. By default, each field gets a line.
struct VerbOutput {
  // Of an answer that is a list: its field (or a JSON pointer to it; "tasks" where there is none), and the columns of a
  // line. One that is called path is left out where an item has none.
  std::string list = {};
  std::vector<std::string> columns = {};
  // Parameter that asks for the next page; empty when there are no pages.
  std::string page = {};
  // Field of the answer that people are shown, as its bytes and alone; empty for every field.
  std::string shown = {};
  // If set, it prints the answer for people in place of `list`, `columns` and `shown`.
  void (*write)(const admin::Json& body, std::ostream& out) = nullptr;
  // If set, its text is printed for people before the answer.
  std::string (*heading)(const admin::Json& body) = nullptr;
  // Fields that every page repeats, and that the joined answer has too.
  std::vector<std::string> repeated = {};
};

// Which of --store and --server a verb needs.
enum class VerbTarget : uint8_t {
  kStoreOrServer,
  kServer,    // A store has no such route, and refuses the call.
  kOptional,  // It also runs with neither.
  kLocal,     // It takes neither.
};

struct AdminVerb : VerbSyntax {
  VerbCall call;
  VerbOutput output = {};
  VerbTarget target = VerbTarget::kStoreOrServer;
  // If set, it runs the verb in place of sending `call` (server/cli/verbs/verb_context.h).
  Outcome (*run)(VerbContext& context) = nullptr;
  // Filled in from the verb's group (server/cli/verbs/verb_groups.h).
  std::vector<admin::OptionSpec> own_options = {};
};

const std::vector<AdminVerb>& AdminVerbs();
// The verb that `words` begin with; null when there is none.
const AdminVerb* FindAdminVerb(const std::vector<std::string>& words);

// Judges operands and options. kInvalidArgument with a sentence for people.
absl::StatusOr<AdminArguments> ReadAdminArguments(const AdminVerb& verb,
                                                  const std::vector<std::string>& words,
                                                  const std::map<std::string, std::string>& options);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_ADMIN_VERBS_H_
