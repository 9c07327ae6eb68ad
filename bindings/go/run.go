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
	outcome, err := s.firstAttempt(ctx, options, body)
	if outcome.State != NotCommitted || !errors.Is(err, ErrAborted) {
		return outcome, err
	}
	return s.runOnThread(ctx, orZero(options), body, outcome.Attempts)
}

// firstAttempt holds no thread while the body runs or the disk syncs.
func (s *Store) firstAttempt(ctx context.Context, options *TxOptions, body func(*Tx) error) (Outcome, error) {
	tx, err := s.begin(ctx, options, true)
	if err != nil {
		return Outcome{}, err
	}
	defer tx.end()
	tx.isLent = true
	if err := body(tx); err != nil {
		// These errors claim nothing about the state.
		if !errors.Is(err, ErrAborted) && !errors.Is(err, ErrUnavailable) {
			if stale := tx.confirm(tx.whenIdle); stale != nil {
				err = stale
			}
		}
		return Outcome{Transaction: tx.id, Attempts: 1}, err
	}
	return tx.await(tx.submit())
}

// A goroutine inside C holds a thread, and Go ends a process that has 10,000 of those. A longer
// line for one key would also outlast the patience of its last writers.
const runThreadsMax = 64

// runOnThread calls repotxn_run, after the given number of attempts.
func (s *Store) runOnThread(ctx context.Context, o TxOptions, body func(*Tx) error, attempts int) (Outcome, error) {
	select {
	case s.runThreads <- struct{}{}:
		defer func() { <-s.runThreads }()
	case <-ctx.Done():
		return Outcome{Attempts: attempts}, contextError(ctx)
	}
	var b bridge
	b.body = func(handle *C.repotxn_tx) error {
		attempts++
		b.err = nil // That of an earlier attempt does not explain this one.
		return lend(ctx, handle, body)
	}
	var result C.repotxn_outcome
	var isRepeat C.bool
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		options := o.c(a, a.cancel(ctx))
		return b.call(func() *C.repotxn_error {
			return C.repotxn_run_request(s.c, options, C.repotxn_body_fn(C.repotxnGoBody), a.context(&b), &result, &isRepeat)
		})
	})
	outcome := goOutcome(result)
	outcome.Attempts, outcome.Repeat = attempts, bool(isRepeat)
	// The body's error would hide that an earlier call may have committed.
	if outcome.State == Unknown {
		return outcome, outcome.annotate(err)
	}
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
