// The model's rules for calls that an earlier call of the same transaction makes fail.
#include "absl/algorithm/container.h"
#include "fuzz/scenario/model/model.h"
#include "fuzz/scenario/model/model_trees.h"

namespace repotxn::scenario {

bool ModelTransaction::IsForkRefused(const Context& c) {
  using enum Verb;
  const std::string refs = c[0] + ":ref:";
  if (view_.PeekUnder(refs) != RowsUnder(view_.base(), refs)) return true;
  if (linked_.contains(c[0]) && NetworkPoolOf(c[0])) return true;
  if (pushed_to_.contains(c[0]) || given_objects_.contains(c[0])) return true;
  // These stage only what the repository lacks, and the model does not follow trees and blobs.
  static constexpr Verb kWriters[] = {kWriteObject, kWriteBlob, kCopyCommits, kCaptureObject};
  return c.call.result == "refused" && absl::c_any_of(record_->calls, [&](const Call& call) {
           return call.begun.tick < c.call.begun.tick &&
                  absl::c_linear_search(kWriters, call.verb) && call.arguments[0] == c[0];
         });
}

bool ModelTransaction::IsDeniedAtOnce(const Context& c) {
  using enum Verb;
  if (c.call.arguments.empty() || !IsMadeReadOnly(c[0])) return false;
  switch (c.call.verb) {
    case kPutFile:
      // The client may read the ref format first, to choose the content.
      if (c[1] == "config") ReadFormat(view_, c[0]);
      return true;
    case kRemoveFile:
      // A read-only repository may stop sharing.
      return c[1] != kSharingFile;
    case kWriteObject:
      // For a commit, the client looks for the parent first.
      return c[1] == "tag";
    case kMakeDirectory:
    case kRemoveDirectory:
    case kMigrate:
    case kLink:
    case kWriteBlob:
    case kCopyCommits:
      return true;
    default:
      return false;
  }
}

}  // namespace repotxn::scenario
