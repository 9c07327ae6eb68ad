package repotxn

// #include "bridge.h"
import "C"

import (
	"io"
	"strings"
	"time"
)

// A MergeMethod selects git merge --no-ff, --squash or --ff-only.
type MergeMethod int32

// The merge methods.
const (
	MergeCommit MergeMethod = iota
	Squash
	FastForwardOnly
)

// MergeOptions configure a merge. A new commit needs an author.
type MergeOptions struct {
	Method            MergeMethod
	Author, Committer Identity
	Message           string
	OnlyCheck         bool // Stages nothing, and returns "" in place of a new commit.

	AllowUnrelated bool // Merges histories that have no common ancestor.
}

// RebaseOptions configure a rebase. New commits need a committer.
type RebaseOptions struct {
	Committer Identity
	Upstream  ObjectID // The commits that this one reaches are left out. By default, those of onto.
	OnlyCheck bool
}

// CherryPickOptions configure a cherry-pick or a revert. The new commit needs a committer.
type CherryPickOptions struct {
	Revert    bool // Undoes the commit. The committer is then the author too.
	Parent    int  // A merge needs it: 1 is the branch that was merged into.
	Committer Identity
	Message   string // By default that of the commit, or for a revert the one that Git proposes.
	OnlyCheck bool
}

// A MergeError tells why two commits cannot be merged. It matches ErrFailedPrecondition.
type MergeError struct {
	Conflicts                 []string // Paths.
	NotFastForward, Unrelated bool
	StoppedAt                 ObjectID // In a rebase or cherry-pick, the commit that did not apply.
}

func (e *MergeError) Error() string {
	if e.NotFastForward {
		return "cannot merge: not a fast-forward"
	}
	if e.Unrelated {
		return "cannot merge: the histories are unrelated"
	}
	return "cannot merge: conflicts in " + strings.Join(e.Conflicts, ", ")
}

// Unwrap returns the code.
func (e *MergeError) Unwrap() error { return ErrFailedPrecondition }

// Merge merges theirs into ours, and moves no ref. It returns the new tip, which is ours if that is
// up to date, or a *MergeError.
func (r *Repository) Merge(ours, theirs ObjectID, options *MergeOptions) (ObjectID, error) {
	o := orZero(options)
	return r.merge(func(a *arena, tx *C.repotxn_tx, result **C.repotxn_merge_result) *C.repotxn_error {
		how := C.repotxn_merge_options{
			size:        C.sizeof_repotxn_merge_options,
			method:      C.int32_t(o.Method),
			only_checks: C.bool(o.OnlyCheck),
			author:      o.Author.c(a),
			committer:   o.Committer.c(a),
			message:     a.text(o.Message),

			allows_unrelated_histories: C.bool(o.AllowUnrelated),
		}
		return C.repotxn_merge(tx, cID(r.ID), pointer(cOID(ours)), pointer(cOID(theirs)), &how, result)
	})
}

// Rebase replays the commits of head on top of onto, as git rebase does. Its results are those of Merge.
func (r *Repository) Rebase(onto, head ObjectID, options *RebaseOptions) (ObjectID, error) {
	o := orZero(options)
	return r.merge(func(a *arena, tx *C.repotxn_tx, result **C.repotxn_merge_result) *C.repotxn_error {
		how := C.repotxn_rebase_options{size: C.sizeof_repotxn_rebase_options, only_checks: C.bool(o.OnlyCheck),
			committer: o.Committer.c(a), upstream: cOID(o.Upstream)}
		return C.repotxn_rebase(tx, cID(r.ID), pointer(cOID(onto)), pointer(cOID(head)), &how, result)
	})
}

