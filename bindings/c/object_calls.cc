// Git objects in the C interface.
#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"
#include "txn/stored_objects.h"

namespace repotxn::capi {
namespace {

static_assert(REPOTXN_COMMIT == static_cast<int>(objects::ObjectType::kCommit));
static_assert(REPOTXN_TAG == static_cast<int>(objects::ObjectType::kTag));

// Reads the object `oid` with one of the methods of StoredObjects.
template <typename T, typename Objects>
absl::StatusOr<T> ReadWith(absl::StatusOr<T> (Objects::*read)(const ObjectId&), repotxn_tx* tx,
                           const repotxn_id& repository, const repotxn_oid& oid) {
  Input in;
  const ObjectId id = in.Oid("oid", oid);
  REPOTXN_RETURN_IF_ERROR(in.status());
  REPOTXN_ASSIGN_OR_RETURN(auto* git,
                           txn::StoredObjects::Of(tx->transaction, RepositoryOf(repository)));
  return (git->*read)(id);
}

// The objects of the repository, once the arguments that `in` has converted are known to be good.
absl::StatusOr<txn::RepositoryObjects*> ObjectsAfter(const Input& in, repotxn_tx* tx,
                                                     const repotxn_id& repository) {
  REPOTXN_RETURN_IF_ERROR(in.status());
  return tx->transaction.Objects(RepositoryOf(repository));
}

repotxn_identity IdentityOut(Output& out, const objects::Identity& who) {
  return {out.Bytes(who.name), out.Bytes(who.email), who.time, out.Bytes(who.timezone)};
}

objects::TreeEdit EditOf(Input& in, const repotxn_edit& given) {
  // Someone who means to change only the mode must not empty the file.
  const bool has_source = given.content.data != nullptr || given.oid.hex[0] != 0;
  in.Expect(given.mode == 0 || has_source || given.remove, "edit",
            "content or an object together with the mode");
  using enum objects::TreeEdit::Kind;
  objects::TreeEdit edit{kPut, in.Text("path", given.path), in.Text("content", given.content),
                         in.Oid("oid", given.oid)};
  in.Expect(!edit.content.empty() + !edit.oid.empty() + given.remove <= 1, "edit",
            "only one of content, an object and a removal");
  if (!edit.oid.empty()) edit.kind = kSet;
  if (given.remove) edit.kind = kRemove;
  if (given.mode != 0) edit.mode = static_cast<objects::EntryMode>(given.mode);
  return edit;
}

}  // namespace

extern "C" repotxn_error* repotxn_resolve(repotxn_tx* tx, repotxn_id repository,
                                          repotxn_bytes revision, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"revision", revision}, {"oid", oid}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* git, tx->transaction.Objects(RepositoryOf(repository)));
    return Deliver(git->Resolve(View(revision)), oid);
  });
}

