// The options of `repotxnd serve`: their names, their help, and how each sets ServerOptions. The
// command line and the configuration file both use this table.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_OPTION_TABLE_H_
#define REPOTXN_DAEMON_OPTION_TABLE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "admin/base/arguments.h"
#include "daemon/options/server_options.h"

namespace repotxn::daemon {

// The options read so far, and what is needed to check them against each other.
struct OptionDraft {
  ServerOptions options;
  bool has_listen = false;
  std::string listen_scheme;  // "http" or "https" if the address was written as a URL.
};

struct ServeOption {
  enum class Kind : uint8_t { kValue, kPath, kLogDestination };

  admin::OptionSpec spec;
  Kind kind = Kind::kValue;
  // Returns kInvalidArgument with what was expected. The caller names the option.
  std::function<absl::Status(const std::string& value, OptionDraft& draft)> set;
};

// Every option but --config, in the order of the help page. Lives until the process exits.
const std::vector<ServeOption>& ServeOptions();

// True for a value of --access-log that does not name a file.
bool IsLogKeyword(const std::string& value);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_OPTION_TABLE_H_
