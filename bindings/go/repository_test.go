package repotxn

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func TestForkIsMergedInEveryFormat(t *testing.T) {
	for name, options := range map[string]CreateOptions{
		"sha1": {ObjectFormat: SHA1}, "sha256": {ObjectFormat: SHA256}, "reftable": {ObjectFormat: SHA256, RefFormat: Reftable},
	} {
		t.Run(name, func(t *testing.T) {
			if options.RefFormat == Reftable {
				if SetGitProgram(os.Getenv("REPOTXN_CURRENT_GIT")) != nil {
					t.Skip("REPOTXN_CURRENT_GIT does not name Git 2.45 or later")
				}
				t.Cleanup(func() { ok(t, SetGitProgram("git")) })
			}
			mergeFork(t, newStore(t), options)
		})
	}
}

func mergeFork(t *testing.T, store *Store, options CreateOptions) {
	var base, theirs ObjectID
	run(t, store, func(tx *Tx) {
		app := must(tx.Create("app", &options))
		base = commitOn(app, "", "a", "1")
		ok(t, app.SetRef(mainRef, base))
	})
	run(t, store, func(tx *Tx) { must(must(tx.Open("app")).Fork("fork", nil)) })
	run(t, store, func(tx *Tx) {
		fork := must(tx.Open("fork"))
		equal(t, must(fork.Info()), RepositoryInfo{fork.ID, "fork", options.ObjectFormat})
		equal(t, bytes.Contains(must(fork.ReadFile("config")), []byte("reftable")), options.RefFormat == Reftable)
		theirs = commitOn(fork, base, "a", "2")
		ok(t, fork.SetRef(mainRef, theirs))
	})
	run(t, store, func(tx *Tx) {
		app := must(tx.Open("app"))
		ok(t, app.CopyCommits(must(tx.Open("fork")).ID, theirs))
		ours, how := commitOn(app, base, "b", "1"), &MergeOptions{Author: ann, Message: "Merge\n"}
		equal[error](t, errorOf(app.Merge(commitOn(app, base, "a", "3"), theirs, how)), &MergeError{Conflicts: []string{"a"}})
		equal[error](t, errorOf(app.Merge(ours, theirs, &MergeOptions{Method: FastForwardOnly})), &MergeError{NotFastForward: true})
		merged := must(app.Merge(ours, theirs, how))
		commit := must(app.ReadCommit(merged))
		equal(t, commit.Parents, []ObjectID{ours, theirs})
		equal(t, must(app.WriteCommit(commit)), merged)
		equal(t, len(must(app.Log(merged, LogOptions{}))), 4)
		equal(t, must(app.Log(merged, LogOptions{FirstParent: true, Skip: 1, Limit: 1})), []ObjectID{ours})
		equal(t, len(must(app.Log(merged, LogOptions{Path: "absent"}))), 0)
		ok(t, app.SetRef(mainRef, merged))
		equal(t, string(must(app.ReadPath("main", "a"))), "2")
		equal(t, string(must(app.Git(nil, "log", "-1", "--format=%cn %ci")).Stdout), "Ann 2023-11-14 20:43:20 -0130\n")
	})
}

func TestRefsAreScannedInPages(t *testing.T) {
	run(t, newStore(t), func(tx *Tx) {
		app := must(tx.Create("app", nil))
		tip := RefValue{Object: commitOn(app, "", "a", "1")}
		all := []Ref{{"refs/heads/alias", RefValue{Target: mainRef}}, {mainRef, tip}, {"refs/tags/v", tip}}
		for _, ref := range all {
			ok(t, app.UpdateRef(RefUpdate{Name: ref.Name, New: ref.RefValue}))
		}
		equal(t, must(app.ScanRefs("", "", 2)), all[:2])
		equal(t, must(app.ScanRefs("", mainRef, 2)), all[2:])
		equal(t, must(app.ScanRefs("refs/heads/", all[0].Name, math.MaxInt)), all[1:2])
		equal(t, len(must(app.ScanRefs("refs/heads/", mainRef, 1))), 0)
		is(t, errorOf(app.ScanRefs("", "", 0)), ErrInvalidArgument)
	})
}

