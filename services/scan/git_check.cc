#include "services/scan/git_check.h"

#include <chrono>
#include <future>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_errors.h"
#include "services/scan/fsck_verdict.h"
#include "storage/base/thread.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"

namespace repotxn::txn {
namespace {

constexpr size_t kGitFindingsMax = 20;
constexpr std::chrono::milliseconds kGitPacerInterval(100);

absl::StatusOr<std::vector<FileDamage>> DamageByFsck(const std::string& directory,
                                                     const objects::ReadPacer& pacer,
                                                     GitCheck* check) {
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           RunGitForScan(directory, FsckArguments(), pacer));
  REPOTXN_ASSIGN_OR_RETURN(FsckVerdict verdict, JudgeFinishedFsck(result));
  check->has_run = true;
  if (!verdict.unparsable.empty() && verdict.damage.empty() && verdict.missing.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult walk,
        RunGitForScan(directory, {"rev-list", "--objects", "--all", "--quiet"}, pacer));
    REPOTXN_RETURN_IF_ERROR(objects::RequireGitVerdict(walk, "the objects"));
    if (walk.exit_code == 0) {
      verdict.unparsable.clear();
      verdict.notes.emplace_back("contains unreachable objects that Git cannot parse");
    }
  }
  std::vector<FileDamage> damage;
  for (const auto* lines : {&verdict.missing, &verdict.damage, &verdict.unparsable}) {
    for (const std::string& line : *lines) {
      if (damage.size() == kGitFindingsMax) break;
      damage.push_back(MakeDamage(DamageKind::kFailsFsck, kObjectsItem,
                                  absl::StrReplaceAll(line, {{directory + "/", ""}})));
    }
  }
  if (!damage.empty()) return damage;
  for (std::string& note : verdict.notes) check->notes.push_back({kObjectsItem, std::move(note)});
  return damage;
}

absl::StatusOr<RefListing> ListingOfGit(const std::string& directory,
                                        const objects::ReadPacer& pacer) {
  const auto git = [&](std::vector<std::string> arguments) -> absl::StatusOr<objects::GitResult> {
    REPOTXN_ASSIGN_OR_RETURN(objects::GitResult result,
                             RunGitForScan(directory, std::move(arguments), pacer));
    REPOTXN_RETURN_IF_ERROR(objects::RequireGitVerdict(result, "the refs"));
    return result;
  };
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult head, git({"symbolic-ref", "-q", "HEAD"}));
  const bool is_symbolic = head.exit_code == 0;
  if (!is_symbolic) {
    REPOTXN_ASSIGN_OR_RETURN(head, git({"rev-parse", "--verify", "-q", "HEAD"}));
  }
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult refs,
                           git({"for-each-ref",
                                "--format=%(refname) %(if)%(symref)%(then)ref: %(symref)"
                                "%(else)%(objectname)%(end)"}));
  if (refs.exit_code != 0) {
    return absl::DataLossError(
        absl::StrCat("git for-each-ref exited with status ", refs.exit_code));
  }
  RefListing listing;
  listing["HEAD"] =
      absl::StrCat(is_symbolic ? "ref: " : "", absl::StripTrailingAsciiWhitespace(head.output));
  for (const absl::string_view line : absl::StrSplit(refs.output, '\n', absl::SkipEmpty())) {
    std::pair<std::string, std::string> ref = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    listing.insert(std::move(ref));
  }
  return listing;
}

}  // namespace

absl::StatusOr<objects::GitResult> RunGitForScan(const std::string& directory,
                                                 std::vector<std::string> arguments,
                                                 const objects::ReadPacer& pacer) {
  // Git changes nothing outside of `directory`, so it need not hold the store's lock.
  storage::CancellationSource stop;
  objects::GitCommand command;
  command.repository = directory;
  command.arguments = std::move(arguments);
  command.settings = FsckSettings();
  command.is_check = true;
  command.cancellation = stop.get_token();
  const objects::RunLimits limits = {.timeout = absl::Hours(6),
                                     .output_bytes_max = kFsckOutputBytesMax,
                                     .error_bytes_max = kFsckOutputBytesMax};
  REPOTXN_RETURN_IF_ERROR(pacer(0));
  const auto run = [&] { return objects::RunGit(command, nullptr, limits); };
  REPOTXN_ASSIGN_OR_RETURN(auto result, storage::StartTask(run));
  while (result.wait_for(kGitPacerInterval) != std::future_status::ready) {
    if (absl::Status paced = pacer(0); !paced.ok()) {
      stop.request_stop();
      result.wait();
      return paced;
    }
  }
  return result.get();
}

RefListing ListLikeGit(const std::map<std::string, refs::RefValue>& refs) {
  RefListing listing;
  for (const auto& [name, value] : refs) {
    const refs::RefValue* target = &value;
    const refs::RefValue* shown = &value;
    // Git reads at most five refs of a chain, and shows the name of the last one.
    for (int read = 1; read < 5 && target != nullptr && target->is_symbolic(); ++read) {
      shown = target;
      const auto found = refs.find(target->target().text());
      target = found == refs.end() ? nullptr : &found->second;
    }
    if (name != "HEAD" && (target == nullptr || target->is_symbolic())) continue;
    listing.emplace_hint(listing.end(), name, shown->ToString());
  }
  return listing;
}

absl::StatusOr<std::vector<FileDamage>> CheckWithGit(const std::string& directory,
                                                     const RefListing* expected,
                                                     const objects::ReadPacer& pacer,
                                                     GitCheck* check) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<FileDamage> damage, DamageByFsck(directory, pacer, check));
  if (expected == nullptr) return damage;
  const absl::StatusOr<RefListing> listing = ListingOfGit(directory, pacer);
  if (absl::IsDataLoss(listing.status())) {
    damage.push_back({kRefsItem, std::string(listing.status().message())});
    return damage;
  }
  REPOTXN_RETURN_IF_ERROR(listing.status());
  check->refs_compared = std::ssize(*expected);
  absl::c_copy(CompareRefListings(*listing, *expected), std::back_inserter(damage));
  return damage;
}

absl::StatusOr<bool> AreOwnObjectsAndRefsIntact(const std::string& directory,
                                                const std::vector<std::string>& packs,
                                                const RefListing& expected,
                                                const objects::ReadPacer& pacer) {
  for (const std::string& pack : packs) {
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult result,
        RunGitForScan(directory,
                      {"index-pack", "--verify", "--strict", absl::StrCat(directory, "/", pack)},
                      pacer));
    if (result.exit_code != 0 || !result.errors.empty()) return false;
  }
  const absl::StatusOr<RefListing> listing = ListingOfGit(directory, pacer);
  if (absl::IsDataLoss(listing.status())) return false;
  REPOTXN_RETURN_IF_ERROR(listing.status());
  return *listing == expected;
}

std::vector<FileDamage> CompareRefListings(const RefListing& of_git, const RefListing& of_store) {
  std::vector<FileDamage> damage;
  const auto tell = [&](const auto&... text) {
    if (damage.size() < kGitFindingsMax) damage.push_back({kRefsItem, absl::StrCat(text...)});
  };
  for (const auto& [name, value] : of_git) {
    const auto found = of_store.find(name);
    if (found == of_store.end()) {
      tell(name, ": git sees ", value, ", a transaction does not see it");
    } else if (found->second != value) {
      tell(name, ": git sees ", value, ", a transaction sees ", found->second);
    }
  }
  for (const auto& [name, value] : of_store) {
    if (!of_git.contains(name)) tell(name, ": a transaction sees ", value, ", git does not see it");
  }
  return damage;
}

}  // namespace repotxn::txn
