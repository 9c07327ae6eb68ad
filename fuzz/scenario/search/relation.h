// Tells from their arguments what steps are about, and how close two of them are.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_RELATION_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_RELATION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// The kinds of item that an argument can name.
enum class Subject : uint8_t { kNone, kPaths, kFile, kRefs, kKeys, kObjects };
Subject SubjectOf(Argument argument);
// The subject of the first argument that has one.
Subject SubjectOf(Verb verb);
// The calls of a transaction that have this subject.
std::vector<Verb> CallsAbout(Subject subject, bool with_git);

// What one item is to another. A prefix is no parent: "a" is one of "a-b". Keys are only ordered.
enum class Kinship : char {
  kSame = '=',
  kParent = 'p',
  kAncestor = 'a',
  kChild = 'c',
  kDescendant = 'd',
  kPrefix = '*',
  kBefore = '<',
  kAfter = '>',
  kOther = '.',
};
Kinship KinshipOf(Subject subject, std::string one, std::string other);
// One Kinship for each pair of items of the first subject that both steps have, if there is one.
std::string RelationOf(const Step& one, const Step& other);
// The letters of the existing repositories that the step names.
std::vector<std::string> LettersOf(const Step& step);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_RELATION_H_
