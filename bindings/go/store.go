package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"encoding/hex"
	"errors"
	"path/filepath"
	"sync"
	"time"
)

// An ID names a repository, a transaction or an incarnation of a store. Its text is 32 hex digits.
type ID [16]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	bytes, err := hex.DecodeString(string(text))
	if err != nil || len(bytes) != len(id) {
		return &Error{Code: ErrInvalidArgument, Message: "invalid id: expected 32 hex digits"}
	}
	copy(id[:], bytes)
	return nil
}

// Options configure a store. For a time or a reserve of zero, give -1.
type Options struct {
	CreateIfMissing      bool
	LockWait             time.Duration // For another process to close the store: 10 seconds.
	HousekeepingInterval time.Duration // 1 hour.
	UndeleteRetention    time.Duration // 24 hours.
	SegmentBytes         int64         // Of a log file: 64 MiB.
	ReserveBytes         int64         // Held back for a full disk: 32 MiB.
	KeepFormatLevel      bool          // Do not take format level 7, which 0.7.0 cannot read.
}

// A Store is a directory of repositories with one log. Only one process can have it open.
type Store struct {
	guard
	c              *C.repotxn_store
	restart        chan struct{}
	servers        sync.Map      // Its keys are the open servers.
	runThreads     chan struct{} // Has an element for each call of repotxn_run.
	commitThreads  chan struct{} // The same for repotxn_tx_commit_async.
	confirmThreads chan struct{} // The same for calls that can wait for etcd.
}

// Open opens the store in a directory, and recovers it after a crash. It returns ErrNotFound if
// there is none, ErrUnavailable if it is in use, and ErrDataLoss if it is damaged.
func Open(directory string, options *Options) (*Store, error) {
	return open(new(arena), directory, orZero(options), nil)
}

// OpenNode opens a replica, given the JSON text of its cluster file. It does not wait for an owner,
// but may have to copy the store from another node, which ctx can end.
func OpenNode(ctx context.Context, directory string, configuration []byte, options *Options) (*Store, error) {
	var opening, lasting arena
	defer opening.free()
	restart := make(chan struct{})
	s, err := open(&lasting, directory, orZero(options), &C.repotxn_node_options{
		size:          C.sizeof_repotxn_node_options,
		configuration: cBytes(&opening, configuration),
		restart:       (*[0]byte)(C.repotxnGoRestart),
		context:       lasting.context(restart),
		cancel:        opening.cancel(ctx),
	})
	if err != nil {
		return nil, inContext(ctx, err)
	}
	s.restart = restart
	return s, nil
}

// open frees the arena with the store.
func open(a *arena, directory string, o Options, node *C.repotxn_node_options) (*Store, error) {
	if err := startCompletions(); err != nil {
		a.free()
		return nil, err
	}
	// An empty name is a mistake, and must not stand for the working directory.
	if absolute, err := filepath.Abs(directory); err == nil && directory != "" {
		directory = absolute
	}
	options := C.repotxn_store_options{
		size:                     C.sizeof_repotxn_store_options,
		create_if_missing:        C.bool(o.CreateIfMissing),
		lock_wait_ms:             cMillis(o.LockWait),
		housekeeping_interval_ms: cMillis(o.HousekeepingInterval),
		undelete_retention_ms:    cMillis(o.UndeleteRetention),
		segment_bytes:            C.int64_t(o.SegmentBytes),
		reserve_bytes:            C.int64_t(o.ReserveBytes),
	}
	if o.KeepFormatLevel {
		options.keep_format_level = 1
	}
	var store *C.repotxn_store
	var failure *C.repotxn_error
	if node == nil {
		failure = C.repotxn_store_open(a.text(directory), &options, &store)
	} else {
		failure = C.repotxn_node_open(a.text(directory), &options, node, &store)
	}
	if failure != nil {
		a.free()
		return nil, takeError(failure)
	}
	runs, commits := make(chan struct{}, runThreadsMax), make(chan struct{}, commitThreadsMax)
	confirms := make(chan struct{}, commitThreadsMax)
	return &Store{c: store, runThreads: runs, commitThreads: commits, confirmThreads: confirms, guard: guard{free: func() {
		C.repotxn_store_free(store)
		a.free()
	}}}, nil
}

// Close closes the store's servers, ends its transactions, and brings the repositories on disk up
// to date. It may be repeated. A process that ends without it loses no commit.
func (s *Store) Close() error {
	if !s.enter() {
		return nil
	}
	defer s.leave(true)
	s.servers.Range(func(server, _ any) bool {
		server.(*Server).Close()
		return true
	})
	return takeError(C.repotxn_store_close(s.c))
}

// Check returns why a write would fail now, such as a full disk or a cluster without an owner.
func (s *Store) Check(ctx context.Context) error {
	return s.call(ctx, func(*arena) *C.repotxn_error { return C.repotxn_store_check(s.c) })
}

// NeedsRestart returns a channel that is closed when a node has to be closed and opened again.
func (s *Store) NeedsRestart() <-chan struct{} { return s.restart }

// ErrUnreachable tells OnOwner that nothing was sent to the owner, so that it may try again.
var ErrUnreachable = errors.New("the owner is unreachable")

// OnOwner waits for a cluster to have an owner, which is the only node that can commit, and calls
// route. An empty URL means this node, as always outside a cluster. Otherwise route should send
// the request there. It must not call OnOwner or Close.
//
// The wait ends with ErrUnavailable after about a lease, and ctx does not shorten it.
func (s *Store) OnOwner(ctx context.Context, route func(ownerURL string) error) error {
	b := bridge{route: route}
	return b.explain(s.call(ctx, func(a *arena) *C.repotxn_error {
		return b.call(func() *C.repotxn_error {
			return C.repotxn_node_write(s.c, C.repotxn_route_fn(C.repotxnGoRoute), a.context(&b))
		})
	}))
}

// CatchUp waits until reads on this node see every acknowledged write. While etcd is down, that takes
// an answer from every member. It returns ErrUnavailable if one is missing, at the deadline of ctx,
// or after 10 seconds if there is none. Outside a cluster it returns at once.
func (s *Store) CatchUp(ctx context.Context) error {
	return s.call(ctx, func(*arena) *C.repotxn_error { return C.repotxn_node_catch_up(s.c, cTimeout(ctx)) })
}
