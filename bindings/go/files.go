package repotxn

// #include "bridge.h"
import "C"

import (
	"io/fs"
)

// ReadFile reads a file of the bare repository, such as "config". ReadPath reads one of a commit.
func (r *Repository) ReadFile(path string) ([]byte, error) {
	var file *C.repotxn_file
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_file_read(tx, cID(r.ID), a.text(path), &file)
	})
	return take(file, func(f C.repotxn_file) []byte { return goBytes(f.content) }), err
}

// WriteFile writes a file of the bare repository, and creates its missing parents. With a mode of
// 0, an existing file keeps its own, and a new one has 0644, or 0755 if it is a hook.
func (r *Repository) WriteFile(path string, content []byte, mode fs.FileMode) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_file_put(tx, cID(r.ID), a.text(path), cBytes(a, content), C.uint32_t(mode))
	})
}

// RemoveFile removes a file of the bare repository, or returns ErrNotFound.
func (r *Repository) RemoveFile(path string) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_file_remove(tx, cID(r.ID), a.text(path))
	})
}

// ReadDir lists a directory of the bare repository, or its top for "", without refs and objects.
func (r *Repository) ReadDir(path string) ([]string, error) {
	var names *C.repotxn_strings
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_file_list(tx, cID(r.ID), a.text(path), &names)
	})
	return take(names, goStrings), err
}
