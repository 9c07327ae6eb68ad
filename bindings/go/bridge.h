// What cgo sees: the C interface, and the callbacks that callbacks.go exports. cgo cannot express
// `const`, so their declarations lack it.
#ifndef REPOTXN_GO_BRIDGE_H_
#define REPOTXN_GO_BRIDGE_H_

#include <repotxn/c.h>
#include <stdlib.h>

repotxn_error* repotxnGoBody(void*, repotxn_tx*);
repotxn_error* repotxnGoRead(void*, char*, size_t, size_t*);
repotxn_error* repotxnGoWrite(void*, repotxn_bytes);
repotxn_error* repotxnGoRoute(void*, repotxn_bytes*, bool*);
repotxn_error* repotxnGoAuthorize(void*, repotxn_client*);
repotxn_error* repotxnGoPolicy(void*, repotxn_push*, repotxn_push_info*);
repotxn_error* repotxnGoBeforeCommit(void*, repotxn_push*, repotxn_push_info*);
void repotxnGoStart(void*, int32_t, repotxn_strings);
void repotxnGoCutOff(void*);
repotxn_error* repotxnGoSend(void*, repotxn_forward*, repotxn_forward_info*, bool*);
void repotxnGoStop(void*);
void repotxnGoRestart(void*);
void repotxnGoLog(void*, int32_t, repotxn_bytes);

// The context of repotxnGoDone(), in completions.c. Go sets the first two fields.
typedef struct repotxnGoCompletion {
  void* context;
  int event;
  repotxn_outcome outcome;
  repotxn_error* error;
  struct repotxnGoCompletion* next;
} repotxnGoCompletion;

void repotxnGoDone(void* context, const repotxn_outcome* outcome, repotxn_error* error);
repotxnGoCompletion* repotxnGoTakeCompletions(void);

#endif  // REPOTXN_GO_BRIDGE_H_