extern "C" repotxn_error* repotxn_object_info(repotxn_tx* tx, repotxn_id repository,
                                              const repotxn_oid* oid, int32_t* type,
                                              int64_t* size) {
  return Call({{"tx", tx}, {"oid", oid}, {"type", type}, {"size", size}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto info,
                             ReadWith(&txn::RepositoryObjects::Info, tx, repository, *oid));
    *type = static_cast<int32_t>(info.type);
    *size = info.size;
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_object_read(repotxn_tx* tx, repotxn_id repository,
                                              const repotxn_oid* oid, repotxn_object** object) {
  return Call({{"tx", tx}, {"oid", oid}, {"object", object}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto raw,
                             ReadWith(&txn::RepositoryObjects::Read, tx, repository, *oid));
    Output out;
    const repotxn_bytes content = out.Hold(objects::ShareBytes(std::move(raw.content)));
    *object = out.Release(repotxn_object{static_cast<int32_t>(raw.type), content});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_object_write(repotxn_tx* tx, repotxn_id repository, int32_t type,
                                               repotxn_bytes content, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"content", content}, {"oid", oid}}, [&]() -> absl::Status {
    if (type < REPOTXN_COMMIT || type > REPOTXN_TAG) {
      return absl::InvalidArgumentError("invalid type: expected a commit, tree, blob or tag");
    }
    REPOTXN_ASSIGN_OR_RETURN(auto* git, tx->transaction.Objects(RepositoryOf(repository)));
    return Deliver(git->Write(static_cast<objects::ObjectType>(type), View(content)), oid);
  });
}

extern "C" repotxn_error* repotxn_blob_read(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_oid* oid, repotxn_write_fn write,
                                            void* context) {
  return Call({{"tx", tx}, {"oid", oid}, {"write", write}}, [&] {
    Input in;
    const ObjectId blob = in.Oid("oid", *oid);
    REPOTXN_RETURN_IF_ERROR(in.status());
    return txn::ReadBlobStream(tx->transaction, RepositoryOf(repository), blob,
                               SinkOf(write, context));
  });
}

extern "C" repotxn_error* repotxn_blob_write(repotxn_tx* tx, repotxn_id repository,
                                             repotxn_read_fn read, void* context,
                                             repotxn_oid* oid) {
  return Call({{"tx", tx}, {"read", read}, {"oid", oid}}, [&] {
    const txn::ByteSource source = SourceOf(read, context);
    return Deliver(txn::WriteBlobStream(tx->transaction, RepositoryOf(repository), source), oid);
  });
}

extern "C" repotxn_error* repotxn_commit_read(repotxn_tx* tx, repotxn_id repository,
                                              const repotxn_oid* oid, repotxn_commit** commit) {
  return Call({{"tx", tx}, {"oid", oid}, {"commit", commit}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found,
                             ReadWith(&txn::RepositoryObjects::ReadCommit, tx, repository, *oid));
    Output out;
    *commit =
        out.Release(repotxn_commit{sizeof(repotxn_commit), ToC(found.tree), out.Oids(found.parents),
                                   IdentityOut(out, found.author),
                                   IdentityOut(out, found.committer), out.Bytes(found.message)});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_commit_write(repotxn_tx* tx, repotxn_id repository,
                                               const repotxn_commit* commit, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"commit", commit}, {"oid", oid}}, [&]() -> absl::Status {
    Input in;
    const auto given = in.Sized("commit", commit);
    objects::Commit fields{.tree = in.Oid("tree", given.tree),
                           .message = in.Text("message", given.message)};
    std::tie(fields.author, fields.committer) = in.Identities(given.author, given.committer);
    fields.parents = in.Oids("parents", given.parents);
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    return Deliver(git->WriteCommit(fields), oid);
  });
}

extern "C" repotxn_error* repotxn_commit_log(repotxn_tx* tx, repotxn_id repository,
                                             const repotxn_oid* tip,
                                             const repotxn_log_options* options,
                                             repotxn_oids** commits) {
  return Call({{"tx", tx}, {"tip", tip}, {"commits", commits}}, [&]() -> absl::Status {
    Input in;
    const ObjectId start = in.Oid("tip", *tip);
    const auto given = in.Sized("options", options);
    objects::LogOptions how{.path = in.Text("path", given.path),
                            .follows_first_parent = given.follows_first_parent,
                            .skip = given.skip,
                            .exclude = in.Oids("exclude", given.exclude)};
    if (given.limit != 0) how.limit = given.limit;
    if (given.visits_max != 0) how.visits_max = given.visits_max;
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> listed, git->Log(start, how));
    Output out;
    *commits = out.Release(out.Oids(listed));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_commit_is_ancestor(repotxn_tx* tx, repotxn_id repository,
                                                     const repotxn_oid* ancestor,
                                                     const repotxn_oid* descendant,
                                                     bool* is_ancestor) {
  const auto body = [&]() -> absl::Status {
    Input in;
    const ObjectId older = in.Oid("ancestor", *ancestor), newer = in.Oid("descendant", *descendant);
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    return Deliver(git->IsAncestor(older, newer), is_ancestor);
  };
  return Call({{"tx", tx},
               {"ancestor", ancestor},
               {"descendant", descendant},
               {"is_ancestor", is_ancestor}},
              body);
}

extern "C" repotxn_error* repotxn_commit_ahead_behind(repotxn_tx* tx, repotxn_id repository,
                                                      const repotxn_oid* tip,
                                                      const repotxn_oid* base, int64_t limit,
                                                      repotxn_ahead_behind* counts) {
  return Call(
      {{"tx", tx}, {"tip", tip}, {"base", base}, {"counts", counts}}, [&]() -> absl::Status {
        Input in;
        const ObjectId one = in.Oid("tip", *tip), other = in.Oid("base", *base);
        REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
        REPOTXN_ASSIGN_OR_RETURN(const auto found,
                                 git->CountAheadBehind(one, other, limit != 0 ? limit : INT64_MAX));
        *counts = {found.ahead, found.behind};
        return absl::OkStatus();
      });
}

extern "C" repotxn_error* repotxn_tag_read(repotxn_tx* tx, repotxn_id repository,
                                           const repotxn_oid* oid, repotxn_tag** tag) {
  return Call({{"tx", tx}, {"oid", oid}, {"tag", tag}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found,
                             ReadWith(&txn::RepositoryObjects::ReadTag, tx, repository, *oid));
    Output out;
    *tag = out.Release(repotxn_tag{sizeof(repotxn_tag), ToC(found.target),
                                   static_cast<int32_t>(found.target_type), out.Bytes(found.name),
                                   IdentityOut(out, found.tagger.value_or(objects::Identity())),
                                   out.Bytes(found.message)});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_tag_write(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_tag* tag, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"tag", tag}, {"oid", oid}}, [&]() -> absl::Status {
    Input in;
    const auto given = in.Sized("tag", tag);
    const bool is_type = in.Expect(given.target_type >= 0 && given.target_type <= REPOTXN_TAG,
                                   "type", "a commit, tree, blob or tag");
    objects::Tag fields{in.Oid("target", given.target),
                        static_cast<objects::ObjectType>(is_type ? given.target_type : 0),
                        in.Text("name", given.name), in.Identity(given.tagger),
                        in.Text("message", given.message)};
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    if (given.target_type == 0) {
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo target, git->Info(fields.target));
      fields.target_type = target.type;
    }
    return Deliver(git->WriteTag(fields), oid);
  });
}

