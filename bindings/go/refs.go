package repotxn

// #include "bridge.h"
import "C"

// A RefValue is an object, or the target of a symbolic ref. The zero value is an absent ref.
type RefValue struct {
	Object ObjectID
	Target string
}

// ZeroObject, as the new value of a ref, deletes it in a repository of either object format.
const ZeroObject ObjectID = C.REPOTXN_ZERO_OID

// A Ref is a full name, such as "refs/heads/main", with its value.
type Ref struct {
	Name string
	RefValue
}

// A RefUpdate is the argument of UpdateRef.
type RefUpdate struct {
	Name    string
	New     RefValue  // Required. ZeroObject deletes the ref.
	Old     *RefValue // If set, the value that the ref must have.
	NoDeref bool      // Changes a symbolic ref itself instead of its target. Its deletion requires this.
}

func goRefValue(v C.repotxn_ref_value) RefValue { return RefValue{goOID(v.oid), goString(v.target)} }

func goRefs(l C.repotxn_refs) []Ref {
	return goSlice(l.items, l.count, func(c C.repotxn_ref) Ref { return Ref{goString(c.name), goRefValue(c.value)} })
}

func (v *RefValue) c(a *arena) *C.repotxn_ref_value {
	if v == nil {
		return nil
	}
	return &C.repotxn_ref_value{oid: cOID(v.Object), target: a.text(v.Target)}
}

// Ref reads a ref without following it. An absent ref is not an error.
func (r *Repository) Ref(name string) (RefValue, error) {
	var value *C.repotxn_ref_value
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_ref_read(tx, cID(r.ID), a.text(name), &value)
	})
	return take(value, goRefValue), err
}

// Refs lists the refs whose names have the prefix, sorted and without HEAD.
func (r *Repository) Refs(prefix string) ([]Ref, error) {
	var list *C.repotxn_refs
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_ref_list(tx, cID(r.ID), a.text(prefix), &list)
	})
	return take(list, goRefs), err
}

// ScanRefs returns a page of Refs: up to limit refs whose names sort after "after", which is empty
// for the first page. A shorter page is the last. The limit must be positive.
func (r *Repository) ScanRefs(prefix, after string, limit int) ([]Ref, error) {
	var list *C.repotxn_refs
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_ref_scan(tx, cID(r.ID), a.text(prefix), a.text(after), cCount(limit), &list)
	})
	return take(list, goRefs), err
}

// UpdateRef returns ErrFailedPrecondition if the old value differs or the object is missing.
func (r *Repository) UpdateRef(u RefUpdate) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_ref_update(tx, cID(r.ID), a.text(u.Name), u.New.c(a), u.Old.c(a), C.bool(u.NoDeref))
	})
}

// SetRef points a ref at an object. An empty id, such as that of a failed merge, is an error.
func (r *Repository) SetRef(name string, object ObjectID) error {
	return r.UpdateRef(RefUpdate{Name: name, New: RefValue{Object: object}})
}

// DeleteRef deletes a ref if it exists. The target of a symbolic ref stays.
func (r *Repository) DeleteRef(name string) error {
	return r.UpdateRef(RefUpdate{Name: name, New: RefValue{Object: ZeroObject}, NoDeref: true})
}
