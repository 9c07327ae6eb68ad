package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"errors"
)

// Run calls body in a transaction and commits it. The change is durable if the result is nil. An
// error of body aborts the transaction and is returned as it is.
//
// After a conflict with a concurrent commit, body runs again on a new snapshot, so it should have
// no other effects. If the retries run out, the error is ErrAborted. See also ErrOutcomeUnknown.
func (s *Store) Run(ctx context.Context, body func(tx *Tx) error) error {
	_, err := s.RunWith(ctx, nil, body)
	return err
}

// View calls body once, in a read-only transaction.
func (s *Store) View(ctx context.Context, body func(tx *Tx) error) error {
	tx, err := s.Begin(ctx, &TxOptions{ReadOnly: true})
	if err != nil {
		return err
	}
	defer tx.end()
	tx.isLent = true
	return body(tx)
}

// RunWith is Run with options, and also returns the outcome.
func (s *Store) RunWith(ctx context.Context, options *TxOptions, body func(tx *Tx) error) (Outcome, error) {
	// A goroutine that waits for the disk inside C holds a thread, and for a while a processor, so
	// the first attempt commits asynchronously. That would overtake writers whom the library has
	// lined up after a conflict, and would run the body of a request that has committed before.
	o := orZero(options)
	if s.retrying.Load() > 0 || o.RequestID != "" || o.Transaction != (ID{}) {
		return s.runInLibrary(ctx, o, body, 0)
	}
	outcome, err := s.runOnce(ctx, &o, body)
	if outcome.State != NotCommitted || o.Retries < 0 || !errors.Is(err, ErrAborted) {
		return outcome, err
	}
	return s.runInLibrary(ctx, o, body, 1)
}

func (s *Store) runOnce(ctx context.Context, o *TxOptions, body func(*Tx) error) (Outcome, error) {
	tx, err := s.Begin(ctx, o)
	if err != nil {
		return Outcome{}, err
	}
	defer tx.end()
	tx.isLent = true
	if err := body(tx); err != nil {
		return Outcome{Transaction: tx.id, Attempts: 1}, err
	}
	return tx.await(tx.submit())
}

// runInLibrary leaves the retries to repotxn_run, after the given number of attempts.
func (s *Store) runInLibrary(ctx context.Context, o TxOptions, body func(*Tx) error, attempts int) (Outcome, error) {
	isRetrying := false
	defer func() {
		if isRetrying {
			s.retrying.Add(-1)
		}
	}()
	var b bridge
	b.body = func(handle *C.repotxn_tx) error {
		if attempts++; attempts == 2 {
			isRetrying = true
			s.retrying.Add(1)
		}
		b.err = nil // That of an earlier attempt does not explain this one.
		return lend(ctx, handle, body)
	}
	var result C.repotxn_outcome
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		options := o.c(a, a.cancel(ctx))
		return b.call(func() *C.repotxn_error {
			return C.repotxn_run(s.c, options, C.repotxn_body_fn(C.repotxnGoBody), a.context(&b), &result)
		})
	})
	outcome := goOutcome(result)
	outcome.Attempts = attempts
	return outcome, b.explain(outcome.annotate(err))
}

// lend calls body with a transaction that the library commits if the result is nil.
func lend(ctx context.Context, handle *C.repotxn_tx, body func(*Tx) error) error {
	tx := &Tx{ctx: ctx, c: handle, isLent: true}
	defer tx.end()
	if err := body(tx); err != nil {
		return err
	}
	if tx.isAborted.Load() {
		return ErrTxDone
	}
	return contextError(ctx)
}
