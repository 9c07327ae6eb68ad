package repotxn

// #include "bridge.h"
import "C"

// A ChangeKind tells what happened to a file.
type ChangeKind int32

// The kinds of change. A change of the mode is Modified.
const (
	Added ChangeKind = iota
	Deleted
	Modified
	Renamed
)

// A ChangedFile is a file, symbolic link or submodule that differs between two trees. The object
// and the mode are zero on the side that lacks it.
type ChangedFile struct {
	Kind                 ChangeKind
	Path                 string
	OldPath              string // Only if it was renamed.
	OldObject, Object    ObjectID
	OldMode, Mode        Mode
	Additions, Deletions int // These and Binary are set only if lines were counted.
	Binary               bool
}

// DiffOptions configure a diff. By default it only lists the files.
type DiffOptions struct {
	Path          string // Compares only this file or directory.
	IgnoreRenames bool   // Otherwise Git starts if one file was added and another deleted.
	CountLines    bool   // This and Patch start Git. A patch implies the counts.
	Patch         bool
	EntriesMax    int // A million files and directories.
	PatchBytesMax int // 16 MiB.
}

// A Diff is the difference between two trees.
type Diff struct {
	Files []ChangedFile // Sorted by path.
	Patch []byte
}

// Diff compares two trees or commits. For a pull request, from is the merge base, and "" is the
// empty tree. It returns ErrOutOfRange beyond a limit.
func (r *Repository) Diff(from, to ObjectID, options *DiffOptions) (Diff, error) {
	o := orZero(options)
	var result *C.repotxn_diff_result
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		how := C.repotxn_diff_options{size: C.sizeof_repotxn_diff_options, path: a.text(o.Path),
			ignores_renames: C.bool(o.IgnoreRenames), counts_lines: C.bool(o.CountLines), makes_patch: C.bool(o.Patch),
			entries_max: C.int64_t(o.EntriesMax), patch_bytes_max: C.int64_t(o.PatchBytesMax)}
		return C.repotxn_diff(tx, cID(r.ID), pointer(cOID(from)), pointer(cOID(to)), &how, &result)
	})
	file := func(f C.repotxn_changed_file) ChangedFile {
		return ChangedFile{ChangeKind(f.kind), goString(f.path), goString(f.old_path), goOID(f.old_oid), goOID(f.oid),
			Mode(f.old_mode), Mode(f.mode), int(f.additions), int(f.deletions), bool(f.is_binary)}
	}
	return take(result, func(d C.repotxn_diff_result) Diff {
		return Diff{goSlice(d.files, d.count, file), goBytes(d.patch)}
	}), err
}

// MergeBase returns the best common ancestors, as git merge-base --all does. Unrelated histories
// have none, and only criss-cross merges give several.
func (r *Repository) MergeBase(one, other ObjectID) ([]ObjectID, error) {
	var bases *C.repotxn_oids
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_merge_base(tx, cID(r.ID), pointer(cOID(one)), pointer(cOID(other)), &bases)
	})
	return take(bases, goOIDs), err
}

// IsAncestor tells whether descendant is or reaches ancestor.
func (r *Repository) IsAncestor(ancestor, descendant ObjectID) (bool, error) {
	var answer C.bool
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_commit_is_ancestor(tx, cID(r.ID), pointer(cOID(ancestor)), pointer(cOID(descendant)), &answer)
	})
	return bool(answer), err
}

// CountAheadBehind counts the commits that only tip reaches, and those that only base does, each up
// to limit unless that is zero.
func (r *Repository) CountAheadBehind(tip, base ObjectID, limit int) (ahead, behind int, err error) {
	var counts C.repotxn_ahead_behind
	err = r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_commit_ahead_behind(tx, cID(r.ID), pointer(cOID(tip)), pointer(cOID(base)), C.int64_t(limit), &counts)
	})
	return int(counts.ahead), int(counts.behind), err
}
