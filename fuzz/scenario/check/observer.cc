#include "fuzz/scenario/check/observer.h"

#include <climits>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/check/table_observer.h"
#include "fuzz/scenario/model/row_view.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"
#include "objects/git_child.h"
#include "objects/read/alternates.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

using storage::FileKind;
using storage::StorePath;

std::string JoinPath(const std::string& directory, const std::string& name) {
  return directory.empty() ? name : absl::StrCat(directory, "/", name);
}

class ApiReader {
 public:
  ApiReader(txn::Transaction* txn, const RepositoryNames* names, Rows* rows)
      : txn_(*txn), names_(*names), rows_(*rows) {}

  absl::Status ReadGroup(const std::string& group) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, txn_.ListGroup(group));
    for (const txn::GroupEntry& entry : entries) {
      const std::string path = JoinPath(group, entry.name);
      rows_["path:" + path] = entry.repository ? names_.NameOf(*entry.repository) : kGroupRow;
      REPOTXN_RETURN_IF_ERROR(entry.repository ? ReadRepository(*entry.repository)
                                               : ReadGroup(path));
    }
    return absl::OkStatus();
  }

  absl::Status ReadKeys(const std::string& name, const txn::KeySpace& space) {
    REPOTXN_ASSIGN_OR_RETURN(const auto keys, txn_.ScanKeys(space, "", "", INT_MAX));
    for (const auto& [key, value] : keys) rows_[absl::StrCat(name, ":key:", key)] = value;
    return absl::OkStatus();
  }

 private:
  absl::Status ReadRepository(const RepositoryId& id) {
    const std::string name = names_.NameOf(id);
    REPOTXN_ASSIGN_OR_RETURN(const auto head, txn_.ReadRef(id, refs::RefName::Head()));
    rows_[name + ":ref:HEAD"] = WordOf(head);
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, txn_.ReadRefFormat(id));
    if (format == RefFormat::kReftable) rows_[name + ":format"] = kReftable;
    REPOTXN_ASSIGN_OR_RETURN(const auto refs, txn_.ListRefs(id, ""));
    for (const auto& [ref, value] : refs) rows_[name + ":ref:" + ref.text()] = WordOf(value);
    REPOTXN_ASSIGN_OR_RETURN(const auto pools, txn_.Alternates(id));
    if (!pools.empty()) rows_[name + ":pools"] = absl::StrJoin(names_.NamesOf(pools), " ");
    REPOTXN_ASSIGN_OR_RETURN(const auto members, txn_.Members(id));
    for (const std::string& member : names_.NamesOf(members))
      rows_[MemberRow(name, member)] = "live";
    REPOTXN_RETURN_IF_ERROR(ReadKeys(name, txn::KeySpace::OfRepository(id)));
    return ReadDirectory(id, "");
  }

  absl::Status ReadDirectory(const RepositoryId& id, const std::string& directory) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, txn_.ListDirectory(id, directory));
    for (const std::string& entry : entries) {
      const std::string path = JoinPath(directory, entry);
      const auto file = txn_.ReadFile(id, path);
      rows_[names_.NameOf(id) + ":file:" + path] = file.ok() ? WordOf(*file) : kDirectoryRow;
      REPOTXN_RETURN_IF_ERROR(absl::IsNotFound(file.status()) ? ReadDirectory(id, path)
                                                              : file.status());
    }
    return absl::OkStatus();
  }

  txn::Transaction& txn_;
  const RepositoryNames& names_;
  Rows& rows_;
};

// Adds everything below root/directory, except the top-level entry `skipped`, to `tree`.
absl::Status ListTree(storage::FileSystem& fs, const StorePath& root, const std::string& directory,
                      const char* skipped, std::map<std::string, FileKind>* tree) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                           fs.List(directory.empty() ? root : root / directory));
  for (const storage::DirectoryEntry& entry : entries) {
    const std::string path = JoinPath(directory, entry.name);
    if (path == skipped) continue;
    (*tree)[path] = entry.kind;
    if (entry.kind == FileKind::kDirectory)
      REPOTXN_RETURN_IF_ERROR(ListTree(fs, root, path, skipped, tree));
  }
  return absl::OkStatus();
}

// The name of the repository in a path that contains "<id>.git".
std::string NameInPath(absl::string_view path, const RepositoryNames& names) {
  path = path.substr(0, path.rfind(".git"));
  const auto id = RepositoryId::FromHex(path.substr(path.rfind('/') + 1));
  return id.ok() ? names.NameOf(*id) : std::string(path);
}

