// The model's rules for files, ref formats, groups and keys. Each function returns the result of
// the call.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_TREES_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_TREES_H_

#include <string>
#include <vector>

#include "fuzz/scenario/model/row_view.h"

namespace repotxn::scenario {

// "a" and "a/b" for "a/b/c".
std::vector<std::string> ParentsOf(const std::string& path);

// Whether a repository can be placed at `path`. `leaving` is a path that it vacates.
bool IsPathFree(RowView& view, const std::string& path, const std::string& leaving = "");
void EnsureGroupsAbove(RowView& view, const std::string& path);

// Counts as a read of `config`.
std::string ReadFormat(RowView& view, const std::string& repository);
// Sets the format, and declares it in `config`, which is created if it is absent.
void PutFormat(RowView& view, const std::string& repository, const std::string& format);
std::string Migrate(RowView& view, const std::string& repository, const std::string& format);

std::string ApplyGroupCall(RowView& view, const Call& call);
std::string ApplyFileCall(RowView& view, const Call& call);
std::string ApplyKeyCall(RowView& view, const Call& call);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_TREES_H_
