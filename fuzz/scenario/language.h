// The text format of conflict scenarios. fuzz/scenario/README.md is its reference.
#ifndef REPOTXN_FUZZ_SCENARIO_LANGUAGE_H_
#define REPOTXN_FUZZ_SCENARIO_LANGUAGE_H_

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::scenario {

inline constexpr int kTransactionSlots = 4;

// The letter of the pool of the fork network that was last founded or joined.
inline constexpr const char* kNetworkLetter = "N";
// Such pools are named net, net2 and so on.
inline constexpr const char* kNetworkName = "net";
inline bool IsNetwork(const std::string& name) { return name.starts_with(kNetworkName); }
// A repository with this file is sharing.
inline constexpr const char* kSharingFile = "repotxn-shares-objects";

enum class Verb : uint8_t {
  kOpen,
  kDescribe,
  kCreate,
  kEnsure,
  kDelete,
  kMove,
  kUndelete,
  kEnsureGroup,
  kRemoveGroup,
  kListGroup,
  kLink,
  kUnlink,
  kAlternates,
  kMembers,
  kFork,
  kPool,
  kPush,
  kAddPack,
  kHasObject,
  kWriteObject,
  kResolve,
  kMerge,
  kRepack,
  kWriteIndexes,
  kReadRef,
  kListRefs,
  kSetRef,
  kSwapRef,
  kReadFile,
  kPutFile,
  kRemoveFile,
  kMakeDirectory,
  kRemoveDirectory,
  kListDirectory,
  kGetKey,
  kPutKey,
  kDeleteKey,
  kScanKeys,
  kReadAll,
  kSnapshot,
  kCapture,
  kExtend,
  kDryRun,
  kOnce,
  kAnnotate,
  kBegin,
  kBeginReadOnly,
  kBeginId,
  kBeginRequest,
  kStage,
  kCommit,
  kAbort,
  kBackground,
  kMaterialize,
  kCheckpoint,
  kEvict,
  kPackRefs,
  kOutcome,
  kRequestOutcome,
  kClock,
  kResume,
  kCheck,
  kReopen,
  kCrash,
  // The generator does not draw the following, so that seeds keep their scenarios.
  kCommitAsync,
  kCreateAs,
  kEnsureAs,
  kForkAs,
  kRefFormat,
  kMigrate,
  kAccept,
  kHold,
  kRerun,
  kOption,
  kFail,
  kFailFrom,
  kHeal,
  kReadSnapshot,
  kRelease,
  kPurge,
  kPutKeys,
  kSetReadOnly,
  kIsReadOnly,
  kRefLog,
  kRestoreRefs,
  kSubscribe,
  kConsume,
  kUnsubscribe,
  kBeginLimited,
  kCancel,
  kClose,
  kExpunge,
  kForkNetwork,
  kJoinNetwork,
  kSharePacks,
  kGitRefs,
  kGitSetRef,
  kCombine,
  kCopyCommits,
  kSetQuota,
  kReserve,
  kPin,
  kUpload,
  kEvictPacks,
  kBucketRound,
  kDetach,
  kAttach,
  kOutage,
  kDamage,
  kHoldAll,
  kBackup,
  kScrub,
  kVerify,
  kSelectRefs,
  kReadObject,
  kWriteBlob,
  kSetSharing,
  kIsSharing,
  kRun,
  kScanRefs,
  kRunRequest,
  kBeginOpen,
  kForkRefs,
  kRestoreRef,
  kUpdateRef,
  kCaptureFile,
  kCaptureRemoval,
  kCaptureDeletion,
  kCaptureObject,
  kGitReadAll,
  kStrayEdit,
};

inline bool IsRun(Verb verb) { return verb == Verb::kRun || verb == Verb::kRunRequest; }
inline bool IsCommit(Verb verb) { return verb == Verb::kCommit || verb == Verb::kCommitAsync; }

enum class VerbKind : uint8_t {
  kRead,     // a call of Transaction
  kWrite,    // the same, refused in a read-only transaction
  kControl,  // begins or ends the transaction of a slot
  kStore,    // a call of Store
  kDriver,   // acts on the scenario itself
};

enum class Argument : uint8_t {
  kRepository,
  kNewRepository,
  kPath,
  kGroup,
  kFile,
  kDirectory,
  kContent,
  kRef,
  kRefPrefix,
  kRefValue,
  kObject,
  kPackKind,
  kMergeKind,
  kRepackKind,
  kSpace,
  kKey,
  kKeyBound,
  kLimit,
  kTracking,
  kId,
  kRequest,
  kDuration,
  kCrashKind,
  kFormat,
  kAccepted,
  kOptionName,
  kCalls,
  kError,
  kSwitch,
  kSlot,
  kLost,
  kHarm,
  kRestoredTo,
  kReader,
  kAfter,
  kStrayKind,
};

struct ArgumentInfo {
  const char* name;
  const char* expected;  // for error messages; null if only `samples` are valid
  // What the generator draws from: few and overlapping, so that transactions collide.
  std::vector<std::string> samples;
};
const ArgumentInfo& InfoOf(Argument argument);

struct VerbInfo {
  Verb verb;
  const char* name;
  VerbKind kind;
  std::vector<Argument> arguments;
  bool needs_git = false;

  bool is_call() const { return kind == VerbKind::kRead || kind == VerbKind::kWrite; }
  bool can_pause() const { return kind != VerbKind::kDriver || verb == Verb::kResume; }
  std::string Usage() const;
};
const std::vector<VerbInfo>& AllVerbs();
const VerbInfo& InfoOf(Verb verb);

// The classes of mutex before which a step can pause.
enum class PausePoint : uint8_t {
  kAny,
  kLatch,
  kPartition,
  kLog,
  kPublish,
  kOverlay,
  kRegistry,
  kMetadata,
  kLeaf,
  kDisk,
  kSink
};
// Random pauses are drawn from the kinds of mutex, because few steps have a sink.
inline constexpr int kPausePoints = 10;
inline constexpr int kPausePointsWithSink = kPausePoints + 1;

struct Pause {
  PausePoint point = PausePoint::kAny;
  int count = 0;  // pause before this acquisition, from 1; 0: do not pause
};

// How often a step has passed each kind of point.
struct PointCounts {
  std::array<int, kPausePointsWithSink> counts = {};

  int at(PausePoint point) const { return counts.at(static_cast<size_t>(point)); }
  void Add(PausePoint point) { ++counts.at(static_cast<size_t>(point)); }
};

struct Step {
  int slot = 0;  // 1 to kTransactionSlots; 0: none
  Verb verb = Verb::kCheck;
  std::vector<std::string> arguments = {};
  Pause pause = {};
  std::string expected = {};  // empty: whatever the model accepts
  int line = 0;
};
using Scenario = std::vector<Step>;

// kInvalidArgument names the line and what was expected there.
absl::StatusOr<Scenario> Parse(absl::string_view text);
std::string Format(const Step& step);
std::string Format(const Scenario& scenario);
// Gives the steps the lines that they have in Format().
Scenario Numbered(Scenario scenario);
bool NeedsGit(const Scenario& scenario);
bool HasOption(const Scenario& scenario, absl::string_view name);
// Whether the last argument of the operation is a ref format.
bool TakesFormat(Verb verb);
// Whether this argument may be the pool of a network, which is only housekept or unlinked from.
bool TakesNetworkPool(Verb verb, size_t argument);
// Whether a reftable repository reserves this path.
bool IsTablePath(const std::string& path);
// Whether the capture steps edit this file. The store has rules of its own for the others.
inline bool IsCapturedPath(const std::string& path) {
  return !path.starts_with("config") && !IsTablePath(path) && path != kSharingFile &&
         path.find("tmp") == std::string::npos;
}

// Whether this TARGET is a value that nobody has set, or one that was made from an empty id.
inline bool IsUnsetTarget(const std::string& word) { return word == "unset" || word == "empty-id"; }
// `put-file` writes this VALUE without a mode. Over an executable file, it becomes the second.
inline constexpr const char* kModeless = "modeless";
inline constexpr const char* kModelessExecutable = "modeless-executable";

// Scenarios write the empty string as "-".
inline std::string OrEmpty(const std::string& word) { return word == "-" ? "" : word; }
inline std::string OrDash(const std::string& text) { return text.empty() ? "-" : text; }

inline bool NamesRepository(Argument argument, const std::string& word) {
  return argument == Argument::kRepository ||
         (argument == Argument::kSpace && word != "store" && word != "partition");
}

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_LANGUAGE_H_