func TestLongListingsKeepEachNameAndID(t *testing.T) {
	for _, format := range []ObjectFormat{SHA1, SHA256} {
		run(t, newStore(t), func(tx *Tx) {
			app := must(tx.Create("app", &CreateOptions{ObjectFormat: format}))
			var entries []TreeEntry
			var edits []Edit
			var refs []Ref
			for n := 0; n < 200; n++ {
				name := fmt.Sprintf("%03d%s", n, strings.Repeat("x", n))
				blob := must(app.WriteObject(Object{BlobObject, []byte(name)}))
				mode := []Mode{ModeFile, ModeExecutable}[n%2]
				entries = append(entries, TreeEntry{name, mode, blob})
				edits = append(edits, Edit{Path: name, Object: blob, Mode: mode})
				refs = append(refs, Ref{"refs/tags" + strings.Repeat("/"+name, 4), RefValue{Object: blob}})
				ok(t, app.SetRef(refs[n].Name, blob))
			}
			listed := must(app.ReadTree(must(app.EditTree("", edits...))))
			equal(t, must(app.Refs("refs/tags/")), refs)
			runtime.GC()
			equal(t, listed, entries)
			equal(t, must(app.ReadTree(must(app.EditTree("")))), nil)
		})
	}
}

func TestChangesAreReadBackAndReachAConsumer(t *testing.T) {
	store := newStore(t)
	consumer := store.Consumer("mail")
	ok(t, consumer.Create(background, nil))
	tx := must(store.Begin(background, &TxOptions{Actor: "ann"}))
	app := must(tx.Create("app", nil))
	tip := RefValue{Object: commitOn(app, "", "d/a", "1")}
	create := RefUpdate{Name: mainRef, New: tip, Old: &RefValue{}}
	ok(t, app.UpdateRef(create))
	is(t, app.UpdateRef(create), ErrFailedPrecondition)
	for _, bad := range []ObjectID{"", "\x00", "main", tip.Object + "\x00", tip.Object + tip.Object} {
		is(t, app.SetRef(mainRef, bad), ErrInvalidArgument)
	}
	is(t, app.UpdateRef(RefUpdate{Name: mainRef}), ErrInvalidArgument)
	ok(t, app.UpdateRef(RefUpdate{Name: "refs/heads/alias", New: RefValue{Target: mainRef}}))
	ok(t, app.DeleteRef("refs/heads/alias"))
	equal(t, must(app.Refs("")), []Ref{{mainRef, tip}})
	equal(t, must(app.Ref("HEAD")), RefValue{Target: mainRef})
	is(t, errorOf(app.ReadPath("main", "d")), ErrFailedPrecondition)
	blob := must(app.WriteObject(Object{BlobObject, []byte("x")}))
	tree := must(app.EditTree(tip.Object, Edit{Path: "d", Remove: true}, Edit{Path: "x", Object: blob, Mode: ModeSymlink}))
	equal(t, must(app.ReadTree(tree)), []TreeEntry{{"x", ModeSymlink, blob}})
	is(t, errorOf(app.EditTree(tree, Edit{Path: "x", Mode: ModeExecutable})), ErrInvalidArgument)
	tree = must(app.EditTree(tree, Edit{Path: "x", Mode: ModeExecutable, Content: []byte{}}))
	tree = must(app.EditTree(tree, Edit{Path: "x", Object: blob}))
	equal(t, must(app.ReadTree(tree)), []TreeEntry{{"x", ModeExecutable, blob}})
	is(t, errorOf(app.Fork("both", &ForkOptions{Network: true, Plain: true})), ErrInvalidArgument)
	is(t, errorOf(app.Fork("bare", &ForkOptions{RefPrefixes: []string{"main"}})), ErrInvalidArgument)
	ok(t, app.WriteFile("notes/a", []byte("text"), 0o644))
	equal(t, must(app.ReadDir("notes")), []string{"a"})
	ok(t, app.Keys().Put("k\x00", nil))
	row := Row{"k\x00", []byte{}}
	equal(t, must(app.Keys().Scan("", "", math.MaxInt)), []Row{row})
	equal(t, must(tx.Keys().Get(row.Key)), nil)
	outcome := must(tx.Commit())

	entry := must(consumer.Next(background))[0]
	equal(t, []any{entry.LSN, entry.Transaction, entry.Actor}, []any{outcome.LSN, outcome.Transaction, "ann"})
	equal(t, entry.Repositories, []RepositoryChange{{app.ID, "app", true, false}})
	equal(t, entry.Refs, []RefChange{{app.ID, "app", mainRef, RefValue{}, tip}})
	equal(t, entry.Files[len(entry.Files)-1], FileChange{app.ID, "notes/a", false})
	equal(t, entry.Keys, []KeyChange{{app.ID, row, false}})

	run(t, store, func(tx *Tx) { ok(t, tx.Repository(app.ID).Delete()) })
	run(t, store, func(tx *Tx) { ok(t, tx.Repository(app.ID).Undelete("back")) })
	run(t, store, func(tx *Tx) {
		back := must(tx.Open("back"))
		ok(t, back.DeleteRef(mainRef))
		ok(t, back.RemoveFile("notes/a"))
		ok(t, back.Keys().Delete(row.Key))
		equal(t, len(must(back.Refs("")))+len(must(back.ReadDir("notes")))+len(must(back.Keys().Scan("", "", 1))), 0)
		ok(t, back.Move("moved"))
	})
	equal(t, must(store.Repositories(background, "", "", 9)), []RepositoryInfo{{app.ID, "moved", SHA1}})
	is(t, store.View(background, put("k", "v")), ErrPermissionDenied)
}

