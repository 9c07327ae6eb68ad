package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"time"
)

// A Consumer is a named, durable position in the log, for work that must follow a commit. It gets
// every commit in order, at least once.
type Consumer struct {
	store *Store
	name  string
}

// ConsumerOptions configure a new consumer.
type ConsumerOptions struct {
	FromLSN    uint64 // By default, the next commit.
	Replicated bool   // All nodes of a cluster share its position. See Claim.
}

// An Entry is one committed transaction. The store's own are included, and have no changes.
type Entry struct {
	LSN           uint64
	Incarnation   ID // LSNs of different incarnations do not compare.
	Transaction   ID
	Time          time.Time
	Actor, Origin string
	PushOptions   []string
	Repositories  []RepositoryChange
	Refs          []RefChange
	Files         []FileChange
	Keys          []KeyChange
}

// A RepositoryChange is a creation, a deletion, or else a move or an undeletion.
type RepositoryChange struct {
	Repository       ID
	Path             string
	Created, Deleted bool
}

// A RefChange is the update of one ref. The path of the repository may be empty.
type RefChange struct {
	Repository ID
	Path, Name string
	Old, New   RefValue
}

// A FileChange is a change to a file or directory of a bare repository.
type FileChange struct {
	Repository ID
	Path       string
	Removed    bool
}

// A KeyChange is a Put or a Delete. Repository is zero for a key of the store.
type KeyChange struct {
	Repository ID
	Row
	Deleted bool
}

// Consumer names a consumer with 1 to 64 of [A-Za-z0-9._-]. It need not exist yet.
func (s *Store) Consumer(name string) Consumer { return Consumer{s, name} }

// Create makes the consumer durably, or returns ErrAlreadyExists.
func (c Consumer) Create(ctx context.Context, options *ConsumerOptions) error {
	o := orZero(options)
	return c.store.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_consumer_create(c.store.c, a.text(c.name), &C.repotxn_consumer_options{
			size:          C.sizeof_repotxn_consumer_options,
			is_replicated: C.bool(o.Replicated),
			from_lsn:      C.uint64_t(o.FromLSN),
		})
	})
}

// Drop removes the consumer durably.
func (c Consumer) Drop(ctx context.Context) error {
	return c.store.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_consumer_drop(c.store.c, a.text(c.name))
	})
}

// Next waits for entries after the acknowledged one, and returns 1 to 100 of them. Make one call at
// a time. ErrOutOfRange means that the consumer lagged too far, and has to be dropped.
func (c Consumer) Next(ctx context.Context) ([]Entry, error) {
	var list *C.repotxn_entries
	err := c.store.call(ctx, func(a *arena) *C.repotxn_error {
		options := C.repotxn_next_options{size: C.sizeof_repotxn_next_options, cancel: a.cancel(ctx)}
		return C.repotxn_consumer_next(c.store.c, a.text(c.name), &options, &list)
	})
	return take(list, func(l C.repotxn_entries) []Entry { return goSlice(l.items, l.count, goEntry) }), err
}

// Acknowledge marks the entries up to lsn as handled. After a crash they may come again.
func (c Consumer) Acknowledge(ctx context.Context, lsn uint64) error {
	return c.store.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_consumer_acknowledge(c.store.c, a.text(c.name), C.uint64_t(lsn))
	})
}

// Claim makes this node the reader of a replicated consumer, or returns ErrFailedPrecondition if
// another is. Call it before handling each entry. A lease of 0 gives the claim up.
func (c Consumer) Claim(ctx context.Context, lease time.Duration) error {
	return c.store.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_consumer_claim(c.store.c, a.text(c.name), cMillis(lease))
	})
}

func goEntry(e *C.repotxn_entry) Entry {
	return Entry{
		LSN:         uint64(e.lsn),
		Incarnation: goID(e.incarnation),
		Transaction: goID(e.transaction_id),
		Time:        time.UnixMilli(int64(e.time_ms)),
		Actor:       goString(e.actor),
		Origin:      goString(e.origin),
		PushOptions: goStrings(e.push_options),
		Repositories: goSlice(e.repositories, e.repository_count, func(c C.repotxn_repository_change) RepositoryChange {
			return RepositoryChange{goID(c.repository), goString(c.path),
				c.kind == C.REPOTXN_CREATED, c.kind == C.REPOTXN_REMOVED}
		}),
		Refs: goSlice(e.refs, e.ref_count, func(c C.repotxn_ref_change) RefChange {
			return RefChange{goID(c.repository), goString(c.path), goString(c.name),
				goRefValue(c.old_value), goRefValue(c.new_value)}
		}),
		Files: goSlice(e.files, e.file_count, func(c C.repotxn_file_change) FileChange {
			return FileChange{goID(c.repository), goString(c.path), bool(c.is_removed)}
		}),
		Keys: goSlice(e.keys, e.key_count, func(c C.repotxn_key_change) KeyChange {
			return KeyChange{goID(c.repository), Row{goString(c.key), goBytes(c.value)}, bool(c.is_deleted)}
		}),
	}
}
