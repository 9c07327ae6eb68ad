package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"time"
)

// A State is what became of a transaction.
type State int32

// The states of an Outcome.
const (
	NotCommitted State = iota // It had no effect and never will.
	Committed                 // It is durable and visible.
	Unknown                   // Ask Store.OutcomeOf later.
	Pending                   // It is still running.
)

// An Outcome describes a commit. It is valid even if it comes with an error.
type Outcome struct {
	State       State
	LSN         uint64 // Its position in the log, or 0 if it changed nothing.
	Transaction ID
	Attempts    int
	// This is the outcome of an earlier call with the same RequestID or Transaction. Nothing that
	// this call has staged or computed was stored.
	Repeat bool
}

func goOutcome(o C.repotxn_outcome) Outcome {
	return Outcome{State(o.state), uint64(o.lsn), goID(o.transaction_id), int(o.attempts), false}
}

// annotate adds the outcome to an error of the library.
func (o Outcome) annotate(err error) error {
	plain, ok := err.(*Error)
	if !ok || o == (Outcome{}) {
		return err
	}
	e := *plain
	e.Transaction, e.unknown = o.Transaction, o.State == Unknown || o.State == Pending
	if e.unknown {
		e.Message += "; " + ErrOutcomeUnknown.Error()
	}
	return &e
}

// NewTransactionID returns an id for TxOptions, which can be recorded before the transaction runs.
func (s *Store) NewTransactionID() (ID, error) {
	var id C.repotxn_id
	err := s.call(context.Background(), func(*arena) *C.repotxn_error {
		return C.repotxn_new_transaction_id(s.c, &id)
	})
	return goID(id), err
}

// CommittedLSN returns the newest entry that is visible here. After a commit that changed nothing,
// it is the TxOptions.AtLeastLSN with which another node shows the result.
func (s *Store) CommittedLSN() (uint64, error) {
	var lsn C.uint64_t
	err := s.call(context.Background(), func(*arena) *C.repotxn_error {
		return C.repotxn_committed_lsn(s.c, &lsn)
	})
	return uint64(lsn), err
}

// OutcomeOf tells what became of a transaction. NotCommitted is final. It fails only if the outcome
// stays unknown; with ErrOutOfRange after a day.
func (s *Store) OutcomeOf(ctx context.Context, transaction ID) (Outcome, error) {
	outcome := C.repotxn_outcome{state: C.REPOTXN_OUTCOME_UNKNOWN}
	err := s.call(ctx, func(*arena) *C.repotxn_error {
		return C.repotxn_outcome_of(s.c, cID(transaction), &outcome)
	})
	return goOutcome(outcome), err
}

// OutcomeOfRequest is OutcomeOf for a TxOptions.RequestID that was first used at the given time.
func (s *Store) OutcomeOfRequest(ctx context.Context, id string, issued time.Time) (Outcome, error) {
	outcome := C.repotxn_outcome{state: C.REPOTXN_OUTCOME_UNKNOWN}
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_outcome_of_request(s.c, a.text(id), C.int64_t(issued.UnixMilli()), &outcome)
	})
	return goOutcome(outcome), err
}
