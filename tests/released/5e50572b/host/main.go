// A Git host that uses every call and option that the manual of 0.8.0 shows for Go. It names
// anything else only where such a call cannot be written or checked without it.
// It works in the current directory, which must be empty.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"repotxn"
)

const branch = "refs/heads/main"

var (
	ctx = context.Background()
	ann = repotxn.Identity{Name: "Ann", Email: "ann@example.org"}
)

func must[T any](value T, err error) T { ok(err); return value }
func errorOf(_ any, err error) error   { return err }
func ok(err error)                     { is(err, nil) }
func is(err, wanted error)             { holds(errors.Is(err, wanted), err) }
func equal[T comparable](got, want T)  { holds(got == want, got, want) }
func has(text, part string)            { holds(strings.Contains(text, part), text) }
func holds(truth bool, seen ...any) {
	if !truth {
		panic(fmt.Sprintln(seen...))
	}
}

// The manual names the values that calls return, but few of their fields.
func shows(value any, part string) { has(fmt.Sprintf("%s", value), part) }

func git(succeeds bool, words ...string) string {
	identity := []string{"-c", "user.name=Ann", "-c", "user.email=ann@example.org"}
	out, err := exec.Command("git", append(identity, words...)...).CombinedOutput()
	holds((err == nil) == succeeds, words, string(out))
	return strings.TrimSpace(string(out))
}

func change(store *repotxn.Store, path string, body func(*repotxn.Repository) error) {
	ok(store.Run(ctx, func(tx *repotxn.Tx) error { return body(must(tx.Open(path))) }))
}

func commitFile(repo *repotxn.Repository, parent repotxn.ObjectID, path, content string) repotxn.ObjectID {
	tree := must(repo.EditTree(parent, repotxn.Edit{Path: path, Content: []byte(content)}))
	commit := repotxn.Commit{Tree: tree, Author: ann, Message: "Update " + path + "\n"}
	if parent != "" {
		commit.Parents = []repotxn.ObjectID{parent}
	}
	return must(repo.WriteCommit(commit))
}

func useContent(store *repotxn.Store) {
	ok(store.Run(ctx, func(tx *repotxn.Tx) error {
		repo := must(tx.Create("team/app", &repotxn.CreateOptions{MayExist: true}))
		first := commitFile(repo, must(repo.Ref(branch)).Object, "README", "one")
		ok(repo.WriteFile("custom/note", []byte("a note"), 0o644))
		ok(repo.Keys().Put("member/ann", []byte("yes")))
		return repo.SetRef(branch, first)
	}))
	change(store, "team/app", func(repo *repotxn.Repository) error {
		first := must(repo.Resolve("main"))
		equal(must(repo.WriteObject(must(repo.ReadObject(first)))), first)
		shows(must(repo.ReadTree(must(repo.ReadCommit(first)).Tree)), "README")
		equal(must(repo.Log(first, repotxn.LogOptions{}))[0], first)
		blob := new(strings.Builder)
		ok(repo.ReadBlob(must(repo.WriteBlob(strings.NewReader("large"))), blob))
		equal(blob.String(), "large")

		ok(repo.UpdateRef(repotxn.RefUpdate{Name: "refs/heads/topic", New: must(repo.Ref(branch))}))
		equal(len(must(repo.Refs("refs/heads/"))), 2)
		shows(must(repo.ScanRefs("refs/heads/", branch, 1)), "refs/heads/topic")
		ok(repo.DeleteRef("refs/heads/topic"))

		equal(string(must(repo.ReadFile("custom/note"))), "a note")
		equal(must(repo.ReadDir("custom"))[0], "note")
		return repo.RemoveFile("custom/note")
	})
}

