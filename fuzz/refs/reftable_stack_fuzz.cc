// The input is tables.list, in a directory with the tables a.ref to h.ref. "@" stands for the name
// of one more table, which has a checksum. A stack that loads shows the newest record of each name,
// and still does after a batch and a reload.
#include <cstdint>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "refs/ref_error.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/table_writer.h"
#include "tests/support/memory_file_system.h"

namespace {

namespace reftable = repotxn::refs::reftable;
using repotxn::ObjectFormat;
using repotxn::storage::StorePath;

// The target of each symbolic ref; empty for a deletion.
using StackModel = std::map<std::string, std::string>;

// Table number `step` has every step-th name, so tables overlap and get smaller.
StackModel ModelOfTable(uint64_t step) {
  StackModel model;
  for (uint64_t i = 0; i < 48; i += step) {
    model[absl::StrCat("refs/", i)] = (i + step) % 5 == 0 ? "" : absl::StrCat("refs/to", step);
  }
  return model;
}

std::string TableOfModel(const StackModel& model, uint64_t index) {
  reftable::TableWriter writer({ObjectFormat::kSha1, index, index, 256});
  for (const auto& [name, target] : model) {
    using Kind = reftable::Record::Kind;
    writer.Add({name, index, target.empty() ? Kind::kDeletion : Kind::kSymbolic, target});
  }
  return std::move(writer).Finish();
}

class StackDirectory {
 public:
  StackDirectory() {
    if (!repotxn::storage::MakeDirectories(fs_, path_ / reftable::kDirectory).ok()) std::abort();
    const auto first = reftable::Stack(ObjectFormat::kSha1).With(TableOfModel(ModelOfTable(1), 1));
    checked_name_ = first.value().tables().back().name;
    Add(checked_name_, 1, 1);
    for (uint64_t i = 0; i < 8; ++i) {
      Add(absl::StrCat(std::string(1, static_cast<char>('a' + i)), ".ref"), 2 + i * i, 1 + i * i);
    }
  }

  const std::string& checked_name() const { return checked_name_; }
  const StackModel& ModelOf(absl::string_view name) const { return models_.at(std::string(name)); }
  void Put(absl::string_view name, absl::string_view bytes) {
    if (!repotxn::storage::WriteFile(fs_, path_ / name, bytes).ok()) std::abort();
  }
  // Removes a table that an input has added.
  void Remove(const std::string& name) {
    if (!models_.contains(name) && !fs_.Remove(path_ / reftable::PathOfTable(name)).ok()) {
      std::abort();
    }
  }
  absl::StatusOr<reftable::Stack> Load(absl::string_view list) {
    Put(reftable::kListPath, list);
    // The file system keeps unsynced changes in memory.
    if (!fs_.SyncAll().ok()) std::abort();
    return reftable::Stack::Load(fs_, path_, ObjectFormat::kSha1);
  }

 private:
  void Add(const std::string& name, uint64_t step, uint64_t index) {
    models_[name] = ModelOfTable(step);
    Put(reftable::PathOfTable(name), TableOfModel(models_[name], index));
  }

  repotxn::testing::MemoryFileSystem fs_;
  const StorePath path_ = StorePath::Literal("r.git");
  std::string checked_name_;
  std::map<std::string, StackModel> models_;
};

void CheckStackShows(const reftable::Stack& stack, StackModel model) {
  for (const auto& [name, target] : model) {
    if (stack.Find(name).value != target) std::abort();
  }
  std::erase_if(model, [](const auto& ref) { return ref.second.empty(); });
  auto expected = model.begin();
  for (reftable::MergedCursor cursor(stack.tables(), ""); !cursor.done(); cursor.Next()) {
    const reftable::Record record = cursor.record();
    if (record.kind == reftable::Record::Kind::kDeletion) continue;
    if (expected == model.end() || record.name != expected->first ||
        record.value != expected->second) {
      std::abort();
    }
    ++expected;
  }
  if (expected != model.end()) std::abort();
}

void ApplyOnTop(StackModel newer, StackModel* model) {
  newer.merge(*model);
  *model = std::move(newer);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static StackDirectory& directory = *new StackDirectory;
  const std::string list =
      absl::StrReplaceAll(absl::string_view(reinterpret_cast<const char*>(data), size),
                          {{"@", directory.checked_name()}});
  const auto stack = directory.Load(list);
  if (!stack.ok()) {
    if (!absl::IsDataLoss(stack.status()) || !repotxn::refs::RefFileDamageDetail(stack.status())) {
      std::abort();
    }
    return 0;
  }
  StackModel model;
  for (const absl::string_view name : absl::StrSplit(list, '\n', absl::SkipEmpty())) {
    ApplyOnTop(directory.ModelOf(name), &model);
  }
  CheckStackShows(*stack, model);

  const StackModel batch = ModelOfTable(1 + size % 48);
  const auto next = stack->With(TableOfModel(batch, stack->next_update_index()));
  if (!next.ok()) std::abort();
  const reftable::NamedTable& added = next->tables().back();
  directory.Put(reftable::PathOfTable(added.name), added.table->bytes());
  const auto reloaded = directory.Load(next->list());
  if (!reloaded.ok()) std::abort();
  directory.Remove(added.name);
  ApplyOnTop(batch, &model);
  CheckStackShows(*reloaded, model);
  return 0;
}
