package repotxn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"
)

// bothWays tests the asynchronous first attempt, and the library's loop that a request id selects.
func bothWays(t *testing.T, test func(*testing.T, *Store, *TxOptions)) {
	t.Run("direct", func(t *testing.T) { test(t, newStore(t), &TxOptions{}) })
	t.Run("library", func(t *testing.T) { test(t, newStore(t), &TxOptions{RequestID: "r"}) })
}

func TestBodysErrorSurvivesACallThatIsStillRunning(t *testing.T) {
	bothWays(t, func(t *testing.T, store *Store, options *TxOptions) {
		refusal := errors.New("this file is not allowed")
		_, err := store.RunWith(background, options, func(tx *Tx) error {
			app := must(tx.Create("app", nil))
			blob := must(app.WriteBlob(strings.NewReader("more than four bytes")))
			reader, writer := io.Pipe()
			go func() { writer.CloseWithError(app.ReadBlob(blob, writer)) }()
			defer reader.Close()
			must(io.ReadFull(reader, make([]byte, 4)))
			return refusal
		})
		is(t, err, refusal)
	})
}

func TestBodyThatFailsPanicsOrExitsCommitsNothing(t *testing.T) {
	bothWays(t, func(t *testing.T, store *Store, options *TxOptions) {
		for want, end := range map[any]func(){"returned": func() {}, 7: func() { panic(7) }, nil: runtime.Goexit} {
			var kept *Tx
			equal(t, ending(func() {
				_, err := store.RunWith(background, options, func(tx *Tx) error {
					kept = tx
					ok(t, put("k", "v")(tx))
					is(t, errorOf(tx.Commit()), ErrFailedPrecondition)
					end()
					return errMine
				})
				equal(t, err, errMine)
			}), want)
			is(t, put("k", "v")(kept), ErrTxDone)
			equal(t, get(store, "k"), "")
		}
		// It would be pending if the library's frames had been skipped.
		equal(t, must(store.OutcomeOfRequest(background, "r", time.Now())).State, NotCommitted)
	})
}

func TestAbortInABodyCommitsNothing(t *testing.T) {
	bothWays(t, func(t *testing.T, store *Store, options *TxOptions) {
		is(t, errorOf(store.RunWith(background, options, func(tx *Tx) error {
			defer tx.Abort()
			return put("k", "v")(tx)
		})), ErrTxDone)
		equal(t, get(store, "k"), "")
	})
}

func TestConflictIsRetriedOrDescribed(t *testing.T) {
	bothWays(t, func(t *testing.T, store *Store, options *TxOptions) {
		var winner Outcome
		losesOnce := func(tx *Tx) error {
			seen := string(must(tx.Keys().Get("hot")))
			if winner.State != Committed {
				winner = must(store.RunWith(background, nil, put("hot", seen+"w")))
			}
			return put("hot", seen+"l")(tx)
		}
		options.Retries = -1
		var lost *Error
		if err := errorOf(store.RunWith(background, options, losesOnce)); !errors.As(err, &lost) {
			t.Fatal(err)
		}
		is(t, lost, ErrAborted)
		equal(t, errors.Is(lost, ErrOutcomeUnknown), false)
		equal(t, lost.Conflict.Winner, winner.Transaction)
		equal(t, lost.Conflict.WinnerLSN, winner.LSN)
		contains(t, lost.Conflict.Key, "hot")
		contains(t, lost.Message, "hot'")
		contains(t, lost.Message, "; transaction "+winner.Transaction.String())
		equal(t, ClientMessage(lost), lost.Conflict.Rule)
		equal(t, ClientMessage(fmt.Errorf("so: %w", lost)), "so: "+lost.Conflict.Rule)

		winner, options.Retries = Outcome{}, 0
		equal(t, must(store.RunWith(background, options, losesOnce)).Attempts, 2)
		equal(t, get(store, "hot"), "wwl")
		equal(t, len(store.runThreads), 0)
	})
}

func TestFirstAttemptYieldsToAWriterInLine(t *testing.T) {
	store, attempts := newStore(t), 0
	run(t, store, func(tx *Tx) {
		ok(t, put("hot", string(must(tx.Keys().Get("hot")))+"l")(tx))
		// The third attempt has lost inside the library, and so holds the turn.
		if attempts++; attempts < 3 {
			ok(t, store.Run(background, put("hot", fmt.Sprint(attempts))))
		} else {
			is(t, errorOf(store.firstAttempt(background, nil, put("hot", "w"))), ErrAborted)
			ok(t, errorOf(store.firstAttempt(background, nil, put("cold", "w"))))
		}
	})
	equal(t, get(store, "hot"), "2l")
}

