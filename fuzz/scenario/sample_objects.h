// The Git objects that scenarios use: the commits c1 <- c2 <- c3, the unrelated commit c4, and
// `tag`, an annotated tag of c2. Each commit has a tree and a blob of its own.
//
// Two more commits need another sample through a link that is not their first. c5 merges c2 into
// c1, and the tree of c6 has the sample `blob` between two other entries.
#ifndef REPOTXN_FUZZ_SCENARIO_SAMPLE_OBJECTS_H_
#define REPOTXN_FUZZ_SCENARIO_SAMPLE_OBJECTS_H_

#include <string>
#include <vector>

#include "storage/object_id.h"

namespace repotxn::scenario {

struct SampleObject {
  std::string name;
  std::string parent;  // the sample that it refers to, if any
  std::string hex;
  std::string content;
  std::vector<std::string> parts;  // raw ids: the object itself, its tree and its blob
  std::string thin_pack;           // the parts
  std::string full_pack;           // the parts and everything reachable from them
};

// They follow CurrentSettings().
const std::vector<SampleObject>& SampleObjects();
// Null if `name` is not a sample.
const SampleObject* FindSample(const std::string& name);
// Whether it is c5, c6 or `blob`, which are only pushed, looked up and named by refs.
bool IsOnlyPushed(const std::string& name);
// The name of the sample with this id, or else the id.
std::string SampleName(const std::string& hex);
ObjectId BlobIdOf(const std::string& content);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SAMPLE_OBJECTS_H_