// CherryPick makes a commit on top of onto with the change of commit, or with its reverse. Its
// results are those of Merge, so it returns onto if no file would change.
func (r *Repository) CherryPick(onto, commit ObjectID, options *CherryPickOptions) (ObjectID, error) {
	o := orZero(options)
	return r.merge(func(a *arena, tx *C.repotxn_tx, result **C.repotxn_merge_result) *C.repotxn_error {
		how := C.repotxn_cherry_pick_options{size: C.sizeof_repotxn_cherry_pick_options,
			only_checks: C.bool(o.OnlyCheck), reverts: C.bool(o.Revert), parent: cCount(o.Parent),
			committer: o.Committer.c(a), message: a.text(o.Message)}
		return C.repotxn_cherry_pick(tx, cID(r.ID), pointer(cOID(onto)), pointer(cOID(commit)), &how, result)
	})
}

func (r *Repository) merge(f func(*arena, *C.repotxn_tx, **C.repotxn_merge_result) *C.repotxn_error) (ObjectID, error) {
	var result *C.repotxn_merge_result
	if err := r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error { return f(a, tx, &result) }); err != nil {
		return "", err
	}
	defer free(result)
	if result.outcome == C.REPOTXN_MERGED || result.outcome == C.REPOTXN_UP_TO_DATE {
		return goOID(result.commit), nil
	}
	return "", &MergeError{goStrings(result.conflicts), result.outcome == C.REPOTXN_NOT_FAST_FORWARD,
		result.outcome == C.REPOTXN_UNRELATED, goOID(result.stopped_at)}
}

// CopyCommits stages in r what tip reaches in another repository, as before a merge from a fork.
func (r *Repository) CopyCommits(from ID, tip ObjectID) error {
	return r.tx.call(func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		return C.repotxn_copy_commits(tx, cID(from), cID(r.ID), pointer(cOID(tip)))
	})
}

// GitOptions configure a Git command. It inherits no environment, identity or configuration.
type GitOptions struct {
	StageChanges bool          // Otherwise a change of the repository is ErrFailedPrecondition.
	AllowFailure bool          // Otherwise an exit code other than 0 is ErrFailedPrecondition.
	Checkout     string        // A revision to check out in a temporary work tree.
	Env          []string      // "NAME=value"
	Settings     []string      // "section.key=value"
	Timeout      time.Duration // 10 minutes.
	Stdin        io.Reader
	Stdout       io.Writer // Without it, up to 16 MiB of output are returned.

	DiscardChanges bool // Drops what the command changes, instead of failing.
	TrackCommand   bool // Only what the command changes, and what you read yourself, counts as read.
}

// A GitResult is what a Git command returned.
type GitResult struct {
	ExitCode       int
	Stdout, Stderr []byte
}

// Git runs a command on the transaction's view. The whole repository counts as read, so a commit
// that writes conflicts with any change of it. Put names that users chose behind "--end-of-options".
func (r *Repository) Git(options *GitOptions, arguments ...string) (GitResult, error) {
	o := orZero(options)
	var result *C.repotxn_git_result
	b := &bridge{reader: o.Stdin, writer: o.Stdout}
	err := r.tx.stream(b, func(a *arena, tx *C.repotxn_tx) *C.repotxn_error {
		how := C.repotxn_git_options{
			size:           C.sizeof_repotxn_git_options,
			stages_changes: C.bool(o.StageChanges),
			allows_failure: C.bool(o.AllowFailure),
			checkout:       a.text(o.Checkout),
			environment:    a.strings(o.Env),
			settings:       a.strings(o.Settings),
			timeout_ms:     cMillis(o.Timeout),
			context:        a.context(b),

			discards_changes: C.bool(o.DiscardChanges),
			tracks_command:   C.bool(o.TrackCommand),
		}
		if o.Stdin != nil {
			how.input = C.repotxn_read_fn(C.repotxnGoRead)
		}
		if o.Stdout != nil {
			how.output = C.repotxn_write_fn(C.repotxnGoWrite)
		}
		return C.repotxn_git(tx, cID(r.ID), a.strings(arguments), &how, &result)
	})
	return take(result, func(g C.repotxn_git_result) GitResult {
		return GitResult{int(g.exit_code), goBytes(g.output), goBytes(g.errors)}
	}), err
}