func forkAndMerge(store *repotxn.Store) {
	var fork repotxn.ID
	change(store, "team/app", func(repo *repotxn.Repository) error {
		fork = must(repo.Fork("bob/app", nil)).ID
		return nil
	})
	ok(store.Run(ctx, func(tx *repotxn.Tx) error {
		app := must(tx.Open("team/app"))
		base := must(app.Ref(branch)).Object
		ours := commitFile(app, base, "README", "two")
		theirs := commitFile(tx.Repository(fork), base, "NEWS", "news")
		ok(app.CopyCommits(fork, theirs))
		options := &repotxn.MergeOptions{Author: ann, Message: "Merge\n"}
		_, err := app.Merge(ours, commitFile(app, base, "README", "three"), options)
		var conflict *repotxn.MergeError
		holds(errors.As(err, &conflict), err)
		return app.SetRef(branch, must(app.Merge(ours, theirs, options)))
	}))
	change(store, "bob/app", func(repo *repotxn.Repository) error { return repo.Move("bob/moved") })
	change(store, "bob/moved", func(repo *repotxn.Repository) error { return repo.Delete() })
	ok(store.Run(ctx, func(tx *repotxn.Tx) error { return tx.Repository(fork).Undelete("bob/back") }))
	shows(must(store.Repositories(ctx, "bob/", "", 10)), "bob/back")

	err := store.View(ctx, func(tx *repotxn.Tx) error {
		app := must(tx.Open("team/app"))
		shows(must(app.Info()), "team/app")
		equal(string(must(app.ReadPath("main", "NEWS"))), "news")
		shows(must(app.Git(nil, "log", "-1", "--format=%s", "main")), "Merge")
		is(app.DeleteRef(branch), repotxn.ErrPermissionDenied)
		return errorOf(tx.Open("bob/moved"))
	})
	is(err, repotxn.ErrNotFound)
	equal(repotxn.HTTPStatus(err), http.StatusNotFound)
	holds(repotxn.ClientMessage(err) != "", err)
}

func commitByHand(store *repotxn.Store) {
	winner, loser := must(store.Begin(ctx, nil)), must(store.Begin(ctx, nil))
	defer loser.Abort()
	holds(must(loser.Keys().Get("count")) == nil)
	ok(loser.Confirm())
	ok(loser.Keys().Put("count", []byte("lost")))
	ok(winner.Keys().Put("count", []byte("won")))
	<-winner.CommitAsync()
	_, err := loser.Commit()
	is(err, repotxn.ErrAborted)
	var detail *repotxn.Error
	holds(errors.As(err, &detail) && detail.Conflict != nil && !errors.Is(err, repotxn.ErrOutcomeUnknown), err)

	options := &repotxn.TxOptions{Actor: "ann", RequestID: "request"}
	body := func(tx *repotxn.Tx) error {
		shows(must(tx.Keys().Scan("c", "d", 10)), "won")
		return tx.Keys().Delete("count")
	}
	var outcome repotxn.Outcome = must(store.RunWith(ctx, options, body))
	holds(!outcome.Repeat && must(store.RunWith(ctx, options, body)).Repeat)
	equal(must(store.OutcomeOfRequest(ctx, "request", time.Now())).LSN, outcome.LSN)
	holds(must(store.CommittedLSN()) >= outcome.LSN)
	equal(must(store.OutcomeOf(ctx, must(store.NewTransactionID()))).LSN, 0)

	func() {
		defer func() { equal(fmt.Sprint(recover()), "mine") }()
		ok(store.Run(ctx, func(*repotxn.Tx) error { panic("mine") }))
	}()
}

func checkPassword(user, password string) error {
	if password != user+"-password" {
		return errors.New("wrong password")
	}
	return nil
}

