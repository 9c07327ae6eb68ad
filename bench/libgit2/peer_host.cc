#include "bench/libgit2/peer_host.h"

#include <fcntl.h>
#include <git2.h>
#include <git2/sys/commit.h>
#include <git2/sys/mempack.h>
#include <git2/sys/odb_backend.h>
#include <git2/sys/repository.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <map>
#include <set>
#include <unordered_set>
#include <utility>
#include <vector>

namespace repotxn::bench {
namespace {

void Must(int code) {
  if (code >= 0) return;
  const git_error* error = git_error_last();
  std::cerr << "libgit2: " << (error ? error->message : "unknown error") << '\n';
  std::_Exit(1);
}

bool IsFound(int code) {
  if (code != GIT_ENOTFOUND) Must(code);
  return code != GIT_ENOTFOUND;
}

struct FreeHandle {
  void operator()(git_annotated_commit* commit) const { git_annotated_commit_free(commit); }
  void operator()(git_blob* blob) const { git_blob_free(blob); }
  void operator()(git_commit* commit) const { git_commit_free(commit); }
  void operator()(git_diff* diff) const { git_diff_free(diff); }
  void operator()(git_index* index) const { git_index_free(index); }
  void operator()(git_index_conflict_iterator* conflicts) const {
    git_index_conflict_iterator_free(conflicts);
  }
  void operator()(git_odb* odb) const { git_odb_free(odb); }
  void operator()(git_packbuilder* builder) const { git_packbuilder_free(builder); }
  void operator()(git_rebase* rebase) const { git_rebase_free(rebase); }
  void operator()(git_reference* ref) const { git_reference_free(ref); }
  void operator()(git_reference_iterator* refs) const { git_reference_iterator_free(refs); }
  void operator()(git_repository* git) const { git_repository_free(git); }
  void operator()(git_signature* signature) const { git_signature_free(signature); }
  void operator()(git_tree* tree) const { git_tree_free(tree); }
};

template <typename T>
using Handle = std::unique_ptr<T, FreeHandle>;

// Calls a function that returns a handle through its first parameter.
template <typename T, typename... Parameters, typename... Arguments>
Handle<T> Own(int (*function)(T**, Parameters...), Arguments... arguments) {
  T* result = nullptr;
  Must(function(&result, arguments...));
  return Handle<T>(result);
}

absl::string_view BytesOf(const git_oid& id) {
  return {reinterpret_cast<const char*>(id.id), GIT_OID_RAWSZ};
}

git_oid ParseId(const std::string& hex) {
  git_oid id;
  Must(git_oid_fromstr(&id, hex.c_str()));
  return id;
}

// Returns the zero id if there is no such path.
git_oid IdAtPath(git_repository* git, const git_oid* root, const std::string& path,
                 git_filemode_t* mode = nullptr) {
  git_tree_entry* entry = nullptr;
  const auto tree = Own(git_tree_lookup, git, root);
  if (!IsFound(git_tree_entry_bypath(&entry, tree.get(), path.c_str()))) return {};
  const git_oid id = *git_tree_entry_id(entry);
  if (mode != nullptr) *mode = git_tree_entry_filemode(entry);
  git_tree_entry_free(entry);
  return id;
}

void SetGlobalOptions(const Workload& workload, Libgit2Setup setup) {
  Must(git_libgit2_init());
  Must(git_libgit2_opts(GIT_OPT_ENABLE_FSYNC_GITDIR, 1));
  Must(git_libgit2_opts(GIT_OPT_ENABLE_STRICT_HASH_VERIFICATION, 0));
  Must(git_libgit2_opts(GIT_OPT_ENABLE_STRICT_OBJECT_CREATION, 0));
  Must(git_libgit2_opts(GIT_OPT_DISABLE_PACK_KEEP_FILE_CHECKS, 1));
  Must(git_libgit2_opts(GIT_OPT_SET_OWNER_VALIDATION, 0));
  for (const auto level :
       {GIT_CONFIG_LEVEL_SYSTEM, GIT_CONFIG_LEVEL_XDG, GIT_CONFIG_LEVEL_GLOBAL}) {
    Must(git_libgit2_opts(GIT_OPT_SET_SEARCH_PATH, level, ""));
  }
  // A cache that ends with its request pays only if the request reads the same trees again.
  const bool caches = setup != Libgit2Setup::kReopened || workload.call == HostCall::kFileChanges;
  Must(git_libgit2_opts(GIT_OPT_ENABLE_CACHING, caches && workload.cache_bytes > 0 ? 1 : 0));
  Must(git_libgit2_opts(GIT_OPT_SET_CACHE_MAX_SIZE, ssize_t{workload.cache_bytes}));
  for (const auto type : {GIT_OBJECT_COMMIT, GIT_OBJECT_TREE, GIT_OBJECT_BLOB}) {
    Must(git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, type, size_t{kLargeCacheBytes}));
  }
}

// The default backends scan the directory of packs before they write any object, which gets slower
// with each new pack. These know only the packs that are there at the start.
void UseWriterBackends(git_repository* git, Libgit2Setup setup) {
  const std::string objects = std::string(git_repository_path(git)) + "objects";
  const auto odb = Own(git_odb_new);
  git_odb_backend* backend = nullptr;
  for (const auto& file : std::filesystem::directory_iterator(objects + "/pack")) {
    if (file.path().extension() != ".idx") continue;
    Must(git_odb_backend_one_pack(&backend, file.path().c_str()));
    Must(git_odb_add_backend(odb.get(), backend, /*priority=*/2));
  }
  if (setup == Libgit2Setup::kPack) {
    Must(git_mempack_new(&backend));
  } else {
    Must(git_odb_backend_loose(&backend, objects.c_str(), /*compression_level=*/1, /*do_fsync=*/1,
                               0, 0));
  }
  Must(git_odb_add_backend(odb.get(), backend, /*priority=*/1));
  Must(git_repository_set_odb(git, odb.get()));
}

// Only the objects along the path are new. git_mempack_dump() would pack the commit's whole tree.
void WritePackOfCommits(git_repository* git, const std::vector<git_oid>& commits,
                        const std::filesystem::path& changed_path) {
  std::vector<git_oid> ids = commits;
  for (const git_oid& commit : commits) {
    const git_oid tree = *git_commit_tree_id(Own(git_commit_lookup, git, &commit).get());
    ids.push_back(tree);
    for (auto path = changed_path; !path.empty(); path = path.parent_path())
      ids.push_back(IdAtPath(git, &tree, path));
  }
  const auto builder = Own(git_packbuilder_new, git);
  for (const git_oid& id : ids) Must(git_packbuilder_insert(builder.get(), &id, nullptr));
  Must(git_packbuilder_write(builder.get(), nullptr, 0, nullptr, nullptr));
}

void SyncPath(int (*sync)(int), const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd >= 0 && sync(fd) == 0 && close(fd) == 0) return;
  std::perror(path.c_str());
  std::_Exit(1);
}

