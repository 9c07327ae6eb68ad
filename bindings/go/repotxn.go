// Package repotxn provides ACID transactions over bare Git repositories, and serves them to Git.
//
// Open one Store and share it. Store.Run changes refs, objects, files and keys in any number of
// repositories atomically, and the change is durable when it returns nil. A Server is an
// http.Handler that makes each push such a transaction.
//
// Test errors with errors.Is against the Code constants. Options may be nil, and their zero fields
// select the defaults. Results are ordinary Go values that stay valid. Everything is safe for
// concurrent use, except that a Tx, with its repositories and keys, takes one call at a time.
//
// Callbacks run on the calling goroutine, and readers and writers on others while the call lasts.
// If either panics or calls runtime.Goexit, the operation fails and the same goes on in the caller.
// Only the HTTP handlers recover a panic: they log it and tell the client of an internal error.
package repotxn

// #cgo pkg-config: repotxn-c
// #include "bridge.h"
import "C"

import (
	"log"
	"sync/atomic"
)

// Version returns the version of the loaded library.
func Version() string { return C.GoString(C.repotxn_version()) }

// SetGitProgram chooses the Git of all stores, instead of the first on PATH.
func SetGitProgram(path string) error {
	var a arena
	defer a.free()
	return takeError(C.repotxn_set_git_program(a.text(path)))
}

var logger atomic.Pointer[log.Logger]

// SetLogger sends the diagnostics of all stores to l, whose writer must not panic or call this
// package. Nil restores standard error.
func SetLogger(l *log.Logger) error {
	if l == nil {
		return takeError(C.repotxn_set_log(nil, nil))
	}
	logger.Store(l)
	return takeError(C.repotxn_set_log(C.repotxn_log_fn(C.repotxnGoLog), nil))
}