extern "C" repotxn_error* repotxn_path_find(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_oid* root, repotxn_bytes path,
                                            repotxn_tree_entry** entry) {
  return Call(
      {{"tx", tx}, {"root", root}, {"path", path}, {"entry", entry}}, [&]() -> absl::Status {
        Input in;
        const ObjectId start = in.Oid("root", *root);
        REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
        REPOTXN_ASSIGN_OR_RETURN(const objects::TreeEntry found, git->FindPath(start, View(path)));
        Output out;
        *entry = out.Release(repotxn_tree_entry{out.Bytes(found.name),
                                                static_cast<uint32_t>(found.mode), ToC(found.oid)});
        return absl::OkStatus();
      });
}

extern "C" repotxn_error* repotxn_path_read(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_oid* root, repotxn_bytes path,
                                            repotxn_bytes** content) {
  return Call({{"tx", tx}, {"root", root}, {"path", path}, {"content", content}},
              [&]() -> absl::Status {
                Input in;
                const ObjectId start = in.Oid("root", *root);
                REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
                REPOTXN_ASSIGN_OR_RETURN(std::string found, git->ReadPath(start, View(path)));
                Output out;
                *content = out.Release(out.Hold(objects::ShareBytes(std::move(found))));
                return absl::OkStatus();
              });
}

extern "C" repotxn_error* repotxn_tree_write(repotxn_tx* tx, repotxn_id repository,
                                             repotxn_tree tree, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"oid", oid}}, [&]() -> absl::Status {
    Input in;
    std::vector<objects::TreeEntry> entries;
    for (const repotxn_tree_entry& entry : in.Array("tree", tree.items, tree.count))
      entries.push_back(
          {in.Text("name", entry.name), objects::EntryMode{entry.mode}, in.Oid("oid", entry.oid)});
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    return Deliver(git->WriteTree(std::move(entries)), oid);
  });
}

extern "C" repotxn_error* repotxn_tree_read(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_oid* oid, repotxn_tree** tree) {
  return Call({{"tx", tx}, {"oid", oid}, {"tree", tree}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             ReadWith(&txn::StoredObjects::ListTree, tx, repository, *oid));
    Output out;
    out.Hold(entries.content());
    const auto* items = out.Array(entries, [](const objects::TreeListing::Entry& entry) {
      repotxn_tree_entry item = {Borrow(entry.name), static_cast<uint32_t>(entry.mode), {}};
      // As everywhere, the zero id becomes none.
      if (std::ranges::any_of(entry.id, std::identity()))
        repotxn::internal::WriteHex(entry.id, item.oid.hex);
      return item;
    });
    *tree = out.Release(repotxn_tree{items, entries.size()});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_tree_edit(repotxn_tx* tx, repotxn_id repository,
                                            const repotxn_oid* base, const repotxn_edit* edits,
                                            size_t count, repotxn_oid* oid) {
  return Call({{"tx", tx}, {"oid", oid}}, [&]() -> absl::Status {
    Input in;
    const ObjectId root = base != nullptr ? in.Oid("base", *base) : ObjectId();
    std::vector<objects::TreeEdit> changes;
    for (const auto& edit : in.Array("edits", edits, count)) changes.push_back(EditOf(in, edit));
    REPOTXN_ASSIGN_OR_RETURN(auto* git, ObjectsAfter(in, tx, repository));
    return Deliver(git->EditTree(root, changes), oid);
  });
}

}  // namespace repotxn::capi
