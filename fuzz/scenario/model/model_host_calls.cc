// The model's rules for the calls of txn/git_operations.h and txn/quota.h.
#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "fuzz/scenario/model/model.h"
#include "fuzz/scenario/model/model_trees.h"
#include "fuzz/scenario/sample_objects.h"

namespace repotxn::scenario {
namespace {

constexpr const char* kQuotaRow = ":key:repotxn/quota";

std::string CommitOfSample(const std::string& name) {
  return name == "tag" ? FindSample(name)->parent : name;
}

}  // namespace

std::string ModelTransaction::ApplyHostCall(const Context& c) {
  switch (c.call.verb) {
    case Verb::kGitRefs: {
      ChainOf(view_, c[0]);
      view_.Read(c[0] + ":file:config");
      Rows refs = c.Take(view_.PeekUnder(c[0] + ":ref:"));
      std::erase_if(refs, [](const auto& ref) {
        return ref.first == "HEAD" || FindSample(ref.second) == nullptr;
      });
      for (const auto& ref : refs) UseObject(c[0], ref.second);
      return ListResult(refs);
    }
    case Verb::kGitSetRef: {
      const std::string before = view_.Read(c[0] + ":ref:" + c[1]);
      view_.Read(c[0] + ":file:config");
      // A ref that stood in Git's way was not declared as read.
      if (c.call.result == "refused" && c.check != ObjectCheck::kExact) return "refused";
      // Nor is the place of a ref that Git has made, unless the change is staged.
      if (c.call.result == "read-only" && c.check != ObjectCheck::kExact) return "read-only";
      return SetRef(c, c[2], before);
    }
    case Verb::kGitReadAll:
      ChainOf(view_, c[0]);
      return ReadAll(c, "ok");
    case Verb::kStrayEdit:
      ChainOf(view_, c[0]);
      view_.Read(c[0] + ":file:config");
      has_stray_edit_ |= c[1] == "snapshot";
      return c[1] == "command" ? "refused" : "ok";
    case Verb::kCombine:
      return Combine(c);
    case Verb::kCopyCommits:
      return CopyCommits(c);
    case Verb::kSetQuota:
      c[1] == "on" ? view_.Put(c[0] + kQuotaRow, "1") : view_.Erase(c[0] + kQuotaRow);
      return "ok";
    case Verb::kReserve:
      return Reserve(c);
    case Verb::kCaptureFile:
    case Verb::kCaptureRemoval:
    case Verb::kCaptureDeletion:
    case Verb::kCaptureObject:
      return CaptureEdit(c);
    default:
      return kNoRule;
  }
}

std::string ModelTransaction::Combine(const Context& c) {
  view_.Read(c[0] + ":file:config");
  if (c.call.result == "not-found" && !(Reads(c, c[0], c[1], false) && Reads(c, c[0], c[2], false)))
    return "not-found";
  if (!Sees(c[0], c[1], true, c.check) || !Sees(c[0], c[2], true, c.check)) return "not-found";
  Names ours;
  AddReachable(c[1], &ours);
  std::string base = CommitOfSample(c[2]);
  while (!base.empty() && !ours.contains(base)) base = FindSample(base)->parent;
  if (base.empty()) return "ok unrelated";
  const bool is_linear = base == CommitOfSample(c[1]) || base == CommitOfSample(c[2]);
  return absl::StrCat("ok ", base, is_linear ? "" : " conflict");
}

std::string ModelTransaction::CopyCommits(const Context& c) {
  UseObject(c[0], c[2]);
  if (!IsLive(c[1])) return "not-found";
  view_.Read(c[1] + ":file:config");
  if (!Reads(c, c[1], c[2], c.call.result != "not-found")) return "not-found";
  return AddMissingObjects(c, c[2]);
}

std::string ModelTransaction::CaptureEdit(const Context& c) {
  const bool is_unchanged = c.call.result == "ok unchanged";
  if (IsMadeReadOnly(c[0]) && !is_unchanged) return "read-only";
  if (c.call.verb == Verb::kCaptureObject) return AddMissingObjects(c, c[1]);
  // What the directory showed is not declared as read.
  if (is_unchanged && (c.check != ObjectCheck::kExact || c.call.follows_fault))
    return c.call.result;
  if (c.call.verb == Verb::kCaptureDeletion) {
    const std::string before = view_.Read(c[0] + ":ref:" + c[1]);
    if (is_unchanged && (c[1] == "HEAD" || FindSample(before) == nullptr)) return c.call.result;
    return c.RelyOn({{c[1], before}}, SetRef(c, "", before));
  }
  Call plain = c.call;
  plain.verb = c.call.verb == Verb::kCaptureFile ? Verb::kPutFile : Verb::kRemoveFile;
  RowView edited = view_;
  const std::string row = c[0] + ":file:" + c[1];
  ApplyFileCall(edited, plain);
  if (is_unchanged && (!IsCapturedPath(c[1]) || edited.Peek(row) == view_.Peek(row)))
    return c.call.result;
  return ApplyFileCall(view_, plain);
}

std::string ModelTransaction::AddMissingObjects(const Context& c, const std::string& tip) {
  UseObject(c[0], tip);
  Names objects;
  AddReachable(tip, &objects);
  Rows missing;
  for (const std::string& object : objects) {
    if (!Sees(c[0], object, true, c.check)) missing[object] = c.Stamp();
  }
  missing = c.Take(missing);
  // Git may unpack an object again to renew it, but a copy takes only commits that are missing.
  const bool has_all = c.call.verb == Verb::kCopyCommits && !has_repacked_ &&
                       Sees(c[0], CommitOfSample(tip), false, c.check);
  for (const std::string& object : objects) {
    const std::string key = absl::StrCat(c[0], ":object:", object);
    if (view_.Peek(key).empty() || pruned_.erase(key) > 0) view_.Put(key, kOptionalObject);
    spares_.erase(object);
    if (missing.contains(object)) view_.Put(key, c.Stamp());
  }
  view_.Put(c[0] + ":rewritten", c.Stamp());
  // Where no commit is missing, there is a pack only if a tag is.
  has_added_ |= !missing.empty();
  missing.erase("tag");
  if (has_all || (c.call.result == "ok unchanged" && missing.empty())) return "ok unchanged";
  view_.Put(c[0] + ":pushed", c.Stamp());
  given_objects_.insert(c[0]);
  return "ok";
}

std::string ModelTransaction::Reserve(const Context& c) {
  // A pack that the repository has already takes no more space.
  Rows fresh = pushed_to_.contains(c[0]) ? view_.PeekUnder(c[0] + ":object:") : Rows();
  std::erase_if(fresh, [&](const auto& object) {
    return object.second == kOptionalObject || !sight_.IsSettled({c[0]}, object.first) ||
           !view_.PeekBase(c[0] + ":object:" + object.first).empty();
  });
  const bool needs_space = !c.Take(fresh).empty();
  // A write that aborted may have staged its objects first.
  const bool has_aborted_write = absl::c_any_of(record_->calls, [&](const Call& call) {
    return call.verb == Verb::kWriteObject && call.result == "aborted" && call.line < c.call.line &&
           call.arguments[0] == c[0];
  });
  if (view_.Read(c[0] + kQuotaRow).empty()) return "ok";
  if (!written_to_.contains(c[0]) && !has_aborted_write) return "ok";
  return needs_space || c.call.result == "refused" ? "refused" : "ok";
}

}  // namespace repotxn::scenario
