#include "fuzz/scenario/sample_objects.h"

#include <array>
#include <map>

#include "absl/strings/str_cat.h"
#include "fuzz/scenario/store/settings.h"
#include "tests/objects/pack_builder.h"

namespace repotxn::scenario {
namespace {

std::string FileEntry(absl::string_view name, const ObjectId& blob) {
  return absl::StrCat("100644 ", name, std::string(1, '\0'), blob.bytes());
}

std::vector<SampleObject> MakeSamples(ObjectFormat format, bool is_shallow) {
  using objects::ObjectType;
  constexpr const char* kSignature = " A <a@example.org> 1700000000 +0000\n";
  const std::map<std::string, std::string> parents = {{"blob", ""},   {"c1", ""},   {"c2", "c1"},
                                                      {"c3", "c2"},   {"c4", ""},   {"c5", "c2"},
                                                      {"c6", "blob"}, {"tag", "c2"}};
  std::map<std::string, testing::PackBuilder> full_packs = {{"", testing::PackBuilder(format)}};
  std::map<std::string, std::string> ids;
  std::vector<SampleObject> samples;
  for (const auto& [name, parent] : parents) {
    SampleObject& sample = samples.emplace_back();
    testing::PackBuilder thin(format);
    testing::PackBuilder full = full_packs.at(parent);
    const auto add = [&](ObjectType type, const std::string& content) {
      full.Add(type, content);
      sample.content = content;
      const ObjectId oid = thin.Add(type, content);
      sample.parts.emplace_back(oid.bytes());
      return oid;
    };
    if (name == "tag") {
      sample.hex =
          add(ObjectType::kTag, absl::StrCat("object ", ids[parent], "\ntype commit\ntag v\ntagger",
                                             kSignature, "\nv\n"))
              .ToHex();
    } else if (name == "blob") {
      sample.hex = add(ObjectType::kBlob, name).ToHex();
    } else {
      const ObjectId blob = add(ObjectType::kBlob, name);
      std::string entries = FileEntry("f", blob), link;
      if (parent == "blob") {
        entries += FileEntry("g", *ObjectId::FromHex(ids[parent])) + FileEntry("h", blob);
      } else if (!parent.empty()) {
        link = absl::StrCat("parent ", ids[parent], "\n");
      }
      const ObjectId tree = add(ObjectType::kTree, entries);
      if (name == "c5") link = absl::StrCat("parent ", ids["c1"], "\n", link);
      if (is_shallow && name == "c1")
        link = absl::StrCat("parent ", std::string(2 * ObjectIdBytes(format), '1'), "\n");
      sample.hex = add(ObjectType::kCommit,
                       absl::StrCat("tree ", tree.ToHex(), "\n", link, "author", kSignature,
                                    "committer", kSignature, "\n", name, "\n"))
                       .ToHex();
    }
    sample.name = name;
    sample.parent = parent;
    sample.thin_pack = thin.Pack();
    sample.full_pack = full.Pack();
    ids[name] = sample.hex;
    full_packs.emplace(name, full);
  }
  return samples;
}

}  // namespace

const std::vector<SampleObject>& SampleObjects() {
  static const auto* const samples = new std::array<std::vector<SampleObject>, 4>{
      MakeSamples(ObjectFormat::kSha1, false), MakeSamples(ObjectFormat::kSha1, true),
      MakeSamples(ObjectFormat::kSha256, false), MakeSamples(ObjectFormat::kSha256, true)};
  const Settings& settings = CurrentSettings();
  return samples->at((settings.format == ObjectFormat::kSha1 ? 0U : 2U) +
                     (settings.is_shallow ? 1U : 0U));
}

const SampleObject* FindSample(const std::string& name) {
  for (const SampleObject& sample : SampleObjects()) {
    if (sample.name == name) return &sample;
  }
  return nullptr;
}

bool IsOnlyPushed(const std::string& name) {
  return name == "c5" || name == "c6" || name == "blob";
}

std::string SampleName(const std::string& hex) {
  for (const SampleObject& sample : SampleObjects()) {
    if (sample.hex == hex) return sample.name;
  }
  return hex;
}

ObjectId BlobIdOf(const std::string& content) {
  return testing::PackBuilder(CurrentSettings().format).Add(objects::ObjectType::kBlob, content);
}

}  // namespace repotxn::scenario