void ServeRefs(git_repository* git, const std::string& prefix, AnswerDigest* answer) {
  const auto refs = prefix.empty()
                        ? Own(git_reference_iterator_new, git)
                        : Own(git_reference_iterator_glob_new, git, (prefix + "*").c_str());
  git_reference* ref = nullptr;
  for (int code = 0; (code = git_reference_next(&ref, refs.get())) != GIT_ITEROVER;) {
    Must(code);
    if (answer) answer->Add(git_reference_name(ref)).Add(BytesOf(*git_reference_target(ref)));
    git_reference_free(ref);
  }
}

void ServeFile(git_repository* git, const git_oid& at, const std::string& path,
               AnswerDigest* answer) {
  const auto commit = Own(git_commit_lookup, git, &at);
  const git_oid id = IdAtPath(git, git_commit_tree_id(commit.get()), path);
  const auto blob = Own(git_blob_lookup, git, &id);
  const auto* content = static_cast<const char*>(git_blob_rawcontent(blob.get()));
  UseContent({content, git_blob_rawsize(blob.get())}, answer);
}

void ServeTree(git_repository* git, const git_oid& at, const std::string& path,
               AnswerDigest* answer) {
  const auto commit = Own(git_commit_lookup, git, &at);
  const git_oid id = IdAtPath(git, git_commit_tree_id(commit.get()), path);
  const auto tree = Own(git_tree_lookup, git, &id);
  for (size_t n = 0; n < git_tree_entrycount(tree.get()); ++n) {
    const git_tree_entry* entry = git_tree_entry_byindex(tree.get(), n);
    const char* name = git_tree_entry_name(entry);
    if (answer) answer->Add(name).Add(BytesOf(*git_tree_entry_id(entry)));
  }
}

