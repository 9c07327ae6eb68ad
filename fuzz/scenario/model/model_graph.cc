#include "fuzz/scenario/model/model_graph.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "fuzz/scenario/sample_objects.h"

namespace repotxn::scenario {

std::vector<std::string> PoolsOf(RowView& view, const std::string& repository) {
  view.Read(repository + ":repository");
  return absl::StrSplit(view.Read(repository + ":pools"), ' ', absl::SkipEmpty());
}

Names LiveMembersOf(RowView& view, const std::string& pool) {
  Names members;
  for (const auto& [member, state] : view.ReadUnder("member:" + pool + ":")) {
    if (state != kDeletedRow) members.insert(member);
  }
  return members;
}

Names ChainOf(RowView& view, const std::string& repository) {
  Names chain = {repository};
  for (const std::string& pool : PoolsOf(view, repository)) chain.merge(ChainOf(view, pool));
  return chain;
}

Names UsersOf(RowView& view, const std::string& repository) {
  Names users = {repository};
  for (const auto& row : view.ReadUnder("member:" + repository + ":"))
    users.merge(UsersOf(view, row.first));
  return users;
}

Names NetworkOf(RowView& view, const std::string& repository) {
  Names network = {repository};
  for (size_t known = 0; known != network.size();) {
    known = network.size();
    for (const std::string& member : Names(network)) {
      network.merge(ChainOf(view, member));
      network.merge(UsersOf(view, member));
    }
  }
  return network;
}

int DepthBelow(RowView& view, const std::string& repository) {
  int depth = 0;
  for (const std::string& pool : PoolsOf(view, repository))
    depth = std::max(depth, 1 + DepthBelow(view, pool));
  return depth;
}

int DepthAbove(RowView& view, const std::string& repository) {
  // The number of directories on a borrower's chain is limited too, so its chain is read.
  ChainOf(view, repository);
  int depth = 0;
  for (const std::string& member : LiveMembersOf(view, repository))
    depth = std::max(depth, 1 + DepthAbove(view, member));
  return depth;
}

void AddReachable(const std::string& object, Names* objects) {
  for (const SampleObject* each = FindSample(object); each != nullptr;
       each = FindSample(each->parent))
    objects->insert(each->name);
}

Names PeekChain(const RowView& view, const std::string& repository) {
  Names chain = {repository};
  const std::vector<std::string> pools =
      absl::StrSplit(view.Peek(repository + ":pools"), ' ', absl::SkipEmpty());
  for (const std::string& pool : pools) chain.merge(PeekChain(view, pool));
  return chain;
}

Names RequiredObjects(const RowView& view, const Names& repositories) {
  Names objects;
  for (const std::string& repository : repositories) {
    for (const auto& ref : view.PeekUnder(repository + ":ref:")) AddReachable(ref.second, &objects);
    for (const auto& [object, state] : view.PeekUnder(repository + ":object:")) {
      if (state != kOptionalObject) AddReachable(object, &objects);
    }
  }
  return objects;
}

Names PossibleObjects(const RowView& view, const Names& repositories) {
  Names objects;
  for (const std::string& repository : repositories) {
    for (const auto& row : view.PeekUnder(repository + ":object:")) objects.insert(row.first);
  }
  return objects;
}

Names ReachedObjects(const RowView& view, const Names& repositories) {
  Names objects = RequiredObjects(view, repositories);
  objects.merge(RequiredObjects(RowView(&view.base()), repositories));
  for (const std::string& object : PossibleObjects(view, repositories))
    AddReachable(object, &objects);
  return objects;
}

Names RememberedObjects(const RowView& view, const Names& repositories) {
  Names objects;
  for (const std::string& repository : repositories) {
    for (const char* log : {":first:", ":logged:"}) {
      for (const auto& row : view.PeekUnder(repository + log)) AddReachable(row.first, &objects);
    }
  }
  return objects;
}

Names RecentlyLogged(const RowView& view, const Names& users, absl::Duration clock) {
  Names objects;
  for (const std::string& user : users) {
    if (MayBePurged(view.base(), user, clock)) continue;
    for (const auto& [object, text] : view.PeekUnder(user + ":logged:")) {
      absl::Duration time;
      if (absl::ParseDuration(text, &time) && clock < time + kHistoryObjectsKept)
        objects.insert(object);
    }
  }
  return objects;
}

bool MayJoinNetwork(Verb verb) {
  using enum Verb;
  return verb == kJoinNetwork || verb == kFork || verb == kForkAs || verb == kForkRefs ||
         verb == kForkNetwork || verb == kUndelete;
}

bool MayBePurged(const Rows& rows, const std::string& repository, absl::Duration clock) {
  if (IsNetwork(repository)) {
    return std::ranges::all_of(RowsUnder(rows, MemberRow(repository, "")), [&](const auto& member) {
      return MayBePurged(rows, member.first, clock);
    });
  }
  const auto row = rows.find(repository + ":deleted-at");
  absl::Duration deleted_at;
  return row != rows.end() && absl::ParseDuration(row->second, &deleted_at) &&
         clock >= deleted_at + kUndeleteRetention;
}

Names RepositoriesIn(const Rows& rows) {
  Names repositories;
  for (const auto& [key, value] : rows) {
    const size_t colon = key.find(':');
    if (key.compare(colon, std::string::npos, ":repository") == 0 && !key.starts_with("path:"))
      repositories.insert(key.substr(0, colon));
  }
  return repositories;
}

}  // namespace repotxn::scenario
