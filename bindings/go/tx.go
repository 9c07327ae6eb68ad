package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"sync"
	"sync/atomic"
)

// TxOptions configure a transaction.
type TxOptions struct {
	ReadOnly      bool
	Actor, Origin string // Who and from where, for the log.
	RequestID     string // Once it has committed, RunWith returns that outcome and skips the body.
	Transaction   ID     // From Store.NewTransactionID.
	AtLeastLSN    uint64 // Begins once this entry is visible on this node.
	Retries       int    // The least that RunWith allows. The default is 3, and -1 is none.

	AllowStaleReads bool // A read-only transaction on a cluster node does not catch up.
}

func (o TxOptions) c(a *arena, cancel *C.repotxn_cancel) *C.repotxn_tx_options {
	return &C.repotxn_tx_options{
		size:           C.sizeof_repotxn_tx_options,
		read_only:      C.bool(o.ReadOnly),
		retries:        cCount(o.Retries),
		cancel:         cancel,
		actor:          a.text(o.Actor),
		origin:         a.text(o.Origin),
		request_id:     a.text(o.RequestID),
		transaction_id: cID(o.Transaction),
		at_least_lsn:   C.uint64_t(o.AtLeastLSN),

		allows_stale_reads: C.bool(o.AllowStaleReads),
	}
}

// A Tx reads one snapshot, together with its own changes, and commits all of them or none. A call
// that fails changes nothing. One that overlaps another returns ErrFailedPrecondition.
type Tx struct {
	ctx    context.Context
	id     ID
	store  *Store // Nil if the library commits it.
	isLent bool   // To a callback, which must not end it.

	isAborted atomic.Bool // By that callback.

	commit atomic.Pointer[pendingCommit] // The first one.

	mutex   sync.Mutex
	c       *C.repotxn_tx // Nil once it has ended.
	lasting arena
}

// Begin starts a transaction without retries, which ctx can cancel. Call Commit or Abort to free it.
func (s *Store) Begin(ctx context.Context, options *TxOptions) (*Tx, error) {
	return s.begin(ctx, options, false)
}

func (s *Store) begin(ctx context.Context, options *TxOptions, isFirstAttempt bool) (*Tx, error) {
	// A wait for an LSN has no bound, so it must not keep others from beginning.
	if o := orZero(options); !(o.ReadOnly && o.AllowStaleReads) && o.AtLeastLSN == 0 {
		if !s.enterConfirm(ctx) {
			return nil, contextError(ctx)
		}
		defer s.leaveConfirm()
	}
	tx := &Tx{ctx: ctx, store: s}
	err := s.call(ctx, func(a *arena) (failure *C.repotxn_error) {
		var handle *C.repotxn_tx
		var id C.repotxn_id
		if how := orZero(options).c(a, tx.lasting.cancel(ctx)); isFirstAttempt {
			failure = C.repotxn_begin_first_attempt(s.c, how, &handle, &id)
		} else {
			failure = C.repotxn_begin(s.c, how, &handle, &id)
		}
		tx.c, tx.id = handle, goID(id)
		return failure
	})
	if err != nil {
		tx.end()
		return nil, err
	}
	return tx, nil
}