Handle<git_index> MergeIntoIndex(git_repository* git, const git_oid& ours, const git_oid& theirs) {
  git_merge_options options;
  Must(git_merge_options_init(&options, GIT_MERGE_OPTIONS_VERSION));
  options.flags |= GIT_MERGE_SKIP_REUC;
  return Own(git_merge_commits, git, Own(git_commit_lookup, git, &ours).get(),
             Own(git_commit_lookup, git, &theirs).get(), &options);
}

void ServeConflicts(git_repository* git, const git_oid& ours, const git_oid& theirs,
                    AnswerDigest* answer) {
  const auto index = MergeIntoIndex(git, ours, theirs);
  const auto conflicts = Own(git_index_conflict_iterator_new, index.get());
  const git_index_entry *base = nullptr, *our = nullptr, *their = nullptr;
  while (git_index_conflict_next(&base, &our, &their, conflicts.get()) == 0) {
    if (answer) answer->Add(our->path);
  }
}

void ServeComparison(git_repository* git, const git_oid& one, const git_oid& other, HostCall call,
                     AnswerDigest* answer) {
  if (call == HostCall::kAheadBehind) {
    size_t ahead = 0, behind = 0;
    Must(git_graph_ahead_behind(&ahead, &behind, git, &one, &other));
    if (answer) answer->Add(static_cast<int64_t>(ahead)).Add(static_cast<int64_t>(behind));
    return;
  }
  const auto tree_of = [git](const git_oid& id) {
    return Own(git_commit_tree, Own(git_commit_lookup, git, &id).get());
  };
  git_diff_options options;
  Must(git_diff_options_init(&options, GIT_DIFF_OPTIONS_VERSION));
  options.flags = GIT_DIFF_SKIP_BINARY_CHECK | GIT_DIFF_INCLUDE_TYPECHANGE;
  const auto diff =
      Own(git_diff_tree_to_tree, git, tree_of(one).get(), tree_of(other).get(), &options);
  if (call == HostCall::kRenamedFiles) Must(git_diff_find_similar(diff.get(), nullptr));
  if (!answer) return;
  // libgit2 finds other renames than Git, so only the paths are compared.
  std::set<std::string> paths = {""};
  for (size_t n = 0; n < git_diff_num_deltas(diff.get()); ++n) {
    const git_diff_delta* const delta = git_diff_get_delta(diff.get(), n);
    paths.emplace(delta->old_file.path);
    paths.emplace(delta->new_file.path);
  }
  for (const std::string& path : paths) answer->Add(path);
}

void ServeLog(git_repository* git, git_oid at, AnswerDigest* answer) {
  for (int n = 0; n < kLogCommits; ++n) {
    const auto handle = Own(git_commit_lookup, git, &at);
    const git_commit* commit = handle.get();
    if (answer) {
      // Names and addresses are left out, because libgit2 trims their punctuation.
      answer->Add(BytesOf(*git_commit_tree_id(commit))).Add(git_commit_message_raw(commit));
      answer->Add(git_commit_author(commit)->when.time).Add(git_commit_time(commit));
      for (unsigned parent = 0; parent < git_commit_parentcount(commit); ++parent) {
        answer->Add(BytesOf(*git_commit_parent_id(commit, parent)));
      }
    }
    at = *git_commit_parent_id(commit, 0);
  }
}

// A commit, and what it has at one path.
struct CommitAtPath {
  CommitAtPath(git_repository* git, const git_oid& id, const std::string& path)
      : commit(Own(git_commit_lookup, git, &id)) {
    file = IdAtPath(git, git_commit_tree_id(commit.get()), path, &mode);
  }
  bool HasFileOf(const CommitAtPath& other) const {
    return git_oid_equal(&file, &other.file) != 0 && mode == other.mode;
  }
  absl::string_view id() const { return BytesOf(*git_commit_id(commit.get())); }

