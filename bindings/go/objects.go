package repotxn

// #include "bridge.h"
import "C"

import (
	"io"
	"time"
)

// An ObjectID is the 40 or 64 hex digits that name a Git object. The empty string is no object.
type ObjectID string

// An ObjectType is one of Git's four kinds of object.
type ObjectType int32

// The object types.
const (
	CommitObject ObjectType = iota + 1
	TreeObject
	BlobObject
	TagObject
)

// A Mode is the kind of a tree entry.
type Mode uint32

// The modes that Git knows.
const (
	ModeDirectory  Mode = 0o040000
	ModeFile       Mode = 0o100644
	ModeExecutable Mode = 0o100755
	ModeSymlink    Mode = 0o120000
	ModeSubmodule  Mode = 0o160000
)

// An Object is the exact content of a Git object.
type Object struct {
	Type    ObjectType
	Content []byte
}

// An Identity is an author or a committer.
type Identity struct {
	Name, Email string
	When        time.Time // By default, now.
}

// A Commit is a Git commit. For a signature or another header, use the raw Object.
type Commit struct {
	Tree      ObjectID
	Parents   []ObjectID
	Author    Identity
	Committer Identity // By default, the author.
	Message   string   // By convention it ends in a newline.
}

// A Tag is an annotated tag.
type Tag struct {
	Target     ObjectID
	TargetType ObjectType // For a new tag, by default the type that the target has.
	Name       string     // Without "refs/tags/".
	Tagger     Identity   // Very old tags have no name and address here.
	Message    string     // With the signature, if any.
}

// A TreeEntry is one name in a tree.
type TreeEntry struct {
	Name   string
	Mode   Mode
	Object ObjectID
}

// An Edit changes one path of a tree. Set at most one of Content, Object and Remove. With none,
// it writes an empty file. A Mode needs an Object, or Content that is not nil.
type Edit struct {
	Path    string
	Content []byte
	Object  ObjectID
	Remove  bool
	Mode    Mode // ModeFile, except that an executable file stays so.
}

// LogOptions choose the commits of a history. The zero value lists all.
type LogOptions struct {
	Path        string // Only the commits that change this file or directory.
	Limit       int
	FirstParent bool
	Skip        int
	VisitsMax   int // Looks at no more commits, listed or not.

	Exclude []ObjectID // Leaves out these commits and all that they reach. "" excludes nothing.
}

const zoneLayout = "-0700"

func (i Identity) c(a *arena) C.repotxn_identity {
	if i.When.IsZero() {
		i.When = time.Now()
	}
	return C.repotxn_identity{name: a.text(i.Name), email: a.text(i.Email),
		time: C.int64_t(i.When.Unix()), timezone: a.text(i.When.Format(zoneLayout))}
}

func goIdentity(i C.repotxn_identity) Identity {
	// Old histories have malformed zones, which become UTC.
	zone, _ := time.ParseInLocation(zoneLayout, goString(i.timezone), time.UTC)
	return Identity{goString(i.name), goString(i.email), time.Unix(int64(i.time), 0).In(zone.Location())}
}

// Resolve finds a revision such as "main", "v1^{tree}" or "main~2:a.go", or returns ErrNotFound.
// A short name that stands for refs with different values is ErrInvalidArgument.
func (r *Repository) Resolve(revision string) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_resolve(tx, cID(r.ID), a.text(revision), &oid)
	})
	return goOID(oid), err
}

// ReadPath returns a file of a commit. Above 128 MiB, use ReadBlob.
func (r *Repository) ReadPath(revision, path string) ([]byte, error) {
	id, err := r.Resolve(revision + ":" + path)
	if err != nil {
		return nil, err
	}
	object, err := r.ReadObject(id)
	if err == nil && object.Type != BlobObject {
		return nil, &Error{Code: ErrFailedPrecondition, Message: "cannot read " + path + ": expected a file"}
	}
	return object.Content, err
}

// FindPath returns the entry at a path of a tree or commit, or ErrNotFound. It follows no symlink,
// and "" is the tree itself.
func (r *Repository) FindPath(root ObjectID, path string) (TreeEntry, error) {
	var entry *C.repotxn_tree_entry
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_path_find(tx, cID(r.ID), pointer(cOID(root)), a.text(path), &entry)
	})
	return take(entry, goTreeEntry), err
}

// ObjectInfo returns the type and the size of an object of any size.
func (r *Repository) ObjectInfo(id ObjectID) (ObjectType, int64, error) {
	var kind C.int32_t
	var size C.int64_t
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_object_info(tx, cID(r.ID), pointer(cOID(id)), &kind, &size)
	})
	return ObjectType(kind), int64(size), err
}

// ReadObject returns an object of up to 128 MiB.
func (r *Repository) ReadObject(id ObjectID) (Object, error) {
	var object *C.repotxn_object
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_object_read(tx, cID(r.ID), pointer(cOID(id)), &object)
	})
	return take(object, func(o C.repotxn_object) Object {
		return Object{ObjectType(o._type), goBytes(o.content)}
	}), err
}

// WriteObject stages an object. All that it names must exist.
func (r *Repository) WriteObject(o Object) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_object_write(tx, cID(r.ID), C.int32_t(o.Type), cBytes(a, o.Content), &oid)
	})
	return goOID(oid), err
}

