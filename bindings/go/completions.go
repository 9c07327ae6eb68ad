package repotxn

// #include <sys/eventfd.h>
// #include "bridge.h"
import "C"

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"
)

// A call into Go from a thread of the library costs several system calls and a wait for a
// processor. So the results of asynchronous commits collect in C, and one goroutine for the whole
// process delivers them in batches.
var completions struct {
	sync.Mutex
	isStarted bool
	event     C.int // An eventfd that signals the first result of a batch.
}

// startCompletions has to succeed before a store is opened.
func startCompletions() error {
	completions.Lock()
	defer completions.Unlock()
	if completions.isStarted {
		return nil
	}
	event, err := C.eventfd(0, C.EFD_CLOEXEC|C.EFD_NONBLOCK)
	if event < 0 {
		return &Error{Code: ErrResourceExhausted, Message: "cannot create an eventfd: " + err.Error()}
	}
	completions.isStarted, completions.event = true, event
	go deliverCompletions(os.NewFile(uintptr(event), "repotxn completions"))
	return nil
}

func deliverCompletions(event *os.File) {
	var counter [8]byte
	for {
		if _, err := event.Read(counter[:]); err != nil {
			panic(err) // Somebody has closed our descriptor, and every commit would hang.
		}
		for next := C.repotxnGoTakeCompletions(); next != nil; {
			c := *next
			next = c.next
			contextValue(c.context).(*pendingCommit).finish(goOutcome(c.outcome), takeError(c.error))
		}
	}
}

// A pendingCommit is a commit whose result has not been delivered.
type pendingCommit struct {
	ctx     context.Context
	id      ID
	lasting arena
	result  chan CommitResult
	outcome atomic.Pointer[Outcome] // Nil until finish.
}

// start leads to a call of finish, unless it fails.
func (p *pendingCommit) start(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
	c := (*C.repotxnGoCompletion)(p.lasting.alloc(C.sizeof_repotxnGoCompletion))
	c.context, c.event = p.lasting.context(p), completions.event
	return C.repotxn_tx_commit_async(tx, C.repotxn_done_fn(C.repotxnGoDone), unsafe.Pointer(c))
}

func (p *pendingCommit) finish(outcome Outcome, err error) {
	p.lasting.free()
	outcome.Repeat = outcome.State == Committed && outcome.Transaction != p.id
	p.outcome.Store(&outcome)
	p.result <- CommitResult{outcome, outcome.annotate(inContext(p.ctx, err))}
}
