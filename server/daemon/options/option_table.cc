#include "server/daemon/options/option_table.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/daemon/events/webhook.h"
#include "storage/bucket.h"
#include "storage/text/setting_value.h"

namespace repotxn::daemon {
namespace {

constexpr int kThreadCountMax = 10'000;
constexpr int kSocketCountMax = 1'000'000;
constexpr int kHousekeepingWorkersMax = 64;
constexpr int kPushRefsMax = 10'000'000;

absl::Status SetListen(const std::string& value, OptionDraft& draft) {
  absl::string_view address = value;
  draft.listen_scheme.clear();
  for (const absl::string_view scheme : {"http", "https"}) {
    if (!absl::StartsWithIgnoreCase(value, absl::StrCat(scheme, "://"))) continue;
    draft.listen_scheme = std::string(scheme);
    address = absl::StripSuffix(address.substr(scheme.size() + 3), "/");
  }
  draft.has_listen = true;
  if (ParseListenAddress(address, &draft.options.http.host, &draft.options.http.port).ok()) {
    return absl::OkStatus();
  }
  const absl::StatusOr<int64_t> port =
      storage::ParseCount(absl::StripPrefix(address, ":"), 0, 65'535);
  if (!port.ok()) return absl::InvalidArgumentError("expected HOST:PORT or [IPv6]:PORT");
  return absl::InvalidArgumentError(absl::StrCat("expected HOST:PORT; write 127.0.0.1:", *port,
                                                 " for this machine only, or 0.0.0.0:", *port,
                                                 " for every interface"));
}

OptionValue ListenValue(OptionDraft* draft) {
  return {"HOST:PORT", "", [draft](const std::string& text) { return SetListen(text, *draft); }};
}

OptionValue WebhookValue(std::string* url) {
  return {"URL", *url, [url](const std::string& text) {
            *url = text;
            if (const size_t end = text.find("://"); end != std::string::npos) {
              url->replace(0, end, absl::AsciiStrToLower(text.substr(0, end)));
            }
            return ParseWebhookUrl(*url).status();
          }};
}

// The rest of the URL is checked when a bucket is opened.
OptionValue EndpointValue(std::string* url) {
  return {"URL", *url, [url](const std::string& text) {
            if (!absl::StartsWithIgnoreCase(text, "http://") &&
                !absl::StartsWithIgnoreCase(text, "https://")) {
              return absl::InvalidArgumentError("expected an http:// or https:// URL");
            }
            *url = text;
            return absl::OkStatus();
          }};
}

OptionValue BucketValue(std::string* url) {
  return {"URL", *url, [url](const std::string& text) {
            if (!storage::IsBucketUrl(text))
              return absl::InvalidArgumentError("expected s3://NAME/PREFIX or file:///DIRECTORY");
            *url = text;
            return absl::OkStatus();
          }};
}

OptionValue ObjectFormatValue(ObjectFormat* field) {
  return {"FORMAT", std::string(ObjectFormatName(*field)), [field](const std::string& text) {
            const auto format = ParseObjectFormat(absl::AsciiStrToLower(text));
            if (!format.ok()) return absl::InvalidArgumentError("expected sha1 or sha256");
            *field = *format;
            return absl::OkStatus();
          }};
}

}  // namespace

std::vector<ServeOption> ServeOptions(OptionDraft* draft) {
  using enum ZeroValue;
  ServerOptions& o = draft->options;
  txn::StoreOptions& store = o.store_options;
  std::vector<ServeOption> table;
  const auto add_group = [&table](const char* group, std::vector<ServeOption> rows) {
    for (ServeOption& row : rows) {
      row.group = group;
      if (!row.value.range.empty()) absl::StrAppend(&row.help, "; ", row.value.range);
      table.push_back(std::move(row));
    }
  };

  // clang-format off
  add_group("options", {
      {"store", DirectoryValue(&o.store), "root directory of the store; created if missing"},
      {"listen", ListenValue(draft),
       "address to listen on; `[::1]:8470` for IPv6; port 0 picks a free port"},
      {"cluster", FileValue(&o.cluster_file), "run as the cluster node that FILE describes"},
      {"local-reads", SwitchValue(&o.local_reads),
       "in a cluster, answer reads without asking etcd; they may be stale"},
      {"create-on-push", SwitchValue(&o.push.create_on_push),
       "create a repository on the first push to it"},
      {"create-object-format", ObjectFormatValue(&o.push.create_format),
       "`sha1` or `sha256`, for a repository that a push creates; Git 2.28 and later picks its own"},
      {"token-file", FileValue(&o.token_file),
       "access tokens; without it all requests are allowed and HOST must be a loopback address"},
      {"git-program", FileValue(&o.git_program), "the Git program to run instead of `git` on PATH"},
      {"hooks-directory", DirectoryValue(&o.push.hooks_directory),
       "hooks that run for every repository, before its own"},
      {"events-file", FileValue(&o.events_file), "append a line of JSON for every push to FILE"},
      {"webhook", WebhookValue(&o.webhook),
       "POST each push event to an `http://` or `https://` URL, in order, retrying until the "
       "response is 2xx"},
      {"scrub-interval", LongTimeValue(&store.scrub_interval, kOff),
       "how often every repository is verified, or `off`"},
      {"scrub-rate", SizeValue(&store.scrub_bytes_per_second),
       "maximum bytes per second read by scrubbing"},
      {"object-cache", SizeValue(&store.object_cache_bytes), "memory for inflated objects"},
      {"compact-format", SwitchValue(&store.take_compact_format),
       "take format level 7; `--compact-format=off` keeps a downgrade possible"},
  });
  add_group("backups", {
      {"backup-directory", DirectoryOrBucketValue(&o.backup_directory),
       "where `repotxn backup` may write: a path outside the store, or a bucket URL"},
      {"backup-max-age", LongTimeValue(&o.backup_age_max, kOff),
       "the status is unhealthy while the newest backup is older, or `off`"},
      {"archive-log", SwitchValue(&o.archive_log),
       "copy every commit to the backup directory, to restore any LSN or time"},
      {"archive-interval", TimeValue(&store.archive_interval),
       "the longest that a commit stays out of the archive"},
      {"archive-max-lag", SizeValue(&store.archive_lag_bytes_max),
       "log kept while the archive fails; beyond it there is a gap"},
  });
  add_group("buckets", {
      {"bucket", BucketValue(&store.bucket.url),
       "keep packs in `s3://NAME/PREFIX` or `file:///DIRECTORY`, with the disk as their cache"},
      {"bucket-endpoint", EndpointValue(&o.bucket_endpoint),
       "the S3 service of `s3://` URLs, instead of that in the AWS settings"},
      {"cache-size", SizeOrOffValue(&store.bucket.cache_bytes),
       "with `--bucket`, evict uploaded packs above this size; 0 or `off` never evicts"},
      {"bucket-settle", TimeValue(&store.bucket.settle_time, kNumber),
       "age at which a pack is uploaded, unless the cache needs its space earlier"},
      {"bucket-grace", RetentionValue(&store.bucket.grace, kNumber),
       "how long a pack stays in the bucket after it has left the store"},
      {"bucket-claim-at-start", SwitchValue(&store.bucket.claims_at_start),
       "delete inherited objects without `bucket claim`; never boot an image of such a host"},
  });
  add_group("network", {
      {"tls-cert", FileValue(&o.tls_cert),
       "PEM certificate chain; with `--tls-key`, serve HTTPS only"},
      {"tls-key", FileValue(&o.tls_key), "PEM private key of `--tls-cert`; give both or neither"},
      {"tls-ca", FileValue(&o.tls_ca),
       "PEM authorities to trust for webhooks, instead of those of the system"},
      {"access-log", LogDestinationValue(&o.access_log),
       "append a line per request to FILE; `-` is standard error, `off` is no log"},
  });
  add_group("limits", {
      {"max-body-bytes", SizeValue(&o.http.body_bytes_max),
       "maximum request body after decompression, except for imports and restores"},
      {"max-push-refs", CountValue(&o.push_refs_max, 1, kPushRefsMax), "maximum refs in one push"},
      {"request-timeout", TimeValue(&o.http.request_timeout),
       "maximum duration of a request other than a long command"},
      {"idle-timeout", TimeValue(&o.http.idle_timeout),
       "maximum time without traffic on a connection"},
      {"packing-timeout", TimeValue(&o.packing_timeout),
       "how long a client may pause in a push to build its pack, if above `--idle-timeout`"},
      {"hook-timeout", TimeValue(&o.push.hook_timeout), "maximum duration of a hook"},
      {"pin-time", TimeValue(&o.fetch.pin_duration), "how long advertised refs stay fetchable"},
      {"pack-cache", SizeOrOffValue(&o.fetch.cache_bytes_max),
       "disk space for cached fetch responses; 0 or `off` is no cache"},
      {"stop-grace", TimeValue(&o.stop_grace), "time for running requests to finish at shutdown"},
      {"open-connections", CountValue(&o.http.open_connections_max, 1, kSocketCountMax),
       "maximum open connections, idle ones included"},
      {"max-connections", CountValue(&o.http.connections_max, 1, kThreadCountMax),
       "maximum requests handled at once, each by a thread"},
      {"concurrent-pushes", CountValue(&o.pushes_max, 1, kThreadCountMax),
       "maximum concurrent pushes; others wait"},
      {"concurrent-fetches", CountValue(&o.fetches_max, 1, kThreadCountMax),
       "maximum concurrent fetches; others wait"},
      {"queue-length", CountValue(&o.http.queue_length_max, 0, kSocketCountMax),
       "requests that may wait for each limit; others get 503"},
      {"queue-timeout", TimeValue(&o.http.queue_timeout),
       "how long a request waits before it gets 503"},
  });
  add_group("housekeeping and retention", {
      {"housekeeping-interval", LongTimeValue(&store.housekeeping_interval, kNumberOrOff),
       "time between rounds over the repositories, or `off`"},
      {"housekeeping-concurrency",
       CountValue(&store.housekeeping_concurrency, 1, kHousekeepingWorkersMax),
       "repositories that are maintained at once"},
      {"repack-interval", LongTimeValue(&store.repack_interval, kNumber),
       "least time between two repacks of a repository"},
      {"indexes-interval", LongTimeValue(&store.indexes_interval, kNumber),
       "how long a new pack may stay out of the indexes"},
      {"unreachable-grace", RetentionValue(&store.unreachable_grace, kNumber),
       "how long unreachable objects are kept"},
      {"undelete-retention", RetentionValue(&store.undelete_retention, kNumber),
       "how long deleted repositories are kept"},
      {"outcome-retention", RetentionValue(&store.outcome_retention, kRefused),
       "how long outcomes and request ids are kept"},
      {"ref-history-retention", RetentionValue(&store.ref_history_retention, kNumberOrOff),
       "how long changes of refs are kept; `off` records none"},
      {"ref-history-objects", RetentionValue(&store.ref_history_objects_kept, kNumber),
       "how long the objects that such a change names are kept; by default `--unreachable-grace`"},
      {"max-consumer-bytes", SizeValue(&store.consumer_bytes_max),
       "log kept for a consumer before it is dropped"},
  });
  // clang-format on
  return table;
}

}  // namespace repotxn::daemon
