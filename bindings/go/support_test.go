package repotxn

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"
)

const mainRef = "refs/heads/main"

var (
	background = context.Background()
	small      = &Options{CreateIfMissing: true, SegmentBytes: 1 << 20, ReserveBytes: -1, LockWait: -1}
	ann        = Identity{"Ann", "ann@example.org", time.Unix(1700000000, 0).In(time.FixedZone("", -5400))}
	errMine    = errors.New("my own error")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

func ok(t *testing.T, err error) {
	t.Helper()
	is(t, err, nil)
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q lacks %q", text, want)
	}
}

func newStore(t *testing.T) *Store {
	store := must(Open(t.TempDir(), small))
	t.Cleanup(func() { ok(t, store.Close()) })
	return store
}

func run(t *testing.T, store *Store, body func(*Tx)) {
	t.Helper()
	ok(t, store.Run(background, func(tx *Tx) error {
		body(tx)
		return nil
	}))
}

func put(key, value string) func(*Tx) error {
	return func(tx *Tx) error { return tx.Keys().Put(key, []byte(value)) }
}

func get(store *Store, key string) string {
	tx := must(store.Begin(background, nil))
	defer tx.Abort()
	return string(must(tx.Keys().Get(key)))
}

func commitOn(repo *Repository, parent ObjectID, path, content string) ObjectID {
	commit := Commit{Author: ann, Message: path + "\n"}
	commit.Tree = must(repo.EditTree(parent, Edit{Path: path, Content: []byte(content)}))
	if parent != "" {
		commit.Parents = []ObjectID{parent}
	}
	return must(repo.WriteCommit(commit))
}

// ending runs f and returns "returned", the value of its panic, or nil after Goexit.
func ending(f func()) any {
	result := make(chan any, 2)
	go func() {
		defer func() { result <- recover() }()
		f()
		result <- "returned"
	}()
	return <-result
}

// A workTree is a repository of stock Git.
type workTree struct {
	t         *testing.T
	directory string
}

func newWorkTree(t *testing.T, options ...string) workTree {
	w := workTree{t, t.TempDir()}
	w.git(append([]string{"init", "-b", "main"}, options...)...)
	w.git("commit", "--allow-empty", "-m", "First")
	return w
}

func (w workTree) run(succeeds bool, arguments []string) string {
	w.t.Helper()
	command := exec.Command("git", "-c", "user.name=Ann", "-c", "user.email=ann@example.org",
		"-c", "maintenance.auto=false", "-C", w.directory)
	command.Args = append(command.Args, arguments...)
	command.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0"}
	output, err := command.CombinedOutput()
	if (err == nil) != succeeds {
		w.t.Fatalf("git %v: %v\n%s", arguments, err, output)
	}
	return strings.TrimSpace(string(output))
}

func (w workTree) git(arguments ...string) string   { return w.run(true, arguments) }
func (w workTree) fails(arguments ...string) string { return w.run(false, arguments) }
