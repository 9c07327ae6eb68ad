#include "services/expunge/fork_network.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "objects/repack/object_packing.h"
#include "services/expunge/reached_objects.h"
#include "storage/status_macros.h"
#include "txn/staging/live_objects.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::expunge {
namespace {

// Trees have far more links than memory can hold. Those beyond this bound are read again.
constexpr size_t kTreeLinksKeptMax = 500'000;
constexpr size_t kSharersShownMax = 20;

// The named objects and all that refer to them, directly or not.
class Referrers {
 public:
  explicit Referrers(const std::vector<ObjectId>& named) : found_(named.begin(), named.end()) {}

  // Returns false if the object has to be shown again once more referrers are known.
  bool Take(const ObjectId& oid, objects::ObjectType type, absl::Span<const ObjectId> links) {
    if (std::ranges::any_of(links, [this](const ObjectId& link) { return Has(link); })) {
      Add(oid);
      return true;
    }
    // The links of commits are always kept, since a history would take one pass for each commit.
    if (type == objects::ObjectType::kTree) {
      if (tree_links_ + links.size() > kTreeLinksKeptMax) return false;
      tree_links_ += links.size();
    }
    for (const ObjectId& link : links) named_by_[link].push_back(oid);
    return true;
  }

  bool Has(const ObjectId& oid) const { return found_.contains(oid); }
  const absl::flat_hash_set<ObjectId>& found() const { return found_; }

 private:
  void Add(const ObjectId& first) {
    for (std::vector<ObjectId> stack = {first}; !stack.empty();) {
      const ObjectId oid = stack.back();
      stack.pop_back();
      found_.insert(oid);
      if (const auto node = named_by_.extract(oid))
        stack.insert(stack.end(), node.mapped().begin(), node.mapped().end());
    }
  }

  absl::flat_hash_set<ObjectId> found_;
  absl::flat_hash_map<ObjectId, std::vector<ObjectId>> named_by_;
  size_t tree_links_ = 0;
};

class Surveyor {
 public:
  Surveyor(const StoreParts& parts, const std::vector<ObjectId>& named,
           const std::vector<ObjectId>& reached, storage::CancellationToken cancellation)
      : parts_(parts), named_(named), limit_{.cancellation = std::move(cancellation)} {
    survey_.reached = reached;
  }

  absl::StatusOr<NetworkSurvey> Run(const RepositoryId& id) {
    REPOTXN_ASSIGN_OR_RETURN(survey_.members, ListForkNetwork(*parts_.state, id));
    absl::Status searched = Search();
    if (searched.ok()) return std::move(survey_);
    // A purge on request does not wait for readers, to whom the missing files look like damage.
    for (const NetworkMember& member : survey_.members) {
      if (parts_.state->WasPurgedAfter(member.id, wal::Lsn::Zero()).value_or(false))
        return absl::AbortedError("a repository of the fork network was purged meanwhile");
    }
    return searched;
  }

 private:
  struct OwnObjects {
    FileHold hold;
    std::shared_ptr<RepositoryState> state;
    std::unique_ptr<objects::ObjectSet> set;
  };

  absl::Status Search() {
    REPOTXN_ASSIGN_OR_RETURN(survey_.absent, SearchFor(named_));
    std::vector<ObjectId> roots(not_blobs_.begin(), not_blobs_.end());
    if (!survey_.holders.empty() || (roots.empty() && survey_.reached.empty()))
      return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(AddReachedBy(roots));
    meant_ = referrers_.found();
    meant_.insert(survey_.reached.begin(), survey_.reached.end());
    // The later commits go too, and nothing would lead to their versions of a secret file then.
    // Another history that one of them has merged is not meant.
    std::vector<ObjectId> later(descendants_.found().begin(), descendants_.found().end());
    std::erase_if(later, [this](const ObjectId& oid) { return IsNamed(oid); });
    if (!later.empty()) REPOTXN_RETURN_IF_ERROR(AddReachedBy(later));
    if (survey_.reached.empty()) return absl::OkStatus();

    std::vector<ObjectId> all = named_;
    all.insert(all.end(), survey_.reached.begin(), survey_.reached.end());
    return SearchFor(all).status();
  }

  bool IsNamed(const ObjectId& oid) const { return std::ranges::binary_search(named_, oid); }

  absl::Status AddReachedBy(std::vector<ObjectId> roots) {
    std::ranges::sort(roots);
    REPOTXN_ASSIGN_OR_RETURN(survey_.reached, FindReachedObjects(parts_, survey_.members, roots,
                                                                 survey_.reached, limit_));
    std::erase_if(survey_.reached, [this](const ObjectId& oid) { return IsNamed(oid); });
    return absl::OkStatus();
  }