// A pack index holds its ids verbatim, so a substring search of the result finds them.
absl::StatusOr<std::string> ReadIndexes(storage::FileSystem& fs, const BucketObjects& bucket,
                                        const StorePath& objects) {
  std::string indexes;
  const StorePath packs = objects / "pack";
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(packs));
  for (const storage::DirectoryEntry& entry : entries) {
    absl::string_view stem = entry.name;
    if (!absl::ConsumeSuffix(&stem, ".idx")) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string index, storage::ReadFile(fs, packs / entry.name));
    const auto pack = storage::ReadFile(fs, packs / absl::StrCat(stem, ".pack"));
    // Its trailer starts with the checksum that ends the pack.
    const size_t hash = ObjectIdBytes(CurrentSettings().format);
    if (pack.ok() && index.size() > 2 * hash &&
        pack->ends_with(index.substr(index.size() - 2 * hash, hash)))
      indexes += index;
  }
  if (bucket.empty()) return indexes;
  REPOTXN_ASSIGN_OR_RETURN(const StoredPacks stored, ReadStoredPacks(fs, bucket, objects));
  for (const auto& [name, pack] : stored) {
    if (!pack.is_on_disk) indexes += pack.index;
  }
  return indexes;
}

// The indexes of the pools that an alternates file names, and of their pools.
std::string ReadBorrowedIndexes(storage::FileSystem& fs, const BucketObjects& bucket,
                                const StorePath& objects, int depth = 0) {
  const std::string text = storage::ReadFile(fs, objects / "info/alternates").value_or("");
  const auto pools = objects::ParseAlternates(text, objects, "");
  std::string indexes;
  if (!pools.ok() || depth > 6) return indexes;
  for (const StorePath& pool : *pools) {
    indexes += ReadIndexes(fs, bucket, pool).value_or("") +
               ReadBorrowedIndexes(fs, bucket, pool, depth + 1);
  }
  return indexes;
}

absl::Status ReadObjectDirectory(storage::FileSystem& fs, const BucketObjects& bucket,
                                 const StorePath& objects, const RepositoryNames& names,
                                 Rows* rows) {
  if (const auto alternates = storage::ReadFile(fs, objects / "info/alternates"); alternates.ok()) {
    (*rows)["pools"] = absl::StrJoin(
        absl::StrSplit(*alternates, '\n', absl::SkipEmpty()), " ",
        [&](std::string* out, absl::string_view line) { *out += NameInPath(line, names); });
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string own, ReadIndexes(fs, bucket, objects));
  const auto is_own = [&](const std::string& id) { return absl::StrContains(own, id); };
  // A fork may hold only the commit of a sample, and borrow its tree and blob.
  const auto is_seen = [&](const std::string& id) {
    return is_own(id) || absl::StrContains(ReadBorrowedIndexes(fs, bucket, objects), id);
  };
  for (const SampleObject& sample : SampleObjects()) {
    if (is_own(sample.parts.back()) && absl::c_all_of(sample.parts, is_seen))
      (*rows)["object:" + sample.name] = "present";
  }
  return absl::OkStatus();
}

absl::Status CheckDirectoryIsSound(storage::FileSystem& fs, const BucketObjects& bucket,
                                   const StorePath& directory) {
  // A paused or failed batch may have left refs that cannot be read. Other checks judge those.
  const Rows rows = ReadBareRepository(fs, directory).value_or(Rows());
  std::set<std::string> tips;
  for (const auto& [name, value] : RowsUnder(rows, "ref:")) tips.insert(value);
  REPOTXN_RETURN_IF_ERROR(CheckSamplesAreStored(fs, bucket, {directory / "objects"}, tips));
  const StorePath packs = directory / "objects/pack";
  const std::string index = storage::ReadFile(fs, packs / "multi-pack-index").value_or("");
  const size_t length = 5 + 2 * ObjectIdBytes(CurrentSettings().format);
  for (size_t at = index.find("pack-"); at != std::string::npos; at = index.find("pack-", at + 1)) {
    const std::string name = index.substr(at, length);
    const auto has = [&](const char* end) { return fs.Stat(packs / absl::StrCat(name, end)).ok(); };
    if (!has(".idx") && !has(".evicted"))
      return absl::DataLossError(absl::StrCat("the multi-pack index names the absent ", name));
  }
  return absl::OkStatus();
}