  Handle<git_commit> commit;
  git_filemode_t mode = GIT_FILEMODE_UNREADABLE;
  git_oid file;
};

void ServeFileChanges(git_repository* git, const git_oid& tip, const std::string& path,
                      AnswerDigest* answer) {
  CommitAtPath at(git, tip, path);
  for (int n = 0; n < kChangesCommits; ++n) {
    CommitAtPath parent(git, *git_commit_parent_id(at.commit.get(), 0), path);
    if (answer && !at.HasFileOf(parent)) answer->Add(at.id());
    at = std::move(parent);
  }
}

// libgit2 has no log of a path. As Git does, this follows only the first parent with the same file.
void ServeFileHistory(git_repository* git, const git_oid& tip, const std::string& path,
                      AnswerDigest* answer) {
  std::multimap<git_time_t, CommitAtPath, std::greater<>> queue;
  std::unordered_set<std::string> seen;
  const auto add = [&](CommitAtPath commit) {
    const git_time_t time = git_commit_time(commit.commit.get());
    if (seen.emplace(commit.id()).second) queue.emplace(time, std::move(commit));
  };
  add({git, tip, path});
  std::vector<CommitAtPath> parents;
  for (int listed = 0; listed < kHistoryCommits && !queue.empty(); parents.clear()) {
    const CommitAtPath at = std::move(queue.extract(queue.begin()).mapped());
    const unsigned count = git_commit_parentcount(at.commit.get());
    bool changes = count > 0 || git_oid_is_zero(&at.file) == 0;
    for (unsigned n = 0; n < count && changes; ++n) {
      CommitAtPath parent(git, *git_commit_parent_id(at.commit.get(), n), path);
      changes = !at.HasFileOf(parent);
      if (!changes) parents.clear();
      parents.push_back(std::move(parent));
    }
    for (CommitAtPath& parent : parents) add(std::move(parent));
    listed += changes ? 1 : 0;
    if (changes && answer) answer->Add(at.id());
  }
}

class Libgit2Host final : public Host {
 public:
  Libgit2Host(const Workload& workload, Libgit2Setup setup, const std::string& directory)
      : Host(workload.threads),
        workload_(workload),
        setup_(setup),
        directory_(directory + "/"),
        empty_template_(directory_ + "template"),
        open_(static_cast<size_t>(workload.threads)) {
    std::filesystem::create_directory(empty_template_);
    for (int thread = 0; thread < workload.threads; ++thread) {
      for (int n = 0; n < workload.repositories_a_thread(); ++n) {
        const int repository = workload.RepositoryOf(thread, n);
        Handle<git_repository>& git = open_[static_cast<size_t>(thread)][repository];
        git = Own(git_repository_open_bare, (directory_ + std::to_string(repository)).c_str());
        if (workload.writes()) UseWriterBackends(git.get(), setup);
        // While one handle has loaded a pack, reopened ones share its mappings and delta bases.
        Own(git_repository_odb, git.get());
      }
    }
  }

 private:
  absl::Status Serve(int thread, int64_t number, AnswerDigest* answer) override {
    git_repository* git =
        open_[static_cast<size_t>(thread)].at(workload_.RepositoryOf(thread, number)).get();
    if (workload_.call == HostCall::kCreate) {
      Create(directory_ + NewRepositoryName(thread, number), answer);
    } else if (workload_.writes()) {
      const git_oid tip = MoveBranch(git, thread, number);
      if (answer) answer->Add(BytesOf(tip));
    } else if (setup_ == Libgit2Setup::kKeptOpen) {
      Read(git, workload_.RequestAt(number), answer);
    } else {
      const auto reopened = Own(git_repository_open_bare, git_repository_path(git));
      Read(reopened.get(), workload_.RequestAt(number), answer);
    }
    return absl::OkStatus();
  }