func TestConcurrentWritersLoseNoUpdateAndHoldFewThreads(t *testing.T) {
	const count = 8 * runThreadsMax
	store, threads := newStore(t), pprof.Lookup("threadcreate")
	before := threads.Count()
	var begun, writers sync.WaitGroup
	begun.Add(count)
	writers.Add(count)
	for i := 0; i < count; i++ {
		go func() {
			defer writers.Done()
			var once sync.Once
			ok(t, errorOf(store.RunWith(background, &TxOptions{Retries: 1000}, func(tx *Tx) error {
				once.Do(func() { begun.Done(); begun.Wait() })
				return put("k", string(must(tx.Keys().Get("k")))+"x")(tx)
			})))
		}()
	}
	writers.Wait()
	equal(t, get(store, "k"), strings.Repeat("x", count))
	if created := threads.Count() - before; created > 6*runThreadsMax {
		t.Errorf("%d writers took %d threads", count, created)
	}
}

func TestListingWaitsForItsTurnOutsideTheLibrary(t *testing.T) {
	store := newStore(t)
	for len(store.confirmThreads) < cap(store.confirmThreads) {
		store.confirmThreads <- struct{}{}
	}
	ctx, cancel := context.WithTimeout(background, 20*time.Millisecond)
	defer cancel()
	is(t, errorOf(store.Repositories(ctx, "", "", 1)), context.DeadlineExceeded)
	for len(store.confirmThreads) > 0 {
		store.leaveConfirm()
	}
	ok(t, errorOf(store.Repositories(background, "", "", 1)))
	equal(t, len(store.confirmThreads), 0)
}

func TestContextEndsATransaction(t *testing.T) {
	bothWays(t, func(t *testing.T, store *Store, options *TxOptions) {
		ctx, cancel := context.WithCancel(background)
		defer cancel()
		outcome, err := store.RunWith(ctx, options, func(tx *Tx) error {
			defer cancel()
			return put("k", "v")(tx)
		})
		is(t, err, context.Canceled)
		equal(t, outcome.State, NotCommitted)
		equal(t, get(store, "k"), "")

		// This entry never comes, so only the deadline ends the wait.
		options.AtLeastLSN = 1000
		short, stop := context.WithTimeout(background, 10*time.Millisecond)
		defer stop()
		is(t, errorOf(store.RunWith(short, options, put("k", "v"))), context.DeadlineExceeded)
	})
}

func TestAbandonedWaitHasAnUnknownOutcome(t *testing.T) {
	store := newStore(t)
	ctx, cancel := context.WithCancel(background)
	tx := must(store.Begin(ctx, nil))
	ok(t, put("k", "v")(tx))
	results := tx.CommitAsync()
	cancel()
	outcome, err := tx.await(nil)
	is(t, err, ErrOutcomeUnknown)
	is(t, err, context.Canceled)
	ok(t, (<-results).Err)
	equal(t, must(store.OutcomeOf(background, outcome.Transaction)).State, Committed)
	outcome, err = tx.Commit()
	is(t, err, ErrTxDone)
	equal(t, outcome.State, Committed)
}

func TestAnIDCommitsOnce(t *testing.T) {
	store := newStore(t)
	id := must(store.NewTransactionID())
	for _, options := range []*TxOptions{{RequestID: "r"}, {Transaction: id}} {
		first := must(store.RunWith(background, options, put("k", "v")))
		again := must(store.RunWith(background, options, func(*Tx) error { return errMine }))
		equal(t, again.LSN, first.LSN)
		equal(t, !first.Repeat && again.Repeat, true)
		equal(t, must(store.CommittedLSN()) >= first.LSN, true)
	}
	for request, isRepeat := range map[string]bool{"r": true, "new": false} {
		equal(t, must(must(store.Begin(background, &TxOptions{RequestID: request})).Commit()).Repeat, isRepeat)
	}
	var parsed ID
	ok(t, parsed.UnmarshalText(must(id.MarshalText())))
	is(t, parsed.UnmarshalText([]byte("ab")), ErrInvalidArgument)
	equal(t, parsed, id)
}

func TestCloseEndsEveryUserAndKeepsEveryCommit(t *testing.T) {
	directory := t.TempDir()
	is(t, errorOf(Open("", small)), ErrInvalidArgument)
	is(t, errorOf(Open(directory+"/absent", nil)), ErrNotFound)
	store := must(Open(directory, small))
	is(t, errorOf(Open(directory, small)), ErrUnavailable)
	tx := must(store.Begin(background, nil))
	defer tx.Abort()
	started, last := make(chan bool), make(chan string)
	for i := 0; i < 8; i++ {
		go func(i int) {
			for n := 0; ; n++ {
				if err := store.Run(background, put(fmt.Sprint(i, n), "v")); err != nil {
					is(t, err, ErrUnavailable)
					last <- fmt.Sprint(i, n-1)
					return
				}
				if n == 0 {
					started <- true
				}
			}
		}(i)
		<-started
	}
	_, err := store.RunWith(background, &TxOptions{RequestID: "r"}, func(*Tx) error { return store.Close() })
	is(t, err, ErrUnavailable)
	ok(t, store.Close())
	is(t, store.Check(background), ErrClosed)
	is(t, put("k", "v")(tx), ErrClosed)
	is(t, errorOf(tx.Commit()), ErrClosed)
	reopened := must(Open(directory, &Options{ReserveBytes: -1}))
	defer reopened.Close()
	for i := 0; i < 8; i++ {
		equal(t, get(reopened, <-last), "v")
	}
}