absl::Status ExpectQuietGit(const std::string& repository,
                            const std::vector<std::string>& arguments) {
  objects::GitCommand command;
  command.repository = repository;
  command.arguments = arguments;
  command.is_check = arguments[0] == "rev-list";
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           objects::RunGit(command, objects::TextSource(""), {}));
  if (result.exit_code == 0 && result.errors.empty()) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat("git ", arguments[0], " in ", repository, ": ", result.errors));
}

// Symbolic refs are left out, because Git does not list those that dangle.
absl::Status ExpectGitListsRefs(const std::string& repository, Rows refs) {
  std::erase_if(refs, [](const auto& ref) { return FindSample(ref.second) == nullptr; });
  objects::GitCommand command;
  command.repository = repository;
  command.arguments = {"for-each-ref", "--include-root-refs",
                       "--format=%(if)%(symref)%(then)%(else)%(refname) %(objectname)%(end)"};
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           objects::RunGit(command, objects::TextSource(""), {}));
  Rows listed;
  for (const absl::string_view line : absl::StrSplit(result.output, '\n', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> ref = absl::StrSplit(line, ' ');
    listed[ref.first] = SampleName(ref.second);
  }
  if (result.exit_code == 0 && listed == refs) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("git for-each-ref in ", repository, " lists \"",
                                          ListResult(listed), "\", expected \"", ListResult(refs),
                                          "\" ", result.errors));
}

}  // namespace

absl::StatusOr<Rows> ReadThroughApi(txn::Store& store, const RepositoryNames& names) {
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store.Begin(options));
  Rows rows;
  ApiReader reader(txn.get(), &names, &rows);
  REPOTXN_RETURN_IF_ERROR(reader.ReadGroup(""));
  for (const char* space : {"store", "partition"})
    REPOTXN_RETURN_IF_ERROR(reader.ReadKeys(space, names.SpaceOf(space)));
  REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store.ListRepositories("", "", INT_MAX));
  for (const txn::RepositoryInfo& info : repositories)
    rows[names.NameOf(info.id) + ":repository"] = info.path;
  REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store.ListDeletedRepositories());
  for (const txn::RepositoryInfo& info : deleted)
    rows[names.NameOf(info.id) + kListedAsDeletedRow] = info.path;
  return rows;
}

absl::StatusOr<Rows> ReadBareRepository(storage::FileSystem& fs, const StorePath& directory) {
  std::map<std::string, FileKind> tree;
  REPOTXN_RETURN_IF_ERROR(ListTree(fs, directory, "", "objects", &tree));
  Rows rows;
  // Git goes by `config`, so this does too.
  const auto config = storage::ReadFile(fs, directory / "config");
  const auto config_info = fs.Stat(directory / "config");
  if (config.ok() && config_info.ok() &&
      WordOf(txn::FileValue{*config, config_info->mode}).ends_with(kDeclaresReftable)) {
    REPOTXN_ASSIGN_OR_RETURN(rows, TakeTables(fs, directory, &tree));
  }
  for (const auto& [path, kind] : tree) {
    const bool is_ref = path == "HEAD" || path == "refs" || path.starts_with("refs/");
    if (kind == FileKind::kDirectory) {
      if (!is_ref) rows["file:" + path] = kDirectoryRow;
      continue;
    }
    const StorePath file = directory / path;
    REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(fs, file));
    if (is_ref) {
      absl::StripTrailingAsciiWhitespace(&content);
      rows["ref:" + path] = content.starts_with("ref: ") ? content.substr(5) : SampleName(content);
    } else if (path == "packed-refs") {
      for (const absl::string_view line : absl::StrSplit(content, '\n', absl::SkipEmpty())) {
        const std::pair<std::string, std::string> ref = absl::StrSplit(line, ' ');
        if (line[0] != '#' && line[0] != '^')
          rows.emplace("ref:" + ref.second, SampleName(ref.first));
      }
    } else {
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(file));
      rows["file:" + path] = WordOf(txn::FileValue{std::move(content), info.mode});
    }
  }
  return rows;
}

