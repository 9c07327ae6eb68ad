package repotxn

// #include "bridge.h"
import "C"

import "context"

// Size returns the committed bytes of the repository itself, and those of the pools that it borrows
// from. The founder of a fork network has nearly all its objects there.
func (r *Repository) Size() (own, borrowed int64, err error) {
	var size C.repotxn_size
	err = r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_repository_size(tx, cID(r.ID), &size)
	})
	return int64(size.own_bytes), int64(size.borrowed_bytes), err
}

// CreatePool makes a repository with all objects of r and no refs, and links r to it.
func (r *Repository) CreatePool(path string) (*Repository, error) {
	return r.tx.find(func(a *arena, tx *C.repotxn_tx, pool *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_pool_create(tx, cID(r.ID), a.text(path), pool)
	})
}

// Link lets r borrow the objects of a pool, or returns ErrAlreadyExists.
func (r *Repository) Link(pool ID) error {
	return r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_pool_link(tx, cID(r.ID), cID(pool))
	})
}

// Unlink copies what r needs of a pool and removes the link, or returns ErrNotFound.
func (r *Repository) Unlink(pool ID) error {
	return r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_pool_unlink(tx, cID(r.ID), cID(pool))
	})
}

func goIDs(ids C.repotxn_ids) []ID { return goSlice(ids.items, ids.count, goID) }

// Pools lists what r borrows from directly.
func (r *Repository) Pools() ([]ID, error) {
	var ids *C.repotxn_ids
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_pool_list(tx, cID(r.ID), &ids)
	})
	return take(ids, goIDs), err
}

// Members lists the repositories that borrow from r directly.
func (r *Repository) Members() ([]ID, error) {
	var ids *C.repotxn_ids
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_pool_members(tx, cID(r.ID), &ids)
	})
	return take(ids, goIDs), err
}

// Network returns the pool of the fork network that r is in, or nil.
func (r *Repository) Network() (*Repository, error) {
	pool, err := r.tx.find(func(_ *arena, tx *C.repotxn_tx, pool *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_network_of(tx, cID(r.ID), pool)
	})
	if err != nil || pool.ID == (ID{}) {
		return nil, err
	}
	return pool, nil
}

// JoinNetwork joins the fork network that r borrows from, or founds one, and returns its pool.
func (r *Repository) JoinNetwork() (*Repository, error) {
	return r.tx.find(func(_ *arena, tx *C.repotxn_tx, pool *C.repotxn_id) *C.repotxn_error {
		return C.repotxn_network_join(tx, cID(r.ID), pool)
	})
}

// IsSharing tells whether r gives its objects to the pool of its network.
func (r *Repository) IsSharing() (bool, error) {
	var sharing C.bool
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_network_is_sharing(tx, cID(r.ID), &sharing)
	})
	return bool(sharing), err
}

// SetSharing changes that. Every member can read by id what has reached the pool, and turning it
// off takes nothing back.
func (r *Repository) SetSharing(sharing bool) error {
	return r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_network_set_sharing(tx, cID(r.ID), C.bool(sharing))
	})
}

// SharePacks does now what housekeeping does for a sharing member, and counts the packs that it moves.
func (r *Repository) SharePacks() (int, error) {
	var packs C.int64_t
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_network_share_packs(tx, cID(r.ID), &packs)
	})
	return int(packs), err
}

// ConvertToNetwork makes one network of the tree of plain forks that path is in, and returns its
// pool. Each joins in a transaction of its own, so another call continues after an error.
func (s *Store) ConvertToNetwork(ctx context.Context, path string) (ID, error) {
	var pool C.repotxn_id
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		return C.repotxn_network_convert(s.c, a.text(path), a.cancel(ctx), &pool)
	})
	return goID(pool), err
}
