package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// A Code is the kind of an Error, for errors.Is. The numbers are those of gRPC. A callback chooses
// the code of its error by wrapping one, as in fmt.Errorf("%w: ask Ann", ErrPermissionDenied).
type Code int32

// ErrCanceled and ErrDeadlineExceeded also match the errors of package context.
const (
	ErrCanceled Code = iota + 1
	ErrUnknown
	ErrInvalidArgument
	ErrDeadlineExceeded
	ErrNotFound
	ErrAlreadyExists
	ErrPermissionDenied   // Also a write in a read-only transaction.
	ErrResourceExhausted  // A full disk or queue, or another limit.
	ErrFailedPrecondition // An unexpected old value, a missing object, or an ended transaction.
	ErrAborted            // A conflict, or the store ended the transaction. Run retries these.
	ErrOutOfRange
	ErrUnimplemented
	ErrInternal
	ErrUnavailable // The store is closed, in use or failing, or this node is not the owner.
	ErrDataLoss
	ErrUnauthenticated
)

var codeNames = [...]string{
	"canceled", "unknown", "invalid argument", "deadline exceeded", "not found", "already exists",
	"permission denied", "resource exhausted", "failed precondition", "aborted", "out of range",
	"unimplemented", "internal error", "unavailable", "data loss", "unauthenticated",
}

func (c Code) Error() string {
	if c < 1 || int(c) > len(codeNames) {
		return "code " + strconv.Itoa(int(c))
	}
	return codeNames[c-1]
}

var (
	// ErrOutcomeUnknown matches the error of a commit that may still have taken effect. Pass
	// Error.Transaction to Store.OutcomeOf. After any other error, nothing was committed.
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
	// ErrClosed matches the errors of a store or server during and after Close. It matches ErrUnavailable.
	ErrClosed error = &Error{Code: ErrUnavailable, Message: "the store or server is closed"}
	// ErrTxDone is returned by a transaction that has ended. It matches ErrFailedPrecondition.
	ErrTxDone error = &Error{Code: ErrFailedPrecondition, Message: "the transaction has ended"}
)

// The library has no code of its own for work that Close has interrupted.
var closedMessage = regexp.MustCompile(`store is clos(ed|ing)$`)

// An Error is an error of the library, for errors.As.
type Error struct {
	Code        Code
	Message     string
	Conflict    *Conflict // Nil unless the error is a conflict.
	Transaction ID        // Set in the error of a commit.
	unknown     bool

	// The library's two messages, if they differ.
	forHost, forClient string
}

// A Conflict tells why a transaction lost against a concurrent one.
type Conflict struct {
	Rule, Key              string // For people: why the two met, and on what.
	SnapshotLSN, WinnerLSN uint64
	Winner                 ID
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }

// Is matches ErrOutcomeUnknown, ErrClosed and the errors of package context.
func (e *Error) Is(target error) bool {
	return target == ErrOutcomeUnknown && e.unknown ||
		target == ErrClosed && e.Code == ErrUnavailable && closedMessage.MatchString(e.Message) ||
		target == context.Canceled && e.Code == ErrCanceled ||
		target == context.DeadlineExceeded && e.Code == ErrDeadlineExceeded
}

func takeError(failure *C.repotxn_error) error {
	return take(failure, func(e C.repotxn_error) error {
		err := &Error{Code: Code(e.code), Message: goString(e.message)}
		if text := goString(e.client_message); text != err.Message {
			err.forHost, err.forClient = err.Message, text
		}
		if c := e.conflict; c != nil {
			err.Conflict = &Conflict{goString(c.rule), goString(c.key),
				uint64(c.snapshot_lsn), uint64(c.winner_lsn), goID(c.winner)}
		}
		return err
	})
}

// ClientMessage returns the text of err for the user of a request, or "" for nil. It leaves out the
// paths of other repositories and the actors of other transactions, also if err wraps the library's
// errors with %w.
func ClientMessage(err error) string {
	if err == nil {
		return ""
	}
	return withoutHostText(err.Error(), err)
}

// withoutHostText visits every cause, because errors.As would stop at the first.
func withoutHostText(text string, err error) string {
	switch e := err.(type) {
	case *Error:
		if e.forHost != "" {
			return strings.ReplaceAll(text, e.forHost, e.forClient)
		}
	case interface{ Unwrap() error }:
		return withoutHostText(text, e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			text = withoutHostText(text, cause)
		}
	}
	return text
}

func codeOf(err error, fallback Code) Code {
	var code Code
	switch {
	case errors.As(err, &code):
		return code
	case errors.Is(err, context.Canceled):
		return ErrCanceled
	case errors.Is(err, context.DeadlineExceeded):
		return ErrDeadlineExceeded
	}
	return fallback
}

func cError(code Code, message string) *C.repotxn_error {
	var a arena
	defer a.free()
	return C.repotxn_error_new(C.int32_t(code), a.text(message))
}

func contextError(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return &Error{Code: codeOf(err, ErrCanceled), Message: err.Error()}
	}
	return nil
}

// inContext names the cause of a cancellation, since the library is not told of deadlines.
func inContext(ctx context.Context, err error) error {
	if err != nil && errors.Is(err, ErrCanceled) && ctx.Err() != nil {
		return contextError(ctx)
	}
	return err
}
