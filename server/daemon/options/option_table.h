// The options of `repotxnd serve`, one row each. The command line, the configuration file, --help
// and docs/reference/options.md all follow from this table. A default is the initializer of the
// field that the row names.
//
// Thread-compatible.
#ifndef REPOTXN_DAEMON_OPTIONS_OPTION_TABLE_H_
#define REPOTXN_DAEMON_OPTIONS_OPTION_TABLE_H_

#include <string>
#include <vector>

#include "server/daemon/options/option_value.h"
#include "server/daemon/options/server_options.h"

namespace repotxn::daemon {

// The options read so far, and what is needed to check them against each other.
struct OptionDraft {
  ServerOptions options;
  bool has_listen = false;
  std::string listen_scheme;  // "http" or "https" if the address was written as a URL.
};

struct ServeOption {
  std::string name;  // The key in a file, and the flag without its dashes.
  OptionValue value;
  std::string help;        // ServeOptions() appends the range of the value.
  std::string group = {};  // The heading in help. Set by ServeOptions().
};

// Returns every option but --config, in the order of the help page. The options write to `draft`,
// which must outlive them.
std::vector<ServeOption> ServeOptions(OptionDraft* draft);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_OPTIONS_OPTION_TABLE_H_
