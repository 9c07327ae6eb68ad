package repotxn

// #include "bridge.h"
import "C"

// Keys is an ordered space for your own data. A key has at most 1 KiB, and a value 1 MiB.
type Keys struct {
	tx         *Tx
	repository *C.repotxn_id
}

// A Row is a key with its value.
type Row struct {
	Key   string
	Value []byte
}

// Keys returns the keys of the store.
func (tx *Tx) Keys() Keys { return Keys{tx: tx} }

// Keys returns the keys of the repository, which are deleted with it.
func (r *Repository) Keys() Keys { return Keys{r.tx, pointer(cID(r.ID))} }

// Get returns nil if the key is absent. An empty value is not nil.
func (k Keys) Get(key string) ([]byte, error) {
	var value *C.repotxn_bytes
	err := k.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_key_get(tx, k.repository, a.text(key), &value)
	})
	return take(value, goBytes), err
}

// Put sets a key. It conflicts with concurrent readers of the key, but not with writers.
func (k Keys) Put(key string, value []byte) error {
	return k.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_key_put(tx, k.repository, a.text(key), cBytes(a, value))
	})
}

// Delete removes a key if it exists.
func (k Keys) Delete(key string) error {
	return k.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_key_delete(tx, k.repository, a.text(key))
	})
}

// Scan returns up to limit rows in [first, end), in order. An empty end is no bound.
func (k Keys) Scan(first, end string, limit int) ([]Row, error) {
	var rows *C.repotxn_rows
	err := k.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_key_scan(tx, k.repository, a.text(first), a.text(end), cCount(limit), &rows)
	})
	row := func(c C.repotxn_row) Row { return Row{goString(c.key), goBytes(c.value)} }
	return take(rows, func(l C.repotxn_rows) []Row { return goSlice(l.items, l.count, row) }), err
}