absl::StatusOr<Rows> ReadFromDisk(storage::FileSystem& fs, const BucketObjects& bucket,
                                  const RepositoryNames& names) {
  const StorePath top = StorePath::Literal("repositories");
  std::map<std::string, FileKind> tree;
  REPOTXN_RETURN_IF_ERROR(ListTree(fs, top, "", "@id", &tree));
  Rows rows;
  for (const auto& [path, kind] : tree) {
    if (kind == FileKind::kDirectory) {
      rows["path:" + path] += kGroupRow;
    } else {
      REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs.ReadLink(top / path));
      rows[absl::StrCat("path:", absl::StripSuffix(path, ".git"))] += NameInPath(target, names);
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto shards, fs.List(top / "@id"));
  for (const storage::DirectoryEntry& shard : shards) {
    const StorePath parent = top / "@id" / shard.name;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(parent));
    for (const storage::DirectoryEntry& entry : entries) {
      const StorePath directory = parent / entry.name;
      REPOTXN_ASSIGN_OR_RETURN(Rows own, ReadBareRepository(fs, directory));
      REPOTXN_RETURN_IF_ERROR(ReadObjectDirectory(fs, bucket, directory / "objects", names, &own));
      own["repository"] = directory.text();
      const std::string name = NameInPath(entry.name, names);
      for (const auto& [key, value] : own) rows[absl::StrCat(name, ":", key)] = value;
    }
  }
  return rows;
}

absl::Status CheckSamplesAreStored(storage::FileSystem& fs, const BucketObjects& bucket,
                                   const std::vector<StorePath>& directories,
                                   const std::set<std::string>& tips) {
  if (tips.empty()) return absl::OkStatus();
  std::string indexes;
  for (const StorePath& objects : directories) {
    indexes +=
        ReadIndexes(fs, bucket, objects).value_or("") + ReadBorrowedIndexes(fs, bucket, objects);
  }
  const auto is_stored = [&](const std::string& id) { return absl::StrContains(indexes, id); };
  for (const std::string& tip : tips) {
    for (const auto* each = FindSample(tip); each != nullptr; each = FindSample(each->parent)) {
      if (!absl::c_all_of(each->parts, is_stored))
        return absl::DataLossError(each->name + " is in no pack on the disk");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckDirectoriesAreSound(storage::FileSystem& fs, const BucketObjects& bucket) {
  const StorePath top = StorePath::Literal("repositories/@id");
  REPOTXN_ASSIGN_OR_RETURN(const auto shards, fs.List(top));
  for (const storage::DirectoryEntry& shard : shards) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(top / shard.name));
    for (const storage::DirectoryEntry& entry : entries) {
      const absl::Status sound = CheckDirectoryIsSound(fs, bucket, top / shard.name / entry.name);
      if (!sound.ok()) return absl::DataLossError(absl::StrCat(entry.name, ": ", sound.message()));
    }
  }
  return absl::OkStatus();
}

absl::Status WalkWithGit(const std::string& repository, const Rows& rows) {
  std::vector<std::string> walk;
  for (const auto& [key, value] : RowsUnder(rows, "ref:")) {
    if (FindSample(value) != nullptr) walk.push_back(key);
  }
  for (const auto& object : RowsUnder(rows, "object:"))
    walk.push_back(FindSample(object.first)->hex);
  if (walk.empty()) return absl::OkStatus();
  walk.insert(walk.begin(), {"rev-list", "--objects", "--quiet"});
  walk.emplace_back("--");
  return ExpectQuietGit(repository, walk);
}

absl::Status VerifyWithGit(storage::FileSystem& fs, const Rows& disk) {
  for (const auto& [path, name] : RowsUnder(disk, "path:")) {
    Rows rows = RowsUnder(disk, name + ":");
    if (rows.empty()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const StorePath directory, StorePath::Parse(rows["repository"]));
    REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(directory));
    if (rows.contains("format"))
      REPOTXN_RETURN_IF_ERROR(ExpectGitListsRefs(absolute, RowsUnder(rows, "ref:")));
    REPOTXN_RETURN_IF_ERROR(WalkWithGit(absolute, rows));
    if (fs.Stat(directory / "objects/pack/multi-pack-index").ok())
      REPOTXN_RETURN_IF_ERROR(ExpectQuietGit(absolute, {"multi-pack-index", "verify"}));
    if (fs.Stat(directory / "objects/info/commit-graphs").ok())
      REPOTXN_RETURN_IF_ERROR(ExpectQuietGit(absolute, {"commit-graph", "verify"}));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::scenario
