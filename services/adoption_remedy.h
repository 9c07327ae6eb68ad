// Tells an operator what to do about a repository that was refused. Pure and thread-safe.
#ifndef REPOTXN_TXN_ADOPTION_REMEDY_H_
#define REPOTXN_TXN_ADOPTION_REMEDY_H_

#include <string>

#include "txn/adoption_plan.h"

namespace repotxn::txn {

// The remedy for one of AdoptionReport::refusals. Empty if its reason already ends with one, after
// a semicolon. The wording may change between releases.
std::string RemedyFor(const AdoptionFinding& refusal);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ADOPTION_REMEDY_H_
