package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"sync/atomic"
)

// A PushedRef is one update that a client asked for.
type PushedRef struct {
	Name     string
	Old, New ObjectID // Empty for a creation and for a deletion, respectively.
	Refusal  string   // In Served: why it was refused, if it was.
}

// A Push is a push inside its transaction. After the callback, its calls return ErrTxDone.
type Push struct {
	Request
	Refs       []PushedRef
	Options    []string // Of git push --push-option.
	PackBytes  int64
	Tx         *Tx // Its reads are validated, and its writes commit with the push.
	Repository *Repository

	c             *C.repotxn_push
	indexes       map[string]int
	failedRefusal atomic.Pointer[error]
}

func goPushedRefs(refs C.repotxn_pushed_refs) []PushedRef {
	return goSlice(refs.items, refs.count, func(r C.repotxn_pushed_ref) PushedRef {
		return PushedRef{goString(r.name), goOID(r.old_oid), goOID(r.new_oid), goString(r.refusal)}
	})
}

func (s *session) judge(callback func(context.Context, *Push) error, handle *C.repotxn_push, info *C.repotxn_push_info) error {
	return lend(s.ctx, info.tx, func(tx *Tx) error {
		push := &Push{
			Request:    goRequest(info.client),
			Refs:       goPushedRefs(info.refs),
			Options:    goStrings(info.push_options),
			PackBytes:  int64(info.pack_bytes),
			Tx:         tx,
			Repository: tx.Repository(goID(info.repository)),
			c:          handle,
			indexes:    map[string]int{},
		}
		for i, ref := range push.Refs {
			push.indexes[ref.Name] = i
		}
		if err := callback(s.ctx, push); err != nil {
			return err
		}
		return orZero(push.failedRefusal.Load())
	})
}

// index gives an unknown ref a number that the library refuses.
func (p *Push) index(ref PushedRef) C.size_t {
	if i, ok := p.indexes[ref.Name]; ok {
		return C.size_t(i)
	}
	return ^C.size_t(0)
}

// Refuse rejects one of Refs. The others go on, unless the push is atomic or this call fails. In
// BeforeCommit it rejects them all.
func (p *Push) Refuse(ref PushedRef, why string) {
	err := p.Tx.call(func(a *arena, _ *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_push_refuse(p.c, p.index(ref), a.text(why))
	})
	if err != nil {
		p.failedRefusal.Store(&err)
	}
}

// IsFastForward is true for a creation and false for a deletion.
func (p *Push) IsFastForward(ref PushedRef) (bool, error) {
	var result C.bool
	err := p.Tx.call(func(*arena, *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_push_is_fast_forward(p.c, p.index(ref), &result)
	})
	return bool(result), err
}

// NewCommits lists what ref.New reaches and no ref of the repository does, parents first.
func (p *Push) NewCommits(ref PushedRef) ([]ObjectID, error) {
	var commits *C.repotxn_oids
	err := p.Tx.call(func(*arena, *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_push_new_commits(p.c, p.index(ref), &commits)
	})
	return take(commits, goOIDs), err
}

// Print shows text to the user as "remote:" lines. End it with a newline.
func (p *Push) Print(text string) error {
	return p.Tx.call(func(a *arena, _ *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_push_print(p.c, a.text(text))
	})
}