// enterConfirm admits a call that can wait for etcd inside C, where a goroutine holds a thread.
// It returns false if ctx ends first.
func (s *Store) enterConfirm(ctx context.Context) bool {
	select {
	case s.confirmThreads <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Store) leaveConfirm() { <-s.confirmThreads }

func (tx *Tx) locked(f func() error) error {
	// Waiting would deadlock if the running call's own reader or writer made this one.
	if !tx.mutex.TryLock() {
		return &Error{Code: ErrFailedPrecondition, Message: "the transaction is in use: expected one call at a time"}
	}
	defer tx.mutex.Unlock()
	if tx.c == nil {
		return ErrTxDone
	}
	return f()
}

// whenIdle is locked for the time after a body, whose goroutines may still be finishing a call.
func (tx *Tx) whenIdle(f func() error) error {
	tx.mutex.Lock()
	defer tx.mutex.Unlock()
	if tx.c == nil {
		return ErrTxDone
	}
	return f()
}

func (tx *Tx) call(f func(*arena, *C.repotxn_tx) *C.repotxn_error) error {
	return tx.locked(func() error {
		if tx.isAborted.Load() {
			return ErrTxDone
		}
		if err := contextError(tx.ctx); err != nil {
			return err
		}
		var a arena
		defer a.free()
		return inContext(tx.ctx, takeError(f(&a, tx.c)))
	})
}

// stream is call for a function that uses the reader or writer of b.
func (tx *Tx) stream(b *bridge, f func(*arena, *C.repotxn_tx) *C.repotxn_error) error {
	return b.explain(tx.call(func(a *arena, handle *C.repotxn_tx) *C.repotxn_error {
		return b.call(func() *C.repotxn_error { return f(a, handle) })
	}))
}

func (tx *Tx) end() {
	tx.mutex.Lock()
	defer tx.mutex.Unlock()
	if tx.c != nil {
		C.repotxn_tx_free(tx.c)
		tx.c = nil
	}
	tx.lasting.free()
}

// Abort discards a transaction. It does nothing after Commit, so defer it after Begin. If a callback
// calls it and returns nil, its Run or push fails with ErrTxDone.
func (tx *Tx) Abort() {
	if tx.isLent {
		tx.isAborted.Store(true)
	} else {
		tx.end()
	}
}

// Confirm checks that what the transaction has read was current in its cluster. After Begin, call it
// before you refuse a request because of a value that you have read. Run does so by itself. The
// error is ErrAborted if the snapshot was too old, and ErrUnavailable if it may be.
func (tx *Tx) Confirm() error { return tx.confirm(tx.locked) }

func (tx *Tx) confirm(lock func(func() error) error) error {
	// Run also needs it after an Abort or the end of the context, which call would refuse.
	return lock(func() error {
		// Once the context has ended, the call does not wait.
		if tx.store != nil && tx.store.enterConfirm(tx.ctx) {
			defer tx.store.leaveConfirm()
		}
		return inContext(tx.ctx, takeError(C.repotxn_tx_confirm(tx.c)))
	})
}

// A CommitResult holds the results of Commit.
type CommitResult struct {
	Outcome
	Err error
}

// Commit ends a transaction from Begin. It is durable if the error is nil. A second call returns
// ErrTxDone with the outcome of the first, which is Unknown while that is pending.
func (tx *Tx) Commit() (Outcome, error) { return tx.await(tx.CommitAsync()) }

// CommitAsync is Commit without the wait for the disk. The channel gets one result, which need not
// be read. The commits of one goroutine enter the log in the order of their calls.
func (tx *Tx) CommitAsync() <-chan CommitResult {
	if !tx.isLent {
		return tx.submit()
	}
	result := make(chan CommitResult, 1)
	result <- CommitResult{Err: &Error{Code: ErrFailedPrecondition,
		Message: "cannot commit the transaction of a callback: return nil instead"}}
	return result
}

const commitThreadsMax = 128

func (tx *Tx) submit() <-chan CommitResult {
	p := &pendingCommit{ctx: tx.ctx, id: tx.id, result: make(chan CommitResult, 1)}
	if !tx.commit.CompareAndSwap(nil, p) {
		outcome := Outcome{State: Unknown, Transaction: tx.id, Attempts: 1}
		if first := tx.commit.Load().outcome.Load(); first != nil {
			outcome = *first
		}
		p.result <- CommitResult{outcome, ErrTxDone}
		return p.result
	}
	defer tx.end()
	// Even an asynchronous commit can wait inside C, for the log or for a slow writer.
	select {
	case tx.store.commitThreads <- struct{}{}:
		defer func() { <-tx.store.commitThreads }()
	case <-tx.ctx.Done(): // The call reports it.
	}
	if err := tx.call(p.start); err != nil {
		p.finish(Outcome{}, err)
	}
	return p.result
}

func (tx *Tx) await(results <-chan CommitResult) (Outcome, error) {
	var result CommitResult
	select {
	case result = <-results:
	case <-tx.ctx.Done():
		select {
		case result = <-results:
		default:
			result.Outcome = Outcome{State: Unknown, Transaction: tx.id, Attempts: 1}
			result.Err = result.annotate(contextError(tx.ctx))
		}
	}
	return result.Outcome, result.Err
}
