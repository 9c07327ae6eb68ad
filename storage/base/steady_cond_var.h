// A released name for CondVar, whose time-outs go by the monotonic clock too.
#ifndef REPOTXN_STORAGE_STEADY_COND_VAR_H_
#define REPOTXN_STORAGE_STEADY_COND_VAR_H_

#include <algorithm>
#include <condition_variable>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::storage {

class SteadyCondVar : public CondVar {};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_STEADY_COND_VAR_H_