  // Sets the targets and holders, and returns those of `objects` that no member has.
  absl::StatusOr<std::vector<ObjectId>> SearchFor(const std::vector<ObjectId>& objects) {
    referrers_ = Referrers(objects);
    survey_.targets.clear();
    std::set<ObjectId> absent(objects.begin(), objects.end());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<NetworkMember> users,
                             MembersThatSeeAny(objects, &absent));
    // A member without an entry has all of its objects read.
    std::map<RepositoryId, std::string> to_read;
    for (size_t known = 0; known != referrers_.found().size();) {
      known = referrers_.found().size();
      for (const NetworkMember& user : users) REPOTXN_RETURN_IF_ERROR(ReadLinks(user, &to_read));
    }
    for (const NetworkMember& user : users) REPOTXN_RETURN_IF_ERROR(Judge(user));
    return std::vector(absent.begin(), absent.end());
  }

  absl::StatusOr<OwnObjects> Open(const NetworkMember& member) {
    REPOTXN_RETURN_IF_ERROR(limit_.Check());
    CommittedState& state = *parts_.state;
    OwnObjects own;
    REPOTXN_ASSIGN_OR_RETURN(
        own.hold, state.Hold({member.id}, {HoldOwner::kUpkeep, {PackUse::kClient, limit_}}));
    own.state = state.OpenState(member.id, member.row);
    REPOTXN_ASSIGN_OR_RETURN(
        own.set,
        objects::ObjectSet::Open(*state.file_system(), {own.state->directory() / "objects"},
                                 member.row.format, state.packs().Lister()));
    return own;
  }

  // No other member can refer to the objects, because a repository has all that it refers to.
  absl::StatusOr<std::vector<NetworkMember>> MembersThatSeeAny(const std::vector<ObjectId>& objects,
                                                               std::set<ObjectId>* absent) {
    std::set<RepositoryId> owners;
    for (const NetworkMember& member : survey_.members) {
      REPOTXN_ASSIGN_OR_RETURN(const OwnObjects own, Open(member));
      for (const ObjectId& oid : objects) {
        REPOTXN_ASSIGN_OR_RETURN(const bool is_there, own.set->Holds(oid));
        if (!is_there) continue;
        owners.insert(member.id);
        absent->erase(oid);
      }
    }
    std::vector<NetworkMember> users = survey_.members;
    std::erase_if(users, [&](const NetworkMember& member) {
      return std::ranges::none_of(member.chain,
                                  [&](const auto& id) { return owners.contains(id); });
    });
    return users;
  }

  absl::Status ReadLinks(const NetworkMember& member,
                         std::map<RepositoryId, std::string>* to_read) {
    const auto [entry, is_first] = to_read->try_emplace(member.id);
    std::string& again = entry->second;
    if (!is_first && again.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const OwnObjects own, Open(member));
    if (own.set->count() == 0) return absl::OkStatus();
    storage::FileSystem& fs = *parts_.root->file_system();
    const TransactionId id = parts_.pipeline->NewOwnManifest().transaction_id;
    REPOTXN_ASSIGN_OR_RETURN(const auto staged,
                             parts_.stager->StageObjectsOf(id, own.state, member.row.format));
    objects::InputSource ids =
        is_first ? own.set->HexLines() : objects::TextSource(std::exchange(again, {}));
    return objects::ScanLinksIn(
        fs, staged->directory(), PackingOptions(*parts_.state, member.row.format, limit_),
        std::move(ids),
        [&](const ObjectId& oid, objects::ObjectType type, absl::Span<const ObjectId> links) {
          if (IsNamed(oid)) not_blobs_.insert(oid);
          // The first link of a commit is its tree.
          if (meant_.empty() && type == objects::ObjectType::kCommit)
            descendants_.Take(oid, type, links.subspan(1));
          if (!meant_.empty() && type != objects::ObjectType::kTree && !meant_.contains(oid))
            unmeant_.insert(oid);
          if (!referrers_.Take(oid, type, links)) absl::StrAppend(&again, oid.ToHex(), "\n");
          return absl::OkStatus();
        });
  }

