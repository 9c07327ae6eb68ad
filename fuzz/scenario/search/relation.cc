#include "fuzz/scenario/search/relation.h"

#include <algorithm>

#include "fuzz/scenario/model/model_graph.h"

namespace repotxn::scenario {
namespace {

bool Reaches(const std::string& object, const std::string& ancestor) {
  Names reached;
  AddReachable(object, &reached);
  return reached.contains(ancestor);
}

// The number of levels that `name` lies below `top`, or 0.
ptrdiff_t LevelsBelow(const std::string& top, const std::string& name) {
  if (top == "-") return 1 + std::ranges::count(name, '/');
  if (!name.starts_with(top + "/")) return 0;
  return std::ranges::count(name.substr(top.size()), '/');
}

}  // namespace

Subject SubjectOf(Argument argument) {
  using enum Argument;
  switch (argument) {
    case kPath:
    case kGroup:
      return Subject::kPaths;
    case kFile:
    case kDirectory:
      return Subject::kFile;
    case kRef:
    case kRefPrefix:
      return Subject::kRefs;
    case kKey:
    case kKeyBound:
      return Subject::kKeys;
    case kObject:
    case kRefValue:
      return Subject::kObjects;
    default:
      return Subject::kNone;
  }
}

Subject SubjectOf(Verb verb) {
  for (const Argument argument : InfoOf(verb).arguments) {
    if (SubjectOf(argument) != Subject::kNone) return SubjectOf(argument);
  }
  return Subject::kNone;
}

std::vector<Verb> CallsAbout(Subject subject, bool with_git) {
  std::vector<Verb> verbs;
  for (const VerbInfo& info : AllVerbs()) {
    if (info.is_call() && SubjectOf(info.verb) == subject && (with_git || !info.needs_git))
      verbs.push_back(info.verb);
  }
  return verbs;
}

Kinship KinshipOf(Subject subject, std::string one, std::string other) {
  using enum Kinship;
  if (one == other) return kSame;
  if (subject == Subject::kObjects)
    return Reaches(other, one) ? kAncestor : Reaches(one, other) ? kDescendant : kOther;
  if (subject == Subject::kKeys && one != "-" && other != "-")
    return one < other ? kBefore : kAfter;
  for (std::string* name : {&one, &other}) {
    if (name->ends_with('/')) name->pop_back();
  }
  if (const auto levels = LevelsBelow(one, other)) return levels == 1 ? kParent : kAncestor;
  if (const auto levels = LevelsBelow(other, one)) return levels == 1 ? kChild : kDescendant;
  return one.starts_with(other) || other.starts_with(one) ? kPrefix : kOther;
}

std::string RelationOf(const Step& one, const Step& other) {
  std::string relation;
  Subject shared = Subject::kNone;
  for (size_t i = 0; i < one.arguments.size(); ++i) {
    const Subject subject = SubjectOf(InfoOf(one.verb).arguments[i]);
    if (subject == Subject::kNone || (!relation.empty() && subject != shared)) continue;
    shared = subject;
    for (size_t k = 0; k < other.arguments.size(); ++k) {
      if (SubjectOf(InfoOf(other.verb).arguments[k]) == subject)
        relation += static_cast<char>(KinshipOf(subject, one.arguments[i], other.arguments[k]));
    }
  }
  return relation;
}

std::vector<std::string> LettersOf(const Step& step) {
  std::vector<std::string> letters;
  for (size_t i = 0; i < step.arguments.size(); ++i) {
    if (NamesRepository(InfoOf(step.verb).arguments[i], step.arguments[i]))
      letters.push_back(step.arguments[i]);
  }
  return letters;
}

}  // namespace repotxn::scenario
