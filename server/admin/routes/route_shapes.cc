#include "server/admin/routes/route_shapes.h"

namespace repotxn::admin {
namespace {

using ShapeTable = std::map<std::string, RouteShape>;

// The reply of a write, with `more` fields.
std::string Written(const std::string& more = "") {
  return "outcome! transaction_id lsn:int position " + more;
}

ShapeTable RepositoryShapes() {
  const std::string row = "path id format version:int partition ref_format:string? ";
  const std::string made = Written(row + "warning");
  const std::string group = "group! entries!:[{name! kind! id}]";
  const std::string quota = Written("quota_bytes:int?");
  return {
      {"GET repositories", {"listRepositories", "repositories!:[{" + row + "}] next"}},
      {"POST repositories", {"createRepository", made, "path! format ref_format head ensure:bool"}},
      {"GET repositories/*",
       {"getRepository",
        row + "head!:bytes read_only!:bool alternates!:[{id! path!}] network "
              "sharing:bool members!:[{id! path!}] bytes:int borrowed_bytes:int packs:int"}},
      {"DELETE repositories/*", {"deleteRepository", Written("id")}},
      {"GET deleted", {"listDeletedRepositories", "repositories!:[{" + row + "}]"}},
      {"POST purge", {"purgeRepository", Written("id path"), "repository!"}},
      {"POST undelete", {"undeleteRepository", Written(row), "id! path!"}},
      {"POST repositories/-/move", {"moveRepository", Written(row), "to!"}},
      {"GET repositories/-/read-only", {"getReadOnly", "read_only!:bool"}},
      {"PUT repositories/-/read-only",
       {"setReadOnly", Written("read_only:bool"), "read_only!:bool"}},
      {"GET repositories/-/quota",
       {"getQuota", "quota_bytes!:int? used_bytes!:int reserved_bytes!:int"}},
      {"PUT repositories/-/quota", {"setQuota", quota, "quota_bytes!:int"}},
      {"DELETE repositories/-/quota", {"deleteQuota", quota}},
      {"POST repositories/-/migrate",
       {"migrateRefs", Written("path ref_format changed:bool warning"), "ref_format!"}},
      {"POST repositories/-/fork",
       {"forkRepository", made, "path! ref_prefixes:[string] ref_format network:bool"}},
      {"POST repositories/-/network", {"convertToNetwork", "network repositories:int joined:int"}},
      {"GET repositories/-/sharing", {"getSharing", "sharing!:bool"}},
      {"PUT repositories/-/sharing", {"setSharing", Written("sharing:bool"), "sharing!:bool"}},
      {"POST repositories/-/pool", {"createPool", Written(row), "path!"}},
      {"POST repositories/-/alternates", {"linkPool", Written(), "pool!"}},
      {"DELETE repositories/-/alternates", {"unlinkPool", Written()}},
      {"POST repositories/-/import",
       {"importRepository",
        "path verdict id lsn:int format ref_format refs:int objects:int lenders:[string] "
        "refusals:[{}] notes:[{}] left_out:[{}] changed:{} wanted:[string] known:[string]"}},
      {"GET repositories/-/export", {"exportRepository", ""}},
      {"GET groups", {"listTopGroup", group}},
      {"GET groups/*", {"listGroup", group}},
      {"DELETE groups/*", {"removeGroup", Written()}},
  };
}

ShapeTable RefAndKeyShapes() {
  const std::string ref = "name!:bytes value!:bytes peeled";
  const std::string update = "value! expected no_deref:bool";
  const std::string change = "name!:bytes old!:bytes new!:bytes";
  const std::string keys = "key:bytes value:bytes keys:[{key!:bytes value!:bytes}] next:bytes";
  return {
      {"GET repositories/-/head", {"getHead", ref}},
      {"PUT repositories/-/head", {"setHead", Written(), "value! expected"}},
      {"GET repositories/-/refs", {"listRefs", "refs!:[{" + ref + "}] next:bytes"}},
      {"POST repositories/-/refs",
       {"updateRefs", Written(), "updates!:[{name:bytes " + update + "}]"}},
      {"GET repositories/-/refs/*", {"getRef", ref}},
      {"PUT repositories/-/refs/*", {"setRef", Written(), update}},
      {"DELETE repositories/-/refs/*", {"deleteRef", Written()}},
      {"GET repositories/-/ref-log",
       {"listRefChanges", "changes!:[{lsn!:int time! actor:bytes origin:bytes " + change +
                              "}] next complete_since:{lsn:int time reason}"}},
      {"POST repositories/-/restore-refs",
       {"restoreRefs",
        "outcome transaction_id lsn:int position dry_run:bool warnings:[string] skipped:[string] "
        "changes:[{" +
            change + "}]",
        "at before ref:bytes dry_run:bool"}},
      {"GET repositories/-/files", {"listFiles", "directory!:bytes entries!:[{name!:bytes}]"}},
      {"GET repositories/-/files/*", {"getFile", "path!:bytes mode! content!:bytes"}},
      {"PUT repositories/-/files/*", {"putFile", Written(), "content:bytes mode"}},
      {"DELETE repositories/-/files/*", {"deleteFile", Written()}},
      {"GET keys", {"getStoreKeys", keys}},
      {"PUT keys", {"putStoreKey", Written(), "value:bytes"}},
      {"DELETE keys", {"deleteStoreKey", Written()}},
      {"GET partitions/-/keys", {"getPartitionKeys", keys}},
      {"PUT partitions/-/keys", {"putPartitionKey", Written(), "value:bytes"}},
      {"DELETE partitions/-/keys", {"deletePartitionKey", Written()}},
      {"GET repositories/-/keys", {"getRepositoryKeys", keys}},
      {"PUT repositories/-/keys", {"putRepositoryKey", Written(), "value:bytes"}},
      {"DELETE repositories/-/keys", {"deleteRepositoryKey", Written()}},
  };
}

ShapeTable ContentShapes() {
  const std::string person = "{name:bytes email:bytes time}";
  const std::string write = " expected message:bytes committer:" + person;
  const std::string commits = "commits!:[{id! tree! parents!:[string] author!:" + person +
                              " committer!:" + person + " message!:bytes truncated:bool}] next";
  const std::string moved = Written("commit old messages:bytes");
  return {
      {"GET repositories/-/raw", {"getRawFile", ""}},
      {"GET repositories/-/archive", {"getArchive", ""}},
      {"GET repositories/-/tree",
       {"listTree", "commit! id! entries!:[{name!:bytes type! mode! id! size:int}] next"}},
      {"GET repositories/-/log", {"listCommits", commits}},
      {"GET repositories/-/compare",
       {"compareCommits", "from! to! merge_base!:string? ahead!:int behind!:int " + commits}},
      {"GET repositories/-/diff",
       {"getDiff",
        "from!:string? to! patch:bytes files!:[{status! path!:bytes old_path:bytes mode id "
        "old_mode old_id additions:int deletions:int binary:bool}]"}},
      {"POST repositories/-/commits",
       {"createCommit", moved,
        "branch:bytes start changes!:[{path:bytes content:bytes content_base64 mode delete:bool "
        "from:bytes submodule}] author!:" +
            person + write}},
      {"POST repositories/-/merge",
       {"merge",
        "outcome transaction_id lsn:int position commit old messages:bytes dry_run:bool "
        "warnings:[string]",
        "from:bytes into:bytes source method parent:int dry_run:bool author:" + person + write}},
      {"POST batch",
       {"runBatch",
        Written("messages:bytes results:[{operation!:int commit old id quota_bytes:int? "
                "read_only:bool sharing:bool}]"),
        "operations!:[{method! path:bytes query:{} body:{}}] "
        "preconditions:[{repository ref:bytes key:bytes expected:bytes absent:bool}]"}},
  };
}

ShapeTable UpkeepShapes() {
  const std::string run = "tasks:[string] all:bool aggressive:bool grace_seconds:int";
  const std::string scrub =
      "path verified_at:string? pass_completed_at:string? repositories_checked:int "
      "repositories_damaged:int files_repaired:int damaged!:bool damage!:[{}] summary!";
  const std::string outcome = "outcome! transaction_id lsn:int";
  return {
      {"GET repositories/-/housekeeping",
       {"getHousekeeping", "path! plan:[{}] sizes:{} status:{}"}},
      {"POST repositories/-/housekeeping", {"runHousekeeping", "path! tasks!:[{}]", run}},
      {"GET housekeeping", {"listHousekeeping", "paused!:bool tasks!:[{}]"}},
      {"POST housekeeping",
       {"controlHousekeeping", "paused:bool tasks:[{}]", "paused:bool run:bool " + run}},
      {"POST repositories/-/expunge",
       {"expungeObjects",
        "ok!:bool dry_run:bool removals:[{}] holders:[{}] backups:[any] "
        "backups_searched:bool warnings:[string]",
        "objects!:[string] dry_run:bool wait_seconds:int backup_directory"}},
      {"POST verify", {"verify", "ok!:bool findings!:[{}] notes:[{}] looked_at:{} node"}},
      {"GET scrub", {"getScrub", scrub}},
      {"POST scrub", {"runScrub", scrub}},
      {"GET consumers", {"listConsumers", "consumers!:[{}] node"}},
      {"DELETE consumers/*", {"dropConsumer", ""}},
      {"GET status",
       {"getStatus",
        "healthy!:bool reasons!:[{severity! code! message!}] time incarnation committed_lsn:int "
        "materialized_lsn:int applied_lsn:int oldest_snapshot_lsn:int commits:int conflicts:int "
        "open_transactions:int disk:{} backup:{} scrub:{} bucket:{}? cluster:{}? "
        "crash_recovery:{}? "
        "holds:[{holder! keeps! repository:string? since_lsn:int? replaced_packs!:int}]"}},
      {"GET activity", {"getActivity", "from_owner!:bool samples!:[{}]"}},
      {"GET conflicts", {"listConflicts", "from_owner!:bool conflicts!:[{}] contended_keys!:[{}]"}},
      {"GET transactions", {"listTransactions", "from_owner!:bool total!:int transactions!:[{}]"}},
      {"POST transactions/-/abort", {"abortTransaction", "id! aborted!:bool"}},
      {"GET transactions/*", {"getTransactionOutcome", outcome}},
      {"GET requests", {"getRequestOutcome", outcome}},
      {"GET openapi.json", {"getOpenApi", ""}},
  };
}

ShapeTable BucketShapes() {
  const std::string attachment = "state! url! prefix! ";
  return {
      {"GET bucket",
       {"getBucket",
        attachment +
            "problems!:[string] is_reachable!:bool is_measured!:bool cache_bytes_max!:int "
            "cached_bytes!:int cached_repositories!:int backlog_bytes!:int waiting!:int hits!:int "
            "misses!:int uploaded_bytes!:int downloaded_bytes!:int evicted_bytes!:int "
            "deleted_bytes!:int bucket_calls!:int bucket_errors!:int is_claimed:bool "
            "unclaimed_bytes:int path is_cached:bool node"}},
      {"POST bucket/upload", {"uploadPacks", "uploaded_bytes!:int"}},
      {"POST bucket/evict", {"evictRepository", "path! evicted_bytes!:int node", "repository!"}},
      {"POST bucket/attach", {"attachBucket", attachment}},
      {"POST bucket/claim", {"claimBucket", attachment + "claimed!:bool digest!", "confirm"}},
      {"POST bucket/detach", {"detachBucket", attachment}},
  };
}

ShapeTable BackupAndClusterShapes() {
  const std::string listing = "backups:[{}] ranges:[{}] gaps:[any] problems:[any] histories:[any] ";
  const std::string restored = "outcome path id lsn:int position refs:int objects:int notes:[any] ";
  return {
      {"GET backups", {"listBackups", listing + "repositories:[{}]"}},
      {"POST backups",
       {"createBackup",
        "id! incarnation lsn:int position time files:int bytes:int bytes_written:int directory "
        "warnings:[string]",
        "directory full:bool supersede:bool"}},
      {"POST backups/verify",
       {"verifyBackups", listing + "ok!:bool files:int bytes:int findings:[any] restored:{}",
        "directory restore:bool scratch"}},
      {"POST backups/prune",
       {"pruneBackups",
        "removed:[{}] kept:[{}] files_removed:int bytes_freed:int dry_run:bool warnings:[string]",
        "directory keep:int keep_seconds:int dry_run:bool"}},
      {"POST backups/restore",
       {"restoreBackup", restored + "source:{} incarnation ok:bool dry_run:bool",
        "directory at:any backup history dry_run:bool repository to target allow_damaged:bool"}},
      {"POST backups/receive", {"receiveRestoredRepository", restored}},
      {"GET cluster", {"listNodes", ""}},
      {"GET cluster/status", {"getClusterStatus", ""}},
      {"POST cluster/transfer", {"transferOwnership", "", "to!"}},
      {"POST cluster/add", {"addNode", "", "node! peer url"}},
      {"POST cluster/remove", {"removeNode", "", "node!"}},
      {"POST cluster/replace", {"replaceNode", "", "node! by"}},
      {"POST cluster/drain", {"drainNode", "", "node!"}},
      {"POST cluster/undrain", {"undrainNode", "", "node!"}},
      {"POST cluster/verify", {"verifyCluster", ""}},
      {"POST cluster/repair", {"repairNode", "", "node! from accept_loss:bool"}},
      {"POST cluster/restore", {"restoreCluster", "", "without:[string]"}},
      {"POST cluster/accept-loss", {"acceptLoss", "", "without:[string] confirm"}},
  };
}

}  // namespace

std::map<std::string, RouteShape> RouteShapes() {
  ShapeTable all;
  for (const auto part : {RepositoryShapes, RefAndKeyShapes, ContentShapes, UpkeepShapes,
                          BucketShapes, BackupAndClusterShapes})
    all.merge(part());
  return all;
}

std::string ErrorShape() {
  return "error!:{code! message! detail!:{}} outcome transaction_id ask operation:int "
         "precondition:int conflicts:[bytes] stopped_at dry_run:bool messages:bytes";
}

}  // namespace repotxn::admin