  absl::StatusOr<std::vector<std::string>> RefsThatReachAny(RepositoryState& repository) {
    const ScopedSnapshot snapshot(parts_.state->registry());
    REPOTXN_RETURN_IF_ERROR(repository.CheckRefsAreReadable(snapshot.lsn()));
    const auto reaches = [this](const refs::RefValue& value) {
      return value.is_object() && referrers_.Has(value.oid());
    };
    std::vector<std::string> names;
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                             repository.ReadRef(refs::RefName::Head(), snapshot.lsn()));
    if (reaches(head)) names.emplace_back("HEAD");
    REPOTXN_ASSIGN_OR_RETURN(const auto listed, repository.ListRefs("", snapshot.lsn()));
    for (const refs::NamedRef& ref : listed) {
      if (reaches(ref.value)) names.emplace_back(ref.name.text());
    }
    return names;
  }

  // Removing such a commit would take a history that nobody has named. Keeping it would keep files
  // that may be the secret, as after `git commit --amend`.
  void NameSharers(const NetworkSurvey::Target& target) {
    std::vector<std::string> ids;
    for (const ObjectId& oid : target.objects) {
      if (unmeant_.contains(oid)) ids.push_back(oid.ToHex());
    }
    if (ids.empty()) return;
    std::ranges::sort(ids);
    const size_t more = ids.size() - std::min(ids.size(), kSharersShownMax);
    ids.resize(ids.size() - more);
    survey_.holders.push_back(
        {ExpungeHolder::Kind::kRepository, target.member.row.path,
         absl::StrCat("other unreachable commits or tags share their files or history; name those "
                      "too, or name only the ids of the secret files. They are ",
                      absl::StrJoin(ids, " "),
                      more > 0 ? absl::StrCat(" and ", more, " more") : "")});
  }

  absl::Status Judge(const NetworkMember& member) {
    REPOTXN_ASSIGN_OR_RETURN(const OwnObjects own, Open(member));
    NetworkSurvey::Target target{member, {}};
    for (const ObjectId& oid : referrers_.found()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_own, own.set->Holds(oid));
      if (is_own) target.objects.push_back(oid);
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto names, RefsThatReachAny(*own.state));
    if (member.row.is_removed()) {
      if (!names.empty() || !target.objects.empty())
        survey_.holders.push_back(DeletedForkHolder(member.id, member.row));
      return absl::OkStatus();
    }
    for (const std::string& name : names)
      survey_.holders.push_back({ExpungeHolder::Kind::kRef, member.row.path, name});
    if (target.objects.empty()) return absl::OkStatus();
    if (names.empty()) NameSharers(target);
    REPOTXN_ASSIGN_OR_RETURN(
        const auto loose,
        objects::ListLooseObjects(*parts_.root->file_system(), own.state->directory() / "objects",
                                  member.row.format));
    target.has_loose_objects = !loose.empty();
    survey_.targets.push_back(std::move(target));
    return absl::OkStatus();
  }

  const StoreParts& parts_;
  const std::vector<ObjectId>& named_;
  const storage::WaitLimit limit_;
  Referrers referrers_{named_};
  Referrers descendants_{named_};  // By parents alone.
  std::set<ObjectId> not_blobs_;   // Of the named objects.
  // Once there are reached objects: those with the named ones and their referrers, and all other
  // commits and tags.
  absl::flat_hash_set<ObjectId> meant_, unmeant_;
  NetworkSurvey survey_;
};

}  // namespace

absl::StatusOr<std::vector<NetworkMember>> ListForkNetwork(CommittedState& state,
                                                           const RepositoryId& id) {
  const ScopedSnapshot snapshot(state.registry());
  std::vector<NetworkMember> members;
  std::set<RepositoryId> seen = {id};
  for (std::vector<RepositoryId> stack = {id}; !stack.empty();) {
    const RepositoryId next = stack.back();
    stack.pop_back();
    REPOTXN_ASSIGN_OR_RETURN(const auto row, state.RowOf(next, snapshot.lsn()));
    if (!row) continue;
    REPOTXN_ASSIGN_OR_RETURN(auto neighbors, state.ChainOf(next, snapshot.lsn()));
    members.push_back({next, *row, neighbors});
    REPOTXN_ASSIGN_OR_RETURN(const auto links, state.LinksTo(next, snapshot.lsn()));
    for (const LinkRow& link : links) neighbors.push_back(link.member);
    for (const RepositoryId& neighbor : neighbors) {
      if (seen.insert(neighbor).second) stack.push_back(neighbor);
    }
  }
  // The chain of a borrower contains that of each of its pools.
  std::sort(members.begin(), members.end(), [](const NetworkMember& a, const NetworkMember& b) {
    if (a.chain.size() != b.chain.size()) return a.chain.size() > b.chain.size();
    return a.row.path < b.row.path;
  });
  return members;
}

absl::StatusOr<NetworkSurvey> SurveyForkNetwork(const StoreParts& parts, const RepositoryId& id,
                                                const std::vector<ObjectId>& named,
                                                const std::vector<ObjectId>& reached,
                                                const storage::CancellationToken& cancellation) {
  return Surveyor(parts, named, reached, cancellation).Run(id);
}

ExpungeHolder DeletedForkHolder(const RepositoryId& id, const RepositoryRow& row) {
  return {ExpungeHolder::Kind::kDeletedFork, row.path,
          absl::StrCat("remove it for good with `repo purge ", id.ToHex(), "`")};
}

}  // namespace repotxn::txn::expunge
