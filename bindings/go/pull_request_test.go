package repotxn

import (
	"errors"
	"testing"
)

func TestAPullRequestFromAFork(t *testing.T) {
	for _, format := range []ObjectFormat{SHA1, SHA256} {
		store := newStore(t)
		var root, tip, head, merged ObjectID
		run(t, store, func(tx *Tx) {
			app := must(tx.Create("app", &CreateOptions{ObjectFormat: format}))
			root = commitOn(app, "", "list", "one\ntwo\n")
			ok(t, app.SetRef(mainRef, root))
		})
		run(t, store, func(tx *Tx) { must(must(tx.Open("app")).Fork("fork", nil)) })
		both := func(body func(app, fork *Repository)) {
			t.Helper()
			run(t, store, func(tx *Tx) { body(must(tx.Open("app")), must(tx.Open("fork"))) })
		}
		both(func(app, fork *Repository) {
			tip = commitOn(app, root, "list", "one\n2\n")
			head = commitOn(fork, commitOn(fork, root, "notes", "new\n"), "list", "one\nzwei\n")
			ok(t, app.SetRef(mainRef, tip))
			ok(t, fork.SetRef("refs/heads/topic", head))
			ok(t, app.CopyCommits(fork.ID, head))
			ok(t, app.SetRef("refs/pull/1/head", head))
		})

		both(func(app, _ *Repository) {
			equal(t, must(app.MergeBase(tip, head)), []ObjectID{root})
			ahead, behind, err := app.CountAheadBehind(head, tip, 0)
			equal(t, []any{ahead, behind, err}, []any{2, 1, nil})
			equal(t, must(app.Log(head, LogOptions{Exclude: []ObjectID{tip, ""}})),
				[]ObjectID{head, must(app.Resolve("refs/pull/1/head^"))})
			diff := must(app.Diff(root, head, &DiffOptions{Patch: true}))
			notes := must(app.FindPath(head, "notes")).Object
			equal(t, diff.Files[1], ChangedFile{Kind: Added, Path: "notes", Object: notes, Mode: ModeFile, Additions: 1})
			contains(t, string(diff.Patch), "\n-two\n+zwei\n")
			is(t, errorOf(app.Diff("", head, &DiffOptions{EntriesMax: 1})), ErrOutOfRange)

			var conflict *MergeError
			errors.As(errorOf(app.Merge(tip, head, &MergeOptions{OnlyCheck: true})), &conflict)
			equal(t, conflict, &MergeError{Conflicts: []string{"list"}})
			errors.As(errorOf(app.Rebase(tip, head, &RebaseOptions{Committer: ann})), &conflict)
			equal(t, conflict.StoppedAt, head)
		})

		// The author drops the commit with the conflict, and rebases the other.
		both(func(app, fork *Repository) {
			ok(t, fork.CopyCommits(app.ID, tip))
			head = must(fork.Rebase(tip, must(fork.Resolve("topic^")), &RebaseOptions{Committer: ann}))
			ok(t, fork.SetRef("refs/heads/topic", head))
		})
		both(func(app, fork *Repository) {
			ok(t, app.CopyCommits(fork.ID, head))
			equal(t, must(app.IsAncestor(tip, head)), true)
			merged = must(app.Merge(tip, head, &MergeOptions{Author: ann, Message: "Merge\n"}))
			ok(t, app.SetRef(mainRef, merged))
		})
		both(func(app, _ *Repository) {
			equal(t, string(must(app.ReadPath("main", "notes"))), "new\n")
			is(t, errorOf(app.CherryPick(merged, merged, &CherryPickOptions{Revert: true, Committer: ann})), ErrInvalidArgument)
			undone := must(app.CherryPick(merged, merged, &CherryPickOptions{Revert: true, Parent: 1, Committer: ann}))
			equal(t, must(app.Diff(tip, undone, nil)).Files, nil)
			contains(t, must(app.ReadCommit(undone)).Message, "Revert \"Merge\"\n")
			ok(t, app.SetRef(mainRef, undone))
		})
		both(func(app, _ *Repository) { must(app.Git(nil, "fsck", "--strict")) })
	}
}

func TestTagsTreesAndUnrelatedHistories(t *testing.T) {
	run(t, newStore(t), func(tx *Tx) {
		app := must(tx.Create("app", nil))
		blob := must(app.WriteObject(Object{BlobObject, []byte("text")}))
		entries := []TreeEntry{{"a", ModeFile, blob}, {"b", ModeExecutable, blob}}
		tree := must(app.WriteTree([]TreeEntry{entries[1], entries[0]}))
		equal(t, must(app.ReadTree(tree)), entries)
		kind, size, err := app.ObjectInfo(blob)
		equal(t, []any{kind, size, err}, []any{BlobObject, int64(4), nil})
		tag := must(app.ReadTag(must(app.WriteTag(Tag{Target: tree, Name: "v1", Tagger: ann, Message: "m\n"}))))
		equal(t, []any{tag.Target, tag.TargetType, tag.Name, tag.Tagger.Email, tag.Message}, []any{tree, TreeObject, "v1", ann.Email, "m\n"})
		is(t, errorOf(app.WriteTag(Tag{Target: tree, TargetType: 9, Name: "v1", Tagger: ann})), ErrInvalidArgument)
		is(t, errorOf(app.WriteTree([]TreeEntry{{"a", 0o777, blob}})), ErrInvalidArgument)

		one, other := commitOn(app, "", "one", "1"), commitOn(app, "", "other", "2")
		equal(t, must(app.MergeBase(one, other)), nil)
		is(t, errorOf(app.Merge(one, other, &MergeOptions{Author: ann})), ErrFailedPrecondition)
		equal(t, len(must(app.ReadTree(must(app.Merge(one, other, &MergeOptions{Author: ann, AllowUnrelated: true}))))), 2)
	})
}

func TestPoolsAndNetworks(t *testing.T) {
	store := newStore(t)
	var pool ID
	in := func(path string, body func(*Repository)) {
		t.Helper()
		run(t, store, func(tx *Tx) { body(must(tx.Open(path))) })
	}
	run(t, store, func(tx *Tx) {
		app := must(tx.Create("app", nil))
		ok(t, app.SetRef(mainRef, commitOn(app, "", "file", "text")))
	})
	in("app", func(app *Repository) { pool = must(app.CreatePool("pool")).ID })
	in("app", func(app *Repository) {
		equal(t, must(app.Pools()), []ID{pool})
		equal(t, must(app.tx.Repository(pool).Members()), []ID{app.ID})
		equal(t, must(app.Network()), nil)
		is(t, app.Link(pool), ErrAlreadyExists)
		ok(t, app.Unlink(pool))
	})
	in("app", func(app *Repository) {
		is(t, app.Unlink(pool), ErrNotFound)
		must(app.Fork("plain", &ForkOptions{Plain: true}))
	})
	pool = must(store.ConvertToNetwork(background, "plain"))
	in("app", func(app *Repository) {
		equal(t, []ID{must(app.Network()).ID, must(app.JoinNetwork()).ID}, []ID{pool, pool})
		own, borrowed, err := app.Size()
		equal(t, []any{own < borrowed, err}, []any{true, nil})
		equal(t, must(app.IsSharing()), false)
		ok(t, app.SetSharing(true))
		ok(t, app.SetRef(mainRef, commitOn(app, must(app.Resolve("main")), "more", "text")))
	})
	in("app", func(app *Repository) {
		equal(t, must(app.IsSharing()), true)
		equal(t, must(app.SharePacks()), 1)
	})
}
