// The C half of completions.go: a stack of finished commits.
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "bridge.h"

static _Atomic(repotxnGoCompletion*) finished;

void repotxnGoDone(void* context, const repotxn_outcome* outcome, repotxn_error* error) {
  repotxnGoCompletion* const completion = context;
  completion->outcome = *outcome;
  completion->error = error;
  // Go may free the completion as soon as it is on the stack.
  const int event = completion->event;
  repotxnGoCompletion* top = atomic_load(&finished);
  do {
    completion->next = top;
  } while (!atomic_compare_exchange_weak(&finished, &top, completion));
  // This fails only if the counter is full, and then the reader wakes anyway.
  if (top == NULL) eventfd_write(event, 1);
}

repotxnGoCompletion* repotxnGoTakeCompletions(void) { return atomic_exchange(&finished, NULL); }
