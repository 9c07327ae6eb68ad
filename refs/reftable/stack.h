// The tables of a repository, oldest first, as reftable/tables.list names them. A record hides
// those of the same name in older tables.
//
// The format has a checksum only for the footer. Tables written here therefore carry the XXH3-64
// of their bytes in the part of the file name that Git fills with a random number:
//
//   0x<lowest update index>-0x<highest update index>-<16 hex digits>.ref
//
// A Stack is immutable, cheap to copy and thread-safe.
#ifndef REPOTXN_REFS_REFTABLE_STACK_H_
#define REPOTXN_REFS_REFTABLE_STACK_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "refs/reftable/table.h"
#include "storage/file_system.h"

namespace repotxn::refs::reftable {

// The RefFileDamage::rule of a list or table that is not there.
inline constexpr const char* kFileIsMissing = "file is missing";

// Paths inside a repository.
inline constexpr absl::string_view kDirectory = "reftable";
inline constexpr absl::string_view kListPath = "reftable/tables.list";
std::string PathOfTable(absl::string_view name);

// kDataLoss (RefFileDamageDetail) for a file of a stack.
absl::Status StackDamage(absl::string_view file, absl::string_view rule);

// The checksum in the file name of a table, if it was written here.
std::optional<uint64_t> ChecksumInName(absl::string_view name);

// The names in the content of tables.list. kDataLoss unless each is a complete line with a plain
// file name.
absl::StatusOr<std::vector<std::string>> ParseTableList(absl::string_view content);

struct NamedTable {
  std::string name;
  std::shared_ptr<const Table> table;
};

// Walks the newest record of each name in some tables, deletions included, in name order. The
// tables must outlive it. Thread-compatible.
class MergedCursor {
 public:
  // `tables` are ordered oldest first. Starts at the first name that is not less than `from`.
  MergedCursor(absl::Span<const NamedTable> tables, absl::string_view from);
  MergedCursor(const MergedCursor&) = delete;
  MergedCursor& operator=(const MergedCursor&) = delete;

  bool done() const { return order_.empty(); }
  // Requires !done(). The name is valid until Next().
  Record record() const { return order_.back()->record(); }
  void Next();

 private:
  void Advance(size_t place);

  std::vector<TableCursor> cursors_;
  // The cursors that are not done. The last has the lowest name, from the newest table.
  std::vector<TableCursor*> order_;
};

class Stack {
 public:
  explicit Stack(ObjectFormat format) : format_(format) {}

  // Reads the stack of the repository at `repository`. It may be written meanwhile.
  //
  // Errors: kDataLoss (RefFileDamageDetail) if the list or a table is missing or damaged;
  // kUnavailable if tables keep disappearing; those of the file system.
  static absl::StatusOr<Stack> Load(storage::FileSystem& fs, const storage::StorePath& repository,
                                    ObjectFormat format);

  // This stack with the table `bytes`, whose update indexes start at next_update_index(). The new
  // table is merged with as many tables below it as it takes to leave each table at least twice as
  // large as the next, in bytes and in records. The result has exactly one new table, its last.
  //
  // Errors: those of Table::Parse(); kDataLoss if Load() would refuse the next update index.
  absl::StatusOr<Stack> With(std::string bytes) const;

  // The newest record of `name`, or a deletion if there is none. It points into `name` and the
  // tables.
  Record Find(absl::string_view name) const;

  ObjectFormat format() const { return format_; }
  const std::vector<NamedTable>& tables() const { return tables_; }
  // The content of tables.list.
  const std::string& list() const { return list_; }
  uint64_t next_update_index() const;

 private:
  absl::Status LoadTable(const std::string& name, std::string bytes);
  // The first table that has to be merged with all newer ones.
  size_t FirstToMerge() const;

  ObjectFormat format_;
  std::vector<NamedTable> tables_;
  std::string list_;
};

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_STACK_H_