  void Create(const std::string& path, AnswerDigest* answer) const {
    git_repository_init_options options;
    Must(git_repository_init_options_init(&options, GIT_REPOSITORY_INIT_OPTIONS_VERSION));
    options.flags = GIT_REPOSITORY_INIT_BARE | GIT_REPOSITORY_INIT_MKDIR |
                    GIT_REPOSITORY_INIT_NO_REINIT | GIT_REPOSITORY_INIT_EXTERNAL_TEMPLATE;
    options.template_path = empty_template_.c_str();
    options.initial_head = kMainBranch;
    const auto git = Own(git_repository_init_ext, path.c_str(), &options);
    // libgit2 syncs no part of a new repository, whatever its options say.
    if (setup_ == Libgit2Setup::kSyncfs) {
      SyncPath(syncfs, path);
    } else {
      for (const char* part : {"/HEAD", "/config", "/objects", "/refs", "", "/.."})
        SyncPath(fsync, path + part);
    }
    if (answer)
      answer->Add(
          git_reference_symbolic_target(Own(git_reference_lookup, git.get(), "HEAD").get()));
  }

  void Read(git_repository* git, const HostRequest& request, AnswerDigest* answer) const {
    if (workload_.call == HostCall::kListRefs) return ServeRefs(git, request.name, answer);
    git_oid at;
    Must(request.commit.empty() ? git_reference_name_to_id(&at, git, kMainBranch)
                                : git_oid_fromstr(&at, request.commit.c_str()));
    if (workload_.call == HostCall::kReadFile) return ServeFile(git, at, request.name, answer);
    if (workload_.call == HostCall::kListTree) return ServeTree(git, at, request.name, answer);
    if (workload_.call == HostCall::kLog) return ServeLog(git, at, answer);
    if (workload_.call == HostCall::kFileChanges)
      return ServeFileChanges(git, at, request.name, answer);
    if (workload_.call == HostCall::kFileHistory)
      return ServeFileHistory(git, at, request.name, answer);
    const git_oid ancestor = ParseId(request.name);
    if (workload_.call == HostCall::kConflict) return ServeConflicts(git, at, ancestor, answer);
    if (workload_.call >= HostCall::kAheadBehind)
      return ServeComparison(git, at, ancestor, workload_.call, answer);
    if (workload_.call == HostCall::kMergeBase) {
      git_oid base;
      Must(git_merge_base(&base, git, &at, &ancestor));
      if (answer) answer->Add(BytesOf(base));
      return;
    }
    const int descends = git_graph_descendant_of(git, &at, &ancestor);
    if (answer) answer->Add(descends);
  }

  git_oid MoveBranch(git_repository* git, int thread, int64_t number) const {
    const HostRequest& request = workload_.RequestAt(number);
    const std::string branch = BranchOfThread(thread);
    git_oid old, tip;
    const git_oid* parent = nullptr;
    if (workload_.call == HostCall::kMoveRef) {
      tip = ParseId(request.commit);
    } else if (workload_.call == HostCall::kMerge) {
      tip = Merge(git, ParseId(request.commit), ParseId(request.name), number);
    } else if (workload_.call == HostCall::kPick) {
      tip = Pick(git, ParseId(request.commit), ParseId(request.name), number);
    } else if (workload_.call == HostCall::kRebase) {
      tip = Rebase(git, ParseId(request.commit), ParseId(request.name), number);
    } else {
      if (IsFound(git_reference_name_to_id(&old, git, branch.c_str()))) parent = &old;
      tip = ChangeFile(git, parent, request.name, NewFileContent(thread, number), number);
    }
    Own(git_reference_create_matching, git, branch.c_str(), &tip, /*force*/ 1, parent, nullptr);
    return tip;
  }

  git_oid ChangeFile(git_repository* git, const git_oid* parent, const std::string& path,
                     const std::string& content, int64_t number) const {
    Handle<git_tree> base;
    std::vector<const git_oid*> parents;
    if (parent) {
      base = Own(git_commit_tree, Own(git_commit_lookup, git, parent).get());
      parents.push_back(parent);
    }
    git_tree_update update{GIT_TREE_UPDATE_UPSERT, {}, GIT_FILEMODE_BLOB, path.c_str()};
    Must(git_blob_create_from_buffer(&update.id, git, content.data(), content.size()));
    git_oid tree;
    Must(git_tree_create_updated(&tree, git, base.get(), 1, &update));
    return WriteCommit(git, tree, parents, path, number);
  }

