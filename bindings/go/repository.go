package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
)

// An ObjectFormat is the hash function of a repository.
type ObjectFormat int32

// A RefFormat is how a repository stores its refs.
type RefFormat int32

// The formats. SHA1 and Files are the defaults, and Reftable needs Git 2.45.
const (
	SHA1     ObjectFormat = C.REPOTXN_SHA1
	SHA256   ObjectFormat = C.REPOTXN_SHA256
	Files    RefFormat    = C.REPOTXN_REF_FILES
	Reftable RefFormat    = C.REPOTXN_REFTABLE
)

// A Repository is a repository as one transaction sees it, and is valid as long as that.
type Repository struct {
	ID ID // Unlike a path, it never names another repository.
	tx *Tx
}

// RepositoryInfo describes a repository.
type RepositoryInfo struct {
	ID           ID
	Path         string
	ObjectFormat ObjectFormat
}

// CreateOptions configure a new repository.
type CreateOptions struct {
	MayExist     bool // Returns the repository at the path, if there is one.
	ObjectFormat ObjectFormat
	RefFormat    RefFormat
	Head         string // "refs/heads/main"
}

// ForkOptions configure a fork.
type ForkOptions struct {
	Network     bool      // Puts both in a fork network, which is the default.
	Plain       bool      // Borrows from the source itself, and can read by id all that it gets later.
	RefFormat   RefFormat // That of the source.
	RefPrefixes []string  // The refs to copy: "refs/heads/" and "refs/tags/".
}

// Repository returns the repository with a known id. If there is none, its calls return ErrNotFound.
func (tx *Tx) Repository(id ID) *Repository { return &Repository{id, tx} }

func (tx *Tx) find(f func(*arena, *C.repotxn_tx, *C.repotxn_id) *C.repotxn_error) (*Repository, error) {
	var id C.repotxn_id
	if err := tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error { return f(a, tx, &id) }); err != nil {
		return nil, err
	}
	return tx.Repository(goID(id)), nil
}

// Open returns the repository at a path such as "team/app", or ErrNotFound.
func (tx *Tx) Open(path string) (*Repository, error) {
	return tx.find(func(a *arena, tx *C.repotxn_tx, id *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_repository_open(tx, a.text(path), id)
	})
}

// Create makes an empty repository, or returns ErrAlreadyExists.
func (tx *Tx) Create(path string, options *CreateOptions) (*Repository, error) {
	o := orZero(options)
	return tx.find(func(a *arena, tx *C.repotxn_tx, id *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_repository_create(tx, a.text(path), &C.repotxn_create_options{
			size:          C.sizeof_repotxn_create_options,
			may_exist:     C.bool(o.MayExist),
			object_format: C.int32_t(o.ObjectFormat),
			ref_format:    C.int32_t(o.RefFormat),
			head:          a.text(o.Head),
		}, id)
	})
}

// Fork makes a repository that starts with the committed refs of r and borrows its objects. It
// cannot fork one that this transaction has created.
func (r *Repository) Fork(path string, options *ForkOptions) (*Repository, error) {
	o := orZero(options)
	return r.tx.find(func(a *arena, tx *C.repotxn_tx, id *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_repository_fork(tx, cID(r.ID), a.text(path), &C.repotxn_fork_options{
			size:         C.sizeof_repotxn_fork_options,
			network:      C.bool(o.Network),
			ref_format:   C.int32_t(o.RefFormat),
			ref_prefixes: a.strings(o.RefPrefixes),
			plain:        C.bool(o.Plain),
		}, id)
	})
}

// Move gives the repository another path, or returns ErrAlreadyExists.
func (r *Repository) Move(path string) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_repository_move(tx, cID(r.ID), a.text(path))
	})
}

// Delete frees the path. It returns ErrFailedPrecondition while a fork outside a network borrows
// the objects.
func (r *Repository) Delete() error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_repository_delete(tx, cID(r.ID))
	})
}

// Undelete brings a deleted repository back, within Options.UndeleteRetention.
func (r *Repository) Undelete(path string) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_repository_undelete(tx, cID(r.ID), a.text(path))
	})
}

func goInfo(r C.repotxn_repository) RepositoryInfo {
	return RepositoryInfo{goID(r.id), goString(r.path), ObjectFormat(r.object_format)}
}

// Info returns the path and the object format.
func (r *Repository) Info() (RepositoryInfo, error) {
	var info *C.repotxn_repository
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_repository_describe(tx, cID(r.ID), &info)
	})
	return take(info, goInfo), err
}

// Repositories lists up to limit repositories whose paths have the prefix and sort after "after".
func (s *Store) Repositories(ctx context.Context, prefix, after string, limit int) ([]RepositoryInfo, error) {
	if !s.enterConfirm(ctx) {
		return nil, contextError(ctx)
	}
	defer s.leaveConfirm()
	// The listing catches up by itself, but knows no deadline.
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		if err := s.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	var list *C.repotxn_repositories
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_repository_list(s.c, a.text(prefix), a.text(after), cCount(limit), &list)
	})
	return take(list, func(l C.repotxn_repositories) []RepositoryInfo {
		return goSlice(l.items, l.count, goInfo)
	}), err
}
