#include "server/cli/base/verb_syntax.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace repotxn::cli {

std::string VerbSyntax::name() const { return absl::StrJoin(words, " "); }

std::string VerbSyntax::Synopsis() const {
  std::string text = name();
  for (size_t i = 0; i < operands.size(); ++i) {
    const bool is_optional = i >= operands_min;
    absl::StrAppend(&text, is_optional ? " [" : " ", operands[i], is_optional ? "]" : "");
  }
  return text;
}

bool VerbSyntax::Starts(const std::vector<std::string>& line) const {
  return line.size() >= words.size() && std::equal(words.begin(), words.end(), line.begin());
}

absl::Status VerbSyntax::Check(const std::vector<std::string>& given_operands,
                               const std::map<std::string, std::string>& given_options) const {
  if (given_operands.size() < operands_min) {
    const std::string& missing = operands[given_operands.size()];
    // Of several operands, any one may be the one that was left out.
    const std::string usage =
        operands_min > 1
            ? absl::StrCat(
                  "; usage: ", name(), " ",
                  absl::StrJoin(operands.begin(),
                                operands.begin() + static_cast<std::ptrdiff_t>(operands_min), " "),
                  " (", summary, ")")
            : "";
    return absl::InvalidArgumentError(absl::StrCat(name(), " needs ",
                                                   missing == "PATH"  ? "a repository path"
                                                   : missing == "LSN" ? "an LSN"
                                                                      : missing,
                                                   usage));
  }
  const bool repeats = !operands.empty() && operands.back().ends_with("...");
  if (!repeats && given_operands.size() > operands.size()) {
    return absl::InvalidArgumentError(
        absl::StrCat("unexpected argument ", given_operands[operands.size()], " after ", name()));
  }
  for (const auto& [option, value] : given_options) {
    if (std::find(options.begin(), options.end(), option) == options.end()) {
      return absl::InvalidArgumentError(absl::StrCat("--", option, " is not valid for ", name()));
    }
  }
  return absl::OkStatus();
}

const std::vector<admin::OptionSpec>& GlobalOptions() {
  constexpr const char* kGroup = "global options";
  static const auto* const options = new std::vector<admin::OptionSpec>{
      {"store", "DIR", "work on the store at DIR, which no server may have open", kGroup},
      {"server", "URL", "work through the server at an http:// or https:// URL", kGroup},
      {"token-file", "FILE", "with --server, send the first token in FILE", kGroup},
      {"tls-ca", "FILE", "with --server, trust the PEM authorities in FILE", kGroup},
      {"git-program", "FILE", "with --store, the Git program to run (git on PATH)", kGroup},
      {"bucket-endpoint", "URL", "the S3 service of the s3:// URLs that this command opens",
       kGroup},
      {"json", "", "print the result as one JSON document", kGroup},
      {"help", "", "print help for the command", kGroup},
      {"version", "", "print the version", kGroup},
  };
  return *options;
}

const std::vector<admin::OptionSpec>& CommonVerbOptions() {
  static const auto* const options = new std::vector<admin::OptionSpec>{
      {"accept-files", "", "accept refs and files that were changed outside the store"},
      {"accept-loss", "", "repair the node even if no other has some of its entries"},
      {"accept-objects", "", "also accept missing and changed packs; their objects stay lost"},
      {"after", "NAME", "start the list after NAME"},
      {"all", "", "run all tasks, needed or not"},
      {"aggressive", "", "like --all, and search every object for deltas again"},
      {"confirm", "DIGEST", "accept the loss; without it, only print the loss and its DIGEST"},
      {"content-of", "LOCAL-FILE", "take the content from LOCAL-FILE instead of CONTENT"},
      {"dry-run", "", "report what would be done and change nothing"},
      {"end", "KEY", "end the list before KEY"},
      {"expire", "now|TIME", "a repack removes unreachable objects older than this (14d)"},
      {"first", "KEY", "start the list at KEY"},
      {"from", "SOURCE", "the first LSN to list, or the node to copy from"},
      {"head", "REF", "the branch that HEAD points to"},
      {"issued-at", "TIME", "when the request was first sent"},
      {"limit", "N", "list at most N items"},
      {"mode", "MODE", "permissions in octal, such as 0755"},
      {"network", "", "both borrow from the pool of a fork network, which is the default"},
      {"plain", "",
       "borrow from PATH itself, so that the fork serves by id all that PATH gets later"},
      {"object-format", "sha1|sha256", "the hash function of object ids"},
      {"old", "VALUE", "refuse unless the current value is VALUE"},
      {"partition", "N", "use the keys of partition N, not those of the store"},
      {"peer", "ADDRESS", "refuse unless the node reports this peer address"},
      {"prefix", "PREFIX", "list only names that start with PREFIX"},
      {"ref-format", "files|reftable",
       "how refs are stored; reftable needs Git 2.45. For `create` the default is files, for "
       "`fork` and `import` the source's format"},
      {"repository", "PATH", "use the keys of a repository, not those of the store"},
      {"request", "ID", "look up a request id instead of a transaction; needs --issued-at"},
      {"request-id", "ID", "a command repeated with the same id commits only once"},
      {"task", "NAMES", "run a comma-separated list of pack-refs, merge-packs, repack and indexes"},
      {"tree", "", "adopt all bare repositories under SOURCE, into the group PATH if given"},
      {"url", "URL", "refuse unless the node reports this URL"},
      {"without", "NODES", "a comma-separated list of permanently lost nodes"},
  };
  return *options;
}

}  // namespace repotxn::cli