func serve(store *repotxn.Store) {
	var isFrozen, hasCommitted atomic.Bool
	server := must(store.NewServer(&repotxn.ServerOptions{
		BackupDirectory: must(filepath.Abs("backups")),
		Authenticate: func(r *http.Request) (repotxn.Client, error) {
			user, password, _ := r.BasicAuth()
			return repotxn.Client{Actor: user}, checkPassword(user, password)
		},
		Authorize: func(ctx context.Context, request repotxn.Request) error {
			return store.View(ctx, func(tx *repotxn.Tx) error {
				if must(must(tx.Open(request.Path)).Keys().Get("member/"+request.Actor)) == nil {
					return repotxn.ErrPermissionDenied
				}
				return nil
			})
		},
		Policy: func(context.Context, *repotxn.Push) error {
			if isFrozen.Load() {
				return errors.New("the repository is frozen")
			}
			return nil
		},
		BeforeCommit: func(context.Context, *repotxn.Push) error { hasCommitted.Store(true); return nil },
	}))
	http.Handle("/", server)
	http.Handle("/api/", server.Admin(func(r *http.Request) (repotxn.Client, error) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		return repotxn.Client{Actor: "admin"}, checkPassword("admin", token)
	}))
	web := httptest.NewServer(http.DefaultServeMux)
	defer web.Close()

	url := func(user string) string {
		return strings.Replace(web.URL, "//", "//"+user+":"+user+"-password@", 1) + "/team/app.git"
	}
	has(git(false, "clone", url("bob"), "work"), "403")
	git(true, "clone", url("ann"), "work")
	git(true, "-C", "work", "commit", "--allow-empty", "-m", "Pushed")
	git(true, "-C", "work", "push", "origin", "main")
	holds(hasCommitted.Load())
	isFrozen.Store(true)
	has(git(false, "-C", "work", "push", "origin", "main:topic"), "the repository is frozen")
	tip := git(true, "-C", "work", "rev-parse", "HEAD")

	request := must(http.NewRequest("GET", web.URL+"/api/repositories", nil))
	request.Header.Set("Authorization", "Bearer admin-password")
	reply := must(http.DefaultClient.Do(request))
	shows(must(io.ReadAll(reply.Body)), "team/app")
	ok(reply.Body.Close())

	// A client that only lists the refs answers their advertisement with a flush packet.
	var ssh, daemon bytes.Buffer
	type connection struct {
		io.Reader
		io.Writer
	}
	client, command := repotxn.Client{Actor: "ann"}, "git-upload-pack 'team/app.git'"
	must(server.ServeSSH(ctx, connection{strings.NewReader("0000"), &ssh}, client, command, ""))
	has(ssh.String(), tip)
	line := "git-upload-pack /team/app.git\x00"
	input := strings.NewReader(fmt.Sprintf("%04x%s0000", len(line)+4, line))
	must(server.ServeConn(ctx, connection{input, &daemon}, client))
	has(daemon.String(), tip)
}

func consume(store *repotxn.Store) {
	consumer := store.Consumer("mail")
	ok(consumer.Create(ctx, nil))
	ok(store.Run(ctx, func(tx *repotxn.Tx) error { return tx.Keys().Put("letter", []byte("hello")) }))
	ok(consumer.Claim(ctx, time.Minute))
	// The store's own entries may come first.
	for isFound := false; !isFound; {
		entries := must(consumer.Next(ctx))
		isFound = strings.Contains(fmt.Sprint(entries), "letter")
		ok(consumer.Acknowledge(ctx, entries[len(entries)-1].LSN))
	}
	ok(consumer.Claim(ctx, 0))
	ok(consumer.Drop(ctx))
}

// A node needs a cluster, so this is only linked.
func runNode(directory, file string) {
	store := must(repotxn.OpenNode(ctx, directory, must(os.ReadFile(file)), nil))
	<-store.NeedsRestart()
	ok(store.Close())
}

func main() {
	if len(os.Args) == 3 {
		runNode(os.Args[1], os.Args[2])
		return
	}
	store := must(repotxn.Open("store", &repotxn.Options{
		CreateIfMissing: true, SegmentBytes: 4 << 20, HousekeepingInterval: time.Hour, UndeleteRetention: time.Hour,
		LockWait: time.Second, ReserveBytes: 1 << 20, KeepFormatLevel: true,
	}))
	useContent(store)
	forkAndMerge(store)
	commitByHand(store)
	serve(store)
	consume(store)
	ok(store.Check(ctx))
	ok(store.Close())

	store = must(repotxn.Open("store", nil))
	ok(store.OnOwner(ctx, func(owner string) error { equal(owner, ""); return store.CatchUp(ctx) }))
	ok(store.View(ctx, func(tx *repotxn.Tx) error {
		app := must(tx.Open("team/app"))
		equal(must(app.ReadCommit(must(app.Resolve("main")))).Message, "Pushed\n")
		return nil
	}))
	ok(store.Close())
	fmt.Println("the Go host passes")
}
