#include "fuzz/scenario/language.h"

#include <algorithm>
#include <array>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "fuzz/scenario/sample_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

constexpr std::array<absl::string_view, kPausePointsWithSink> kPauseNames = {
    "any",      "latch",    "partition", "log",  "publish", "overlay",
    "registry", "metadata", "leaf",      "disk", "sink"};
constexpr absl::string_view kResults[] = {
    "ok",        "committed",      "aborted",       "not-found", "already-exists",
    "refused",   "missing-object", "invalid",       "read-only", "expired",
    "duplicate", "fenced",         "not-committed", "pending",   "unknown",
    "skipped",   "failed",         "too-old",       "cancelled", "late"};
constexpr size_t kNameBytesMax = 64;

bool IsWord(absl::string_view word) {
  return !word.empty() && word.size() <= kNameBytesMax &&
         absl::ascii_isalnum(static_cast<unsigned char>(word[0])) &&
         absl::c_all_of(
             word, [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_'; });
}

bool IsPathOfWords(absl::string_view path) {
  return path.size() <= kNameBytesMax && absl::c_all_of(absl::StrSplit(path, '/'), IsWord);
}

bool IsFileName(absl::string_view path) {
  static constexpr std::array<absl::string_view, 10> kOfGit = {
      "HEAD", "FETCH_HEAD", "refs",      "packed-refs", "objects",
      "logs", "shallow",    "commondir", "index",       "info"};
  return IsPathOfWords(path) && !absl::c_linear_search(kOfGit, path.substr(0, path.find('/')));
}

bool IsFullRef(absl::string_view name) {
  return absl::StartsWith(name, "refs/") && IsPathOfWords(name) && absl::c_count(name, '/') >= 2;
}

bool IsLabel(absl::string_view word) {
  return word.size() == 1 && word[0] >= 'A' && word[0] <= 'Z';
}

bool IsValid(Argument argument, const std::string& word) {
  using enum Argument;
  if (absl::c_linear_search(InfoOf(argument).samples, word)) return true;
  int number = 0;
  absl::Duration duration;
  switch (argument) {
    case kRepository:
    case kNewRepository:
    case kSpace:
      return IsLabel(word);
    case kPath:
    case kGroup:
    case kKey:
    case kKeyBound:
      return IsPathOfWords(word);
    case kFile:
    case kDirectory:
      return IsFileName(word) || word == "reftable/tables.list" || word == kSharingFile;
    case kContent:
    case kId:
    case kRequest:
      return IsWord(word);
    case kRef:
      return IsFullRef(word);
    case kRefValue:
      return IsFullRef(word) || (IsOnlyPushed(word) && word != "blob") || IsUnsetTarget(word);
    case kObject:
      return IsOnlyPushed(word);
    case kRepackKind:
      return word == "expire" || word == "history" || word == "recent";
    case kOptionName:
      return word == "bucket" || word == "small-cache" || word == "follower" || word == "no-rest";
    case kRefPrefix:
    case kAfter:
      return absl::StartsWith(word, "refs/");
    case kLimit:
    case kCrashKind:
      return absl::SimpleAtoi(word, &number) && number > 0;
    case kDuration:
      return absl::ParseDuration(word, &duration) && duration >= absl::ZeroDuration() &&
             duration <= absl::Hours(1000);
    default:
      return false;
  }
}

absl::Status Unexpected(absl::string_view what, absl::string_view word,
                        absl::string_view expected) {
  return absl::InvalidArgumentError(absl::StrCat(
      "invalid ", what, " \"", absl::CHexEscape(word.substr(0, 80)), "\": expected ", expected));
}

absl::StatusOr<Pause> ParsePause(absl::string_view word) {
  const std::vector<absl::string_view> parts =
      absl::StrSplit(word.substr(1), absl::MaxSplits(':', 1));
  const auto* const name = absl::c_find(kPauseNames, parts[0]);
  int count = 1;
  if (name == kPauseNames.end() || (parts.size() == 2 && !absl::SimpleAtoi(parts[1], &count)) ||
      count < 1) {
    return Unexpected("pause", word,
                      absl::StrCat("@POINT or @POINT:N, with N from 1 and POINT one of ",
                                   absl::StrJoin(kPauseNames, ", ")));
  }
  return Pause{static_cast<PausePoint>(name - kPauseNames.begin()), count};
}

absl::Status CheckStep(const Step& step) {
  const VerbInfo& info = InfoOf(step.verb);
  const bool has_right_slot =
      info.is_call() || (step.slot != 0) == (info.kind == VerbKind::kControl);
  if (!has_right_slot || step.arguments.size() != info.arguments.size() ||
      (step.pause.count > 0 && !info.can_pause())) {
    return Unexpected(
        "step", Format(step),
        info.Usage() + (info.kind == VerbKind::kControl ? ", where Tn is T1 to T4" : ""));
  }
  for (size_t i = 0; i < info.arguments.size(); ++i) {
    if (IsValid(info.arguments[i], step.arguments[i])) continue;
    const ArgumentInfo& argument = InfoOf(info.arguments[i]);
    return Unexpected(
        argument.name, step.arguments[i],
        argument.expected != nullptr ? argument.expected : absl::StrJoin(argument.samples, " or "));
  }
  return absl::OkStatus();
}

absl::StatusOr<Step> ParseStep(std::vector<std::string> words) {
  Step step;
  if (const auto arrow = absl::c_find(words, "=>"); arrow != words.end()) {
    step.expected = absl::StrJoin(arrow + 1, words.end(), " ");
    if (step.expected.empty()) return absl::InvalidArgumentError("expected a result after =>");
    if (!absl::c_linear_search(kResults, arrow[1]))
      return Unexpected("result", arrow[1], "one of " + absl::StrJoin(kResults, ", "));
    words.erase(arrow, words.end());
  }
  if (!words.empty() && words.back()[0] == '@') {
    REPOTXN_ASSIGN_OR_RETURN(step.pause, ParsePause(words.back()));
    words.pop_back();
  }
  if (!words.empty() && (words[0][0] == 'T' || words[0][0] == 't')) {
    if (!absl::SimpleAtoi(words[0].substr(1), &step.slot) || step.slot < 1 ||
        step.slot > kTransactionSlots) {
      return Unexpected("transaction", words[0], "T1, T2, T3 or T4");
    }
    words.erase(words.begin());
  }
  const std::string name = words.empty() ? "" : words[0];
  const auto verb =
      absl::c_find_if(AllVerbs(), [&](const VerbInfo& each) { return name == each.name; });
  if (verb == AllVerbs().end())
    return Unexpected("operation", name, "one of those listed by `repotxn-scenario operations`");
  step.verb = verb->verb;
  step.arguments.assign(words.begin() + 1, words.end());
  REPOTXN_RETURN_IF_ERROR(CheckStep(step));
  return step;
}

}  // namespace

const ArgumentInfo& InfoOf(Argument argument) {
  constexpr const char* kPathText =
      "letters, digits, - and _, with / between components (64 bytes at most)";
  constexpr const char* kFileText =
      "a path of letters, digits, - and _ that Git does not reserve, such as d/f";
  constexpr const char* kWordText = "a word of letters, digits, - and _ (64 bytes at most)";
  // In the order of Argument.
  static const auto* const all = new std::vector<ArgumentInfo>{
      {"REPO", "one capital letter", {"A", "B"}},
      {"NEW", "one capital letter", {"A", "B", "C", "D", "E", "F", "G"}},
      {"PATH", kPathText, {"a", "b", "g", "g/a", "g/h", "g/h/a", "a/b"}},
      {"GROUP", kPathText, {"-", "a", "g", "g/h"}},
      {"FILE", kFileText, {"d", "d/e", "d/f", "d/e/f", "d-x", "config", "config/x"}},
      {"DIRECTORY", kFileText, {"-", "d", "d/e"}},
      {"VALUE", kWordText, {"x", "y", "z", "executable", "large"}},
      {"REF",
       "HEAD or a full name such as refs/heads/main",
       {"refs/heads/main", "refs/heads/a", "refs/heads/a/b", "refs/heads/a/b/c", "refs/heads/a-b",
        "refs/tags/v", "HEAD"}},
      {"PREFIX",
       "- or a prefix that starts with refs/",
       {"-", "refs/heads/", "refs/heads/a", "refs/heads/a/", "refs/tags/"}},
      {"TARGET",
       "c1 to c6, tag, a full ref name, - for absent, unset or empty-id",
       {"c1", "-", "c2", "c3", "c4", "tag", "refs/heads/a", "refs/heads/main"}},
      {"OBJECT", "c1 to c6, tag or blob", {"c1", "c2", "c3", "c4", "tag"}},
      {"full|thin", nullptr, {"full", "thin"}},
      {"all|geometric", nullptr, {"all", "geometric"}},
      {"prune|keep|expire|history|recent",
       "prune, keep, expire, history or recent",
       {"prune", "keep"}},
      {"SPACE", "store, partition or a repository's letter", {"store", "A", "B", "partition"}},
      {"KEY", kPathText, {"j", "k", "l", "m"}},
      {"BOUND", kPathText, {"-", "k", "m"}},
      {"LIMIT", "a number from 1", {"1", "2", "9"}},
      {"whole|command", nullptr, {"whole", "command"}},
      {"ID", kWordText, {"i", "j", "T1", "T2"}},
      {"REQUEST", kWordText, {"q", "r"}},
      {"DURATION", "a number with the unit s, m or h, up to 1000h", {"2h", "1m", "13h", "25h"}},
      {"lose|keep|SEED",
       "lose, keep or a number from 1",
       {"lose", "keep", "1", "2", "3", "4", "5", "6"}},
      {"files|reftable", nullptr, {"reftable", "files"}},
      {"refs|files|everything", nullptr, {"everything", "files", "refs"}},
      {"OPTION",
       "grace, tight-memory, few-packs, no-waiting, reserve, escalate, sha256, shallow, hooks, "
       "bucket, small-cache, follower or no-rest",
       {"grace", "tight-memory", "few-packs", "no-waiting", "reserve", "escalate", "sha256",
        "shallow", "hooks"}},
      {"CALLS",
       nullptr,
       {"any", "rename", "repositories", "log", "payload", "staging", "recovery", "metadata",
        "recovery-metadata"}},
      {"EIO|ENOSPC", nullptr, {"EIO", "ENOSPC"}},
      {"on|off", nullptr, {"on", "off"}},
      {"Tn", nullptr, {"T1", "T2", "T3", "T4"}},
      {"requests|replies", nullptr, {"requests", "replies"}},
      {"remove|overwrite", nullptr, {"remove", "overwrite"}},
      {"disk|bucket", nullptr, {"disk", "bucket"}},
      {"READER",
       nullptr,
       {"info", "raw", "id", "parsed", "tree", "entry", "path", "blob", "stream", "ancestor"}},
      {"AFTER", "- or a name that starts with refs/", {"-", "refs/heads/a"}},
      {"HOW", nullptr, {"discarded-snapshot", "snapshot", "discarded-command", "command"}},
  };
  return all->at(static_cast<size_t>(argument));
}

const std::vector<VerbInfo>& AllVerbs() {
  using enum Argument;
  using enum Verb;
  using enum VerbKind;
  constexpr bool kGit = true;
  static const auto* const all = new std::vector<VerbInfo>{
      {kOpen, "open", kRead, {kPath}},
      {kDescribe, "describe", kRead, {kRepository}},
      {kCreate, "create", kWrite, {kNewRepository, kPath}},
      {kEnsure, "ensure", kWrite, {kNewRepository, kPath}},
      {kDelete, "delete", kWrite, {kRepository}},
      {kMove, "move", kWrite, {kRepository, kPath}},
      {kUndelete, "undelete", kWrite, {kRepository, kPath}},
      {kEnsureGroup, "ensure-group", kWrite, {kPath}},
      {kRemoveGroup, "remove-group", kWrite, {kPath}},
      {kListGroup, "list-group", kRead, {kGroup}},
      {kLink, "link", kWrite, {kRepository, kRepository}},
      {kUnlink, "unlink", kWrite, {kRepository, kRepository}, kGit},
      {kAlternates, "alternates", kRead, {kRepository}},
      {kMembers, "members", kRead, {kRepository}},
      {kFork, "fork", kWrite, {kRepository, kNewRepository, kPath}},
      {kPool, "pool", kWrite, {kRepository, kNewRepository, kPath}},
      {kPush, "push", kWrite, {kRepository, kObject, kPackKind}},
      {kAddPack, "add-pack", kWrite, {kRepository}},
      {kHasObject, "has-object", kRead, {kRepository, kObject}},
      {kWriteObject, "write-object", kWrite, {kRepository, kObject}},
      {kResolve, "resolve", kRead, {kRepository, kRef}},
      {kMerge, "merge", kWrite, {kRepository, kMergeKind}},
      {kRepack, "repack", kWrite, {kRepository, kRepackKind}, kGit},
      {kWriteIndexes, "write-indexes", kWrite, {kRepository}, kGit},
      {kReadRef, "read-ref", kRead, {kRepository, kRef}},
      {kListRefs, "list-refs", kRead, {kRepository, kRefPrefix}},
      {kSetRef, "set-ref", kWrite, {kRepository, kRef, kRefValue}},
      {kSwapRef, "swap-ref", kWrite, {kRepository, kRef, kRefValue, kRefValue}},
      {kReadFile, "read-file", kRead, {kRepository, kFile}},
      {kPutFile, "put-file", kWrite, {kRepository, kFile, kContent}},
      {kRemoveFile, "remove-file", kWrite, {kRepository, kFile}},
      {kMakeDirectory, "make-dir", kWrite, {kRepository, kFile}},
      {kRemoveDirectory, "remove-dir", kWrite, {kRepository, kFile}},
      {kListDirectory, "list-dir", kRead, {kRepository, kDirectory}},
      {kGetKey, "get-key", kRead, {kSpace, kKey}},
      {kPutKey, "put-key", kWrite, {kSpace, kKey, kContent}},
      {kDeleteKey, "delete-key", kWrite, {kSpace, kKey}},
      {kScanKeys, "scan-keys", kRead, {kSpace, kKeyBound, kKeyBound, kLimit}},
      {kReadAll, "read-all", kRead, {kRepository}},
      {kSnapshot, "snapshot", kRead, {kRepository, kTracking}, kGit},
      {kCapture, "capture", kWrite, {kRepository, kRef, kObject}, kGit},
      {kExtend, "extend", kRead, {}},
      {kDryRun, "dry-run", kRead, {}},
      {kOnce, "once", kRead, {kContent}},
      {kAnnotate, "annotate", kRead, {kContent}},
      {kBegin, "begin", kControl, {}},
      {kBeginReadOnly, "begin-read-only", kControl, {}},
      {kBeginId, "begin-id", kControl, {kId}},
      {kBeginRequest, "begin-request", kControl, {kRequest}},
      {kStage, "stage", kControl, {kRepository, kObject, kPackKind}},
      {kCommit, "commit", kControl, {}},
      {kAbort, "abort", kControl, {}},
      {kBackground, "background", kStore, {}},
      {kMaterialize, "materialize", kStore, {}},
      {kCheckpoint, "checkpoint", kStore, {}},
      {kEvict, "evict", kStore, {}},
      {kPackRefs, "pack-refs", kStore, {kRepository}},
      {kOutcome, "outcome", kStore, {kId}},
      {kRequestOutcome, "request-outcome", kStore, {kRequest}},
      {kClock, "clock", kDriver, {kDuration}},
      {kResume, "resume", kDriver, {}},
      {kCheck, "check", kDriver, {}},
      {kReopen, "reopen", kDriver, {}},
      {kCrash, "crash", kDriver, {kCrashKind}},
      {kCommitAsync, "commit-async", kControl, {}},
      {kCreateAs, "create-as", kWrite, {kNewRepository, kPath, kFormat}},
      {kEnsureAs, "ensure-as", kWrite, {kNewRepository, kPath, kFormat}},
      {kForkAs, "fork-as", kWrite, {kRepository, kNewRepository, kPath, kFormat}},
      {kRefFormat, "ref-format", kRead, {kRepository}},
      {kMigrate, "migrate", kWrite, {kRepository, kFormat}},
      {kAccept, "accept", kStore, {kRepository, kAccepted}},
      {kHold, "hold", kStore, {kRepository}},
      {kRerun, "rerun", kStore, {kId}},
      {kOption, "option", kDriver, {kOptionName}},
      {kFail, "fail", kDriver, {kCalls, kLimit, kError}},
      {kFailFrom, "fail-from", kDriver, {kCalls, kLimit, kError}},
      {kHeal, "heal", kDriver, {}},
      {kReadSnapshot, "read-snapshot", kStore, {kRepository}, kGit},
      {kRelease, "release", kDriver, {}},
      {kPurge, "purge", kStore, {kRepository}},
      {kPutKeys, "put-keys", kWrite, {kSpace, kKey}},
      {kSetReadOnly, "set-read-only", kWrite, {kRepository, kSwitch}},
      {kIsReadOnly, "is-read-only", kRead, {kRepository}},
      {kRefLog, "ref-log", kStore, {kRepository}},
      {kRestoreRefs, "restore-refs", kWrite, {kRepository, kLimit}},
      {kSubscribe, "subscribe", kStore, {}},
      {kConsume, "consume", kStore, {}},
      {kUnsubscribe, "unsubscribe", kStore, {}},
      {kBeginLimited, "begin-limited", kControl, {kDuration}},
      {kCancel, "cancel", kStore, {kSlot}},
      {kClose, "close", kStore, {}},
      {kExpunge, "expunge", kStore, {kRepository, kObject}, kGit},
      {kForkNetwork, "fork-network", kWrite, {kRepository, kNewRepository, kPath}},
      {kJoinNetwork, "join-network", kWrite, {kRepository}},
      {kSharePacks, "share-packs", kWrite, {kRepository}},
      {kGitRefs, "git-refs", kRead, {kRepository}, kGit},
      {kGitSetRef, "git-set-ref", kWrite, {kRepository, kRef, kObject}, kGit},
      {kCombine, "combine", kRead, {kRepository, kObject, kObject}, kGit},
      {kCopyCommits, "copy-commits", kWrite, {kRepository, kRepository, kObject}, kGit},
      {kSetQuota, "set-quota", kWrite, {kRepository, kSwitch}},
      {kReserve, "reserve", kRead, {kRepository}},
      {kPin, "pin", kStore, {kRepository}, kGit},
      {kUpload, "upload", kStore, {}},
      {kEvictPacks, "evict-packs", kStore, {kRepository}},
      {kBucketRound, "bucket-round", kStore, {}},
      {kDetach, "detach", kStore, {}},
      {kAttach, "attach", kStore, {}},
      {kOutage, "outage", kDriver, {kLost, kLimit}},
      {kDamage, "damage", kDriver, {kRepository, kHarm}},
      {kHoldAll, "hold-all", kStore, {}},
      {kBackup, "backup", kStore, {kRestoredTo}},
      {kScrub, "scrub", kStore, {}},
      {kVerify, "verify", kStore, {}, kGit},
      {kSelectRefs, "select-refs", kRead, {kRepository, kRefPrefix}},
      {kReadObject, "read-object", kRead, {kRepository, kObject, kReader}},
      {kWriteBlob, "write-blob", kWrite, {kRepository, kContent}},
      {kSetSharing, "set-sharing", kWrite, {kRepository, kSwitch}},
      {kIsSharing, "is-sharing", kRead, {kRepository}},
      {kRun, "run", kControl, {}},
      {kScanRefs, "scan-refs", kRead, {kRepository, kRefPrefix, kAfter, kLimit}},
      {kRunRequest, "run-request", kControl, {kRequest, kLimit}},
      {kBeginOpen, "begin-open", kControl, {kPath}},
      {kForkRefs, "fork-refs", kWrite, {kRepository, kNewRepository, kPath, kRefPrefix}},
      {kRestoreRef, "restore-ref", kWrite, {kRepository, kLimit, kRef}},
      {kUpdateRef, "update-ref", kWrite, {kRepository, kRef, kRefValue, kRefValue}},
      {kCaptureFile, "capture-file", kWrite, {kRepository, kFile, kContent}, kGit},
      {kCaptureRemoval, "capture-removal", kWrite, {kRepository, kFile}, kGit},
      {kCaptureDeletion, "capture-deletion", kWrite, {kRepository, kRef}, kGit},
      {kCaptureObject, "capture-object", kWrite, {kRepository, kObject}, kGit},
      {kGitReadAll, "git-read-all", kRead, {kRepository}, kGit},
      {kStrayEdit, "stray-edit", kRead, {kRepository, kStrayKind}, kGit},
  };
  return *all;
}

const VerbInfo& InfoOf(Verb verb) {
  const VerbInfo& info = AllVerbs().at(static_cast<size_t>(verb));
  REPOTXN_DCHECK(info.verb == verb);
  return info;
}

std::string VerbInfo::Usage() const {
  std::string usage =
      absl::StrCat(is_call() ? "[Tn] " : "", kind == VerbKind::kControl ? "Tn " : "", name);
  for (const Argument argument : arguments) absl::StrAppend(&usage, " ", InfoOf(argument).name);
  return usage;
}

absl::StatusOr<Scenario> Parse(absl::string_view text) {
  if (text.find('\0') != absl::string_view::npos) {
    return absl::InvalidArgumentError(
        "line 1: the file contains NUL bytes: expected UTF-8 text, not UTF-16");
  }
  absl::ConsumePrefix(&text, "\xef\xbb\xbf");
  Scenario scenario;
  int number = 0;
  for (const absl::string_view line :
       absl::StrSplit(text, absl::StrContains(text, '\n') ? '\n' : '\r')) {
    ++number;
    std::vector<std::string> words =
        absl::StrSplit(line.substr(0, line.find('#')), absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    if (words.empty()) continue;
    absl::StatusOr<Step> step = ParseStep(std::move(words));
    if (!step.ok())
      return absl::InvalidArgumentError(
          absl::StrCat("line ", number, ": ", step.status().message()));
    step->line = number;
    scenario.push_back(*std::move(step));
  }
  return scenario;
}

std::string Format(const Step& step) {
  std::string text = step.slot == 0 ? "" : absl::StrCat("T", step.slot, " ");
  text += InfoOf(step.verb).name;
  for (const std::string& argument : step.arguments) absl::StrAppend(&text, " ", argument);
  if (step.pause.count > 0)
    absl::StrAppend(&text, " @", kPauseNames.at(static_cast<size_t>(step.pause.point)), ":",
                    step.pause.count);
  return text;
}

std::string Format(const Scenario& scenario) {
  std::string text;
  for (const Step& step : scenario)
    absl::StrAppend(&text, Format(step), step.expected.empty() ? "" : " => ", step.expected, "\n");
  return text;
}

Scenario Numbered(Scenario scenario) {
  int line = 0;
  for (Step& step : scenario) step.line = ++line;
  return scenario;
}

bool NeedsGit(const Scenario& scenario) {
  return HasOption(scenario, "shallow") || HasOption(scenario, "hooks") ||
         absl::c_any_of(scenario, [](const Step& step) { return InfoOf(step.verb).needs_git; });
}

bool HasOption(const Scenario& scenario, absl::string_view name) {
  return absl::c_any_of(scenario, [name](const Step& step) {
    return step.verb == Verb::kOption && step.arguments[0] == name;
  });
}

bool TakesFormat(Verb verb) {
  return absl::c_linear_search(InfoOf(verb).arguments, Argument::kFormat);
}

bool TakesNetworkPool(Verb verb, size_t argument) {
  return verb == Verb::kMerge || verb == Verb::kRepack || verb == Verb::kWriteIndexes ||
         (verb == Verb::kUnlink && argument == 1);
}

bool IsTablePath(const std::string& path) {
  return path == "reftable" || path.starts_with("reftable/");
}

}  // namespace repotxn::scenario
