// The refs of a repository as a sorted map, and seeded batches of changes to them.
// Single-threaded.
#ifndef REPOTXN_TESTS_REFS_REF_MODEL_H_
#define REPOTXN_TESTS_REFS_REF_MODEL_H_

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_backend.h"
#include "refs/ref_directory.h"
#include "storage/status_macros.h"
#include "tests/refs/ref_test_util.h"
#include "tests/support/seeded_random.h"

namespace repotxn::testing {

using RefMap = std::map<std::string, refs::RefValue>;
using RefBatch = std::map<std::string, refs::RefState>;
using SharedRefImage = std::shared_ptr<const refs::RefImage>;

// How many seeds each generated test runs. REPOTXN_TEST_REF_SEEDS raises it.
inline uint64_t RefSeedCount() {
  const char* const text = std::getenv("REPOTXN_TEST_REF_SEEDS");
  uint64_t count = 0;
  return text != nullptr && absl::SimpleAtoi(text, &count) ? count : 1;
}

inline refs::RefValue LinkTo(const std::string& target) {
  return refs::RefValue::Symbolic(refs::RefName::Parse(target).value());
}

inline std::vector<refs::RefWrite> WritesOf(const RefBatch& batch) {
  std::vector<refs::RefWrite> writes;
  writes.reserve(batch.size());
  for (const auto& [name, state] : batch) writes.push_back({&name, &state});
  return writes;
}

inline RefMap After(RefMap model, const RefBatch& batch) {
  for (const auto& [name, state] : batch) {
    model.erase(name);
    if (!state.value.is_absent()) model.emplace(name, state.value);
  }
  return model;
}

inline RefMap RefsOf(const refs::RefImage& image, absl::string_view prefix = "",
                     absl::string_view from = "") {
  RefMap found;
  image.Walk(prefix, from, [&](absl::string_view name, const refs::RefValue& value) {
    if (!found.empty() && found.rbegin()->first >= name) std::abort();
    found.emplace_hint(found.end(), name, value);
    return true;
  });
  return found;
}

inline absl::StatusOr<SharedRefImage> RewriteAs(RefFormat format, refs::RefDirectory& directory,
                                                ObjectFormat hash, const RefMap& model) {
  REPOTXN_RETURN_IF_ERROR(directory.MakeDirectory("refs"));
  return refs::RefBackend::Of(format).Rewrite(directory, hash, [&](auto add) {
    for (const auto& [name, value] : model) add(name, value);
    return absl::OkStatus();
  });
}

// Makes batches that Git accepts: branches point to commits, no name is a directory of another,
// and symbolic refs do not dangle.
class RefGenerator {
 public:
  // `objects` begins with a commit. Annotated tags have their peeled ids.
  RefGenerator(uint64_t seed, std::vector<refs::RefValue> objects, bool has_long_names = true)
      : random_(seed), objects_(std::move(objects)), has_long_names_(has_long_names) {
    if (has_long_names) targets_.push_back(Lengthened("refs/heads/target"));
  }

  // Eight commits and four tags that exist nowhere.
  static std::vector<refs::RefValue> InventedObjects(ObjectFormat hash) {
    const auto id = [hash](int number) {
      std::string bytes(ObjectIdBytes(hash), '\0');
      bytes[static_cast<size_t>(number)] = static_cast<char>(0xa0 + number);
      return ObjectId::FromBytes(bytes).value();
    };
    std::vector<refs::RefValue> objects;
    objects.reserve(12);
    for (int i = 0; i < 12; ++i) {
      objects.push_back(refs::RefValue::Object(id(i), i < 8 ? ObjectId() : id(i - 8)));
    }
    return objects;
  }

  uint64_t Below(uint64_t bound) { return random_.Below(bound); }

  absl::StatusOr<ObjectId> Peel(const ObjectId& oid) const {
    for (const refs::RefValue& object : objects_) {
      if (object.oid() == oid) return object.peeled();
    }
    return absl::NotFoundError("unknown object");
  }

  // HEAD and the targets of all symbolic refs.
  RefMap First() const {
    RefMap model = {{"HEAD", LinkTo(targets_.front())}};
    for (const std::string& target : targets_) model.emplace(target, objects_.front());
    return model;
  }

  std::string Name() {
    static constexpr const char* kTops[] = {"refs/heads/", "refs/tags/", "refs/x/"};
    // The first two sort just before and just after the directory "d1/".
    static constexpr const char* kLeaves[] = {"d1-", "d10", "r", "R", "\xc3\xa9", "\xff", "z.z"};
    std::string name = kTops[Below(3)];
    if (Below(2) == 0) absl::StrAppend(&name, "d", Below(3), "/");
    absl::StrAppend(&name, kLeaves[Below(7)]);
    absl::StrAppend(&name, Below(300));
    return has_long_names_ && Below(16) == 0 ? Lengthened(name) : name;
  }

  std::string NameIn(const RefMap& model) {
    return std::next(model.begin(), static_cast<int64_t>(Below(model.size())))->first;
  }

  // At most `size` changes.
  RefBatch Batch(const RefMap& model, uint64_t size) {
    RefBatch batch;
    for (; size > 0; --size) {
      std::string name = Below(3) == 0 ? NameIn(model) : Name();
      if (Below(32) == 0) name = Below(2) == 0 ? "HEAD" : targets_.front();
      const bool is_head = name == "HEAD";
      const bool is_target = std::count(targets_.begin(), targets_.end(), name) > 0;
      refs::RefState state;
      if (!is_target && Below(is_head ? 2 : 12) == 0) {
        state.value = LinkTo(targets_[Below(targets_.size())]);
      } else if (is_head || is_target || Below(model.contains(name) ? 2 : 16) != 0) {
        state.value = objects_[Below(objects_.size())];
        if (!state.value.peeled().empty() && (is_head || name.starts_with("refs/heads/"))) {
          state.value = refs::RefValue::Object(state.value.peeled());
        }
        state.is_packed = !is_head && Below(3) != 0;
      }
      batch.insert_or_assign(name, state);
    }
    return batch;
  }

 private:
  static std::string Lengthened(std::string name) {
    name.push_back('_');
    while (name.size() < refs::kRefNameBytesMax) name.push_back(name.size() % 200 == 0 ? '/' : 'n');
    return name;
  }

  SeededRandom random_;
  const std::vector<refs::RefValue> objects_;
  const bool has_long_names_;
  std::vector<std::string> targets_ = {"refs/heads/main"};
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_REFS_REF_MODEL_H_