  git_oid Merge(git_repository* git, const git_oid& ours, const git_oid& theirs,
                int64_t number) const {
    const auto index = MergeIntoIndex(git, ours, theirs);
    git_oid tree;
    Must(git_index_write_tree_to(&tree, index.get(), git));
    return WriteCommit(git, tree, {&ours, &theirs}, kMergedFile, number);
  }

  git_oid Pick(git_repository* git, const git_oid& onto, const git_oid& picked,
               int64_t number) const {
    git_merge_options options;
    Must(git_merge_options_init(&options, GIT_MERGE_OPTIONS_VERSION));
    options.flags |= GIT_MERGE_SKIP_REUC;
    const auto original = Own(git_commit_lookup, git, &picked);
    const auto index = Own(git_cherrypick_commit, git, original.get(),
                           Own(git_commit_lookup, git, &onto).get(), 0U, &options);
    git_oid tree, commit;
    Must(git_index_write_tree_to(&tree, index.get(), git));
    const auto committer =
        Own(git_signature_new, kAuthorName, kAuthorEmail, kFirstCommitTime + number, 0);
    const git_oid* parent = &onto;
    Must(git_commit_create_from_ids(&commit, git, nullptr, git_commit_author(original.get()),
                                    committer.get(), nullptr, git_commit_message(original.get()),
                                    &tree, 1, &parent));
    if (setup_ == Libgit2Setup::kPack) WritePackOfCommits(git, {commit}, kMergedFile);
    return commit;
  }

  git_oid Rebase(git_repository* git, const git_oid& onto, const git_oid& head,
                 int64_t number) const {
    git_rebase_options options;
    Must(git_rebase_options_init(&options, GIT_REBASE_OPTIONS_VERSION));
    options.inmemory = 1;
    options.merge_options.flags |= GIT_MERGE_SKIP_REUC;
    const auto rebase =
        Own(git_rebase_init, git, Own(git_annotated_commit_lookup, git, &head).get(),
            Own(git_annotated_commit_lookup, git, &onto).get(), nullptr, &options);
    const auto committer =
        Own(git_signature_new, kAuthorName, kAuthorEmail, kFirstCommitTime + number, 0);
    std::vector<git_oid> commits(git_rebase_operation_entrycount(rebase.get()));
    for (git_oid& commit : commits) {
      git_rebase_operation* step = nullptr;
      Must(git_rebase_next(&step, rebase.get()));
      Must(git_rebase_commit(&commit, rebase.get(), nullptr, committer.get(), nullptr, nullptr));
    }
    if (setup_ == Libgit2Setup::kPack) WritePackOfCommits(git, commits, kMergedFile);
    return commits.back();
  }

  git_oid WriteCommit(git_repository* git, const git_oid& tree, std::vector<const git_oid*> parents,
                      const std::string& changed_path, int64_t number) const {
    const auto author =
        Own(git_signature_new, kAuthorName, kAuthorEmail, kFirstCommitTime + number, 0);
    git_oid commit;
    Must(git_commit_create_from_ids(&commit, git, nullptr, author.get(), author.get(), nullptr,
                                    kCommitMessage, &tree, parents.size(), parents.data()));
    if (setup_ == Libgit2Setup::kPack) WritePackOfCommits(git, {commit}, changed_path);
    return commit;
  }

  const Workload workload_;
  const Libgit2Setup setup_;
  const std::string directory_, empty_template_;
  // Threads may not share a handle, so each has its own for each of its repositories.
  std::vector<std::map<int, Handle<git_repository>>> open_;
};

}  // namespace

std::unique_ptr<Host> NewLibgit2Host(const Workload& workload, Libgit2Setup setup,
                                     const std::string& directory) {
  SetGlobalOptions(workload, setup);
  return std::make_unique<Libgit2Host>(workload, setup, directory);
}

}  // namespace repotxn::bench