func TestConsumerWaitsUntilItsContextOrItsStoreEnds(t *testing.T) {
	store := newStore(t)
	consumer := store.Consumer("mail")
	is(t, consumer.Drop(background), ErrNotFound)
	ok(t, consumer.Create(background, nil))
	ok(t, store.Run(background, put("k", "v")))
	ok(t, consumer.Acknowledge(background, must(consumer.Next(background))[0].LSN))
	ctx, cancel := context.WithTimeout(background, 10*time.Millisecond)
	defer cancel()
	is(t, errorOf(consumer.Next(ctx)), context.DeadlineExceeded)
	closed := make(chan error)
	go func() { closed <- store.Close() }()
	is(t, errorOf(consumer.Next(background)), ErrUnavailable)
	ok(t, <-closed)
}

// A writerFunc takes everything, after calling itself.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestStreamsPassBytesErrorsAndPanics(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	tx := must(newStore(t).Begin(ctx, nil))
	defer tx.Abort()
	app := must(tx.Create("app", nil))
	content := strings.Repeat("a\x00b", 100000)
	blob := must(app.WriteBlob(iotest.DataErrReader(strings.NewReader(content))))
	is(t, errorOf(app.WriteBlob(io.MultiReader(strings.NewReader("a"), iotest.ErrReader(errMine)))), errMine)
	equal[any](t, ending(func() { ok(t, app.ReadBlob(blob, writerFunc(func() { panic(7) }))) }), 7)
	equal(t, ending(func() { ok(t, app.ReadBlob(blob, writerFunc(runtime.Goexit))) }), nil)
	ok(t, app.ReadBlob(blob, writerFunc(func() { is(t, put("k", "v")(tx), ErrFailedPrecondition) })))

	var read, hashed bytes.Buffer
	ok(t, app.ReadBlob(blob, &read))
	equal(t, read.String() == content, true)
	must(app.Git(&GitOptions{Stdin: &read, Stdout: &hashed}, "hash-object", "--stdin"))
	is(t, errorOf(app.Git(nil, "config", "x.y", "z")), ErrFailedPrecondition)
	must(app.Git(&GitOptions{DiscardChanges: true}, "config", "x.y", "z"))
	equal(t, hashed.String(), string(blob)+"\n")
	endless := GitOptions{Settings: []string{"alias.endless=!yes"}, Stdout: writerFunc(cancel)}
	is(t, errorOf(app.Git(&endless, "endless")), context.Canceled)
}