// ReadBlob copies a blob of any size to w.
func (r *Repository) ReadBlob(id ObjectID, w io.Writer) error {
	b := &bridge{writer: w}
	return r.tx.stream(b, func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		write := C.repotxn_write_fn(C.repotxnGoWrite)
		return C.repotxn_blob_read(tx, cID(r.ID), pointer(cOID(id)), write, a.context(b))
	})
}

// WriteBlob stages a blob of any size. Inside Run, open or rewind the reader in each attempt.
// The context does not interrupt a blocked read.
func (r *Repository) WriteBlob(content io.Reader) (ObjectID, error) {
	var oid C.repotxn_oid
	b := &bridge{reader: content}
	err := r.tx.stream(b, func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_blob_write(tx, cID(r.ID), C.repotxn_read_fn(C.repotxnGoRead), a.context(b), &oid)
	})
	return goOID(oid), err
}

// Log lists the history of a commit, newest first, as git rev-list does.
func (r *Repository) Log(tip ObjectID, options LogOptions) ([]ObjectID, error) {
	var commits *C.repotxn_oids
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		how := C.repotxn_log_options{size: C.sizeof_repotxn_log_options, path: a.text(options.Path),
			limit: C.int64_t(options.Limit), follows_first_parent: C.bool(options.FirstParent),
			skip: C.int64_t(options.Skip), visits_max: C.int64_t(options.VisitsMax)}
		how.exclude.items, how.exclude.count = cArray(a, options.Exclude, cOID)
		return C.repotxn_commit_log(tx, cID(r.ID), pointer(cOID(tip)), &how, &commits)
	})
	return take(commits, goOIDs), err
}

// ReadCommit returns a commit, or the one that a tag names.
func (r *Repository) ReadCommit(id ObjectID) (Commit, error) {
	var commit *C.repotxn_commit
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_commit_read(tx, cID(r.ID), pointer(cOID(id)), &commit)
	})
	return take(commit, func(c C.repotxn_commit) Commit {
		return Commit{goOID(c.tree), goOIDs(c.parents),
			goIdentity(c.author), goIdentity(c.committer), goString(c.message)}
	}), err
}

// WriteCommit stages a commit, and moves no ref.
func (r *Repository) WriteCommit(c Commit) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		commit := C.repotxn_commit{size: C.sizeof_repotxn_commit, tree: cOID(c.Tree),
			author: c.Author.c(a), committer: c.Committer.c(a), message: a.text(c.Message)}
		commit.parents.items, commit.parents.count = cArray(a, c.Parents, cOID)
		return C.repotxn_commit_write(tx, cID(r.ID), &commit, &oid)
	})
	return goOID(oid), err
}

// ReadTag returns an annotated tag.
func (r *Repository) ReadTag(id ObjectID) (Tag, error) {
	var tag *C.repotxn_tag
	err := r.tx.call(func(_ *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_tag_read(tx, cID(r.ID), pointer(cOID(id)), &tag)
	})
	return take(tag, func(t C.repotxn_tag) Tag {
		return Tag{goOID(t.target), ObjectType(t.target_type), goString(t.name), goIdentity(t.tagger), goString(t.message)}
	}), err
}

// WriteTag stages an annotated tag, and creates no ref.
func (r *Repository) WriteTag(t Tag) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		tag := C.repotxn_tag{size: C.sizeof_repotxn_tag, target: cOID(t.Target), target_type: C.int32_t(t.TargetType),
			name: a.text(t.Name), tagger: t.Tagger.c(a), message: a.text(t.Message)}
		return C.repotxn_tag_write(tx, cID(r.ID), &tag, &oid)
	})
	return goOID(oid), err
}

// ReadTree lists a tree, or that of a commit.
func (r *Repository) ReadTree(id ObjectID) ([]TreeEntry, error) {
	var tree *C.repotxn_tree
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_tree_read(tx, cID(r.ID), pointer(cOID(id)), &tree)
	})
	return take(tree, func(t C.repotxn_tree) []TreeEntry { return goSlice(t.items, t.count, goTreeEntry) }), err
}

func goTreeEntry(e C.repotxn_tree_entry) TreeEntry {
	return TreeEntry{goString(e.name), Mode(e.mode), goOID(e.oid)}
}

// WriteTree stages a tree. The entries may be in any order.
func (r *Repository) WriteTree(entries []TreeEntry) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		var tree C.repotxn_tree
		tree.items, tree.count = cArray(a, entries, func(e TreeEntry) C.repotxn_tree_entry {
			return C.repotxn_tree_entry{name: a.text(e.Name), mode: C.uint32_t(e.Mode), oid: cOID(e.Object)}
		})
		return C.repotxn_tree_write(tx, cID(r.ID), tree, &oid)
	})
	return goOID(oid), err
}

// EditTree applies edits to a tree, to that of a commit, or to the empty tree for "". It returns
// the new tree.
func (r *Repository) EditTree(base ObjectID, edits ...Edit) (ObjectID, error) {
	var oid C.repotxn_oid
	err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		items, count := cArray(a, edits, func(e Edit) C.repotxn_edit {
			content := cBytes(a, e.Content)
			if e.Content != nil && len(e.Content) == 0 {
				content.data = (*C.char)(a.alloc(0))
			}
			return C.repotxn_edit{path: a.text(e.Path), content: content,
				oid: cOID(e.Object), remove: C.bool(e.Remove), mode: C.uint32_t(e.Mode)}
		})
		return C.repotxn_tree_edit(tx, cID(r.ID), pointer(cOID(base)), items, count, &oid)
	})
	return goOID(oid), err
}
