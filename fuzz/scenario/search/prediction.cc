#include "fuzz/scenario/search/prediction.h"

#include "absl/algorithm/container.h"
#include "fuzz/scenario/model/model.h"

namespace repotxn::scenario {

Prediction Predict(const Step& step, const Rows* state) {
  const VerbInfo& info = InfoOf(step.verb);
  if (!info.is_call() || step.verb == Verb::kAddPack) return {"ok", RowView(state)};
  Call call;
  call.verb = step.verb;
  call.arguments = step.arguments;
  for (size_t i = 0; i < info.arguments.size(); ++i) {
    if (step.arguments[i] == kNetworkLetter && !TakesNetworkPool(step.verb, i))
      return {kSkipped, RowView(state)};
    if (info.arguments[i] == Argument::kRepository)
      call.arguments[i] = ModelName(step.arguments[i]);
    if (info.arguments[i] == Argument::kNewRepository &&
        state->contains(step.arguments[i] + ":repository"))
      return {kSkipped, RowView(state)};
  }
  // Where the model allows both answers, this makes it find the object.
  call.result = "ok yes";
  // As the client does, name the pool that the call may found.
  static constexpr Verb kFounders[] = {Verb::kFork, Verb::kForkAs, Verb::kForkRefs,
                                       Verb::kForkNetwork, Verb::kJoinNetwork};
  if (absl::c_linear_search(kFounders, step.verb)) {
    std::string& pool = call.arguments.emplace_back(kNetworkName);
    while (state->contains(pool + ":repository")) pool += '+';
  }
  CallMemo memo;
  TransactionRecord record;
  record.calls.push_back(std::move(call));
  ModelTransaction model(state, &record);
  std::string result = model.Apply(record.calls.front(), &memo, ObjectCheck::kExact);
  model.Commit();
  return {std::move(result), model.view()};
}

}  // namespace repotxn::scenario
