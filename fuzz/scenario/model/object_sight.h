// The model's rule for which answers an object lookup may give beside concurrent commits.
//
// A lookup is not isolated: it may follow the links of one state and read the packs of another. So
// it may find what any of the states can have, and miss what any of them need not have. A commit
// that only adds objects therefore excuses no miss, and one that only removes them no find.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_OBJECT_SIGHT_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_OBJECT_SIGHT_H_

#include <string>
#include <vector>

#include "fuzz/scenario/model/model_graph.h"
#include "fuzz/scenario/model/row_view.h"

namespace repotxn::scenario {

class ObjectSight {
 public:
  // Adds a committed state that the lookup may see, and the writes that have led to it. `rows` must
  // outlive this object.
  void Add(const Rows* rows, const RowWrites& writes);

  // Whether no concurrent commit has written an object, a link or the path of a repository.
  bool is_calm() const { return unsettled_.empty(); }
  // The same for one object in these repositories.
  bool IsSettled(const Names& repositories, const std::string& object) const;

  // `view` is the transaction's own. These record no read.
  bool MayFind(const RowView& view, const std::string& repository, const std::string& object) const;
  bool MayMiss(const RowView& view, const std::string& repository, const std::string& object) const;
  // The ref history is not isolated either. This is what it may lead to in any of the states.
  Names RememberedBy(const Names& repositories) const;

 private:
  std::vector<const Rows*> states_;
  Names unsettled_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_OBJECT_SIGHT_H_
