package repotxn

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"math/rand"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
)

func host(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(http.StripPrefix("/git", handler))
	t.Cleanup(server.Close)
	return server.URL + "/git/team/app.git"
}

func TestCallbacksDecideAPush(t *testing.T) {
	store, work := newStore(t), newWorkTree(t, "--object-format=sha256")
	tip := work.git("rev-parse", "HEAD")
	url := host(t, must(store.NewServer(&ServerOptions{
		CreateOnPush: true,
		CreateFormat: SHA256,
		Authenticate: func(r *http.Request) (Client, error) {
			if user, _, found := r.BasicAuth(); found {
				return Client{Actor: user, HiddenRefs: []string{"refs/pull"}}, nil
			}
			return Client{}, errMine
		},
		Authorize: func(_ context.Context, request Request) error {
			if request.IsPush && request.Actor != "ann" {
				return errMine
			}
			return nil
		},
		Policy: func(_ context.Context, push *Push) error {
			for _, ref := range push.Refs {
				equal(t, must(push.IsFastForward(ref)), true)
				equal(t, must(push.NewCommits(ref)), []ObjectID{ObjectID(tip)})
				if ref.Name != mainRef {
					push.Refuse(ref, "only main")
				}
			}
			return push.Print("hello " + push.Actor + " in " + push.Path + "\n")
		},
		BeforeCommit: func(_ context.Context, push *Push) error {
			equal(t, push.Refs, []PushedRef{{Name: mainRef, New: ObjectID(tip)}})
			ok(t, push.Repository.SetRef("refs/pull/1", push.Refs[0].New))
			return put("audit", push.Options[0])(push.Tx)
		},
	})))
	as := func(user string) string { return strings.Replace(url, "//", "//"+user+":x@", 1) }
	contains(t, work.fails("push", url, "main"), "Username")
	contains(t, work.fails("push", as("bob"), "main"), errMine.Error())
	output := work.fails("push", "-o", "why", as("ann"), "main", "main:other")
	contains(t, output, "only main")
	contains(t, output, "remote: hello ann in team/app")
	equal(t, get(store, "audit"), "why")
	equal(t, work.git("ls-remote", "--refs", as("bob")), tip+"\t"+mainRef)
}

func TestLargePushIsClonedOrRefusedWithAReason(t *testing.T) {
	store, work := newStore(t), newWorkTree(t)
	noise := must(io.ReadAll(io.LimitReader(rand.New(rand.NewSource(1)), 3<<20)))
	ok(t, os.WriteFile(work.directory+"/noise", noise, 0o644))
	work.git("add", "noise")
	work.git("commit", "-m", "Noise")
	limited := host(t, must(store.NewServer(&ServerOptions{CreateOnPush: true, AllowAnonymousPushes: true, MaxPackBytes: 1000})))
	contains(t, work.fails("push", limited, "main"), "remote rejected")
	contains(t, work.fails("push", host(t, must(store.NewServer(&ServerOptions{CreateOnPush: true}))), "main"), "no anonymous pushes")
	url := host(t, must(store.NewServer(&ServerOptions{CreateOnPush: true, AllowAnonymousPushes: true})))
	work.git("push", url, "main")
	for _, version := range []string{"0", "2"} {
		work.git("-c", "protocol.version="+version, "clone", url, version)
		equal(t, bytes.Equal(must(os.ReadFile(work.directory+"/"+version+"/noise")), noise), true)
	}
}

func TestPanicInAPolicyRefusesThePushAndReachesTheCaller(t *testing.T) {
	store := newStore(t)
	server := must(store.NewServer(&ServerOptions{
		CreateOnPush: true, AllowAnonymousPushes: true,
		Policy: func(context.Context, *Push) error { panic(7) },
	}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	ended := make(chan any)
	go func() {
		ended <- ending(func() {
			conn := must(listener.Accept())
			defer conn.Close()
			must(server.ServeConn(background, conn, Client{}))
		})
	}()
	contains(t, newWorkTree(t).fails("push", "git://"+listener.Addr().String()+"/app", "main"), "did not return")
	equal[any](t, <-ended, 7)
	equal(t, must(store.Repositories(background, "", "", 1)), nil)
}

func TestGitIsToldOfAPanicOrAnAbortOverHTTP(t *testing.T) {
	store, work := newStore(t), newWorkTree(t)
	for want, options := range map[string]*ServerOptions{
		"error: 500":      {Authenticate: func(*http.Request) (Client, error) { panic(7) }},
		"internal error":  {Authorize: func(context.Context, Request) error { panic(7) }},
		"remote rejected": {Policy: func(context.Context, *Push) error { panic(7) }},
		"has ended":       {Policy: func(_ context.Context, push *Push) error { push.Tx.Abort(); return nil }},
	} {
		options.CreateOnPush, options.AllowAnonymousPushes = true, true
		contains(t, work.fails("push", host(t, must(store.NewServer(options))), "main"), want)
	}
	equal(t, must(store.Repositories(background, "", "", 1)), nil)
}

func TestContextEndsAPushInItsHook(t *testing.T) {
	store, hooks := newStore(t), t.TempDir()
	ok(t, syscall.Mkfifo(hooks+"/started", 0o600))
	ok(t, os.WriteFile(hooks+"/pre-receive", []byte("#!/bin/sh\n: >'"+hooks+"/started'\nsleep 600\n"), 0o755))
	server := must(store.NewServer(&ServerOptions{CreateOnPush: true, AllowAnonymousPushes: true, HooksDirectory: hooks}))
	ctx, cancel := context.WithCancel(background)
	go func() {
		must(os.ReadFile(hooks + "/started"))
		cancel()
	}()
	url := host(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { server.ServeHTTP(w, r.WithContext(ctx)) }))
	newWorkTree(t).fails("push", url, "main")
	equal(t, must(store.Repositories(background, "", "", 1)), nil)
}

func TestSSHSessionReportsWhatItDid(t *testing.T) {
	store := newStore(t)
	var tip ObjectID
	run(t, store, func(tx *Tx) {
		app := must(tx.Create("app", nil))
		tip = commitOn(app, "", "a", "1")
		ok(t, app.SetRef("refs/tags/v", tip))
	})
	conn := struct {
		io.Reader
		io.Writer
	}{strings.NewReader("0061" + string(tip) + " " + strings.Repeat("0", 40) + " refs/tags/v0000"), io.Discard}
	served := must(must(store.NewServer(nil)).ServeSSH(background, conn, Client{Actor: "ann"}, "git-receive-pack '/app.git'", ""))
	equal(t, served.Refs, []PushedRef{{Name: "refs/tags/v", Old: tip}})
	equal(t, served.Outcome.State, Committed)
}

func TestHTTPStatuses(t *testing.T) {
	store := newStore(t)
	run(t, store, func(tx *Tx) { must(tx.Create("app", nil)) })
	server := must(store.NewServer(&ServerOptions{AllowAnonymousPushes: true}))
	status := func(method, path, encoding, body string) int {
		r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/x-git-receive-pack-request")
		r.Header.Set("Content-Encoding", encoding)
		server.ServeHTTP(w, r)
		return w.Code
	}
	var zipped strings.Builder
	zipper := gzip.NewWriter(&zipped)
	must(io.WriteString(zipper, "0000"))
	ok(t, zipper.Close())
	const refs, push = "/info/refs?service=git-upload-pack", "/app.git/git-receive-pack"
	equal(t, status("GET", "/app"+refs, "", ""), 200)
	equal(t, status("GET", "/absent"+refs, "", ""), 404)
	equal(t, status("GET", "/../app"+refs, "", ""), 400)
	equal(t, status("GET", "/app/info/refs", "", ""), 404)
	equal(t, status("GET", push, "", ""), 405)
	equal(t, status("POST", "/app/git-upload-pack", "", "0000"), 415)
	equal(t, status("POST", push, "gzip", zipped.String()), 200)
	equal(t, status("POST", push, "gzip", zipped.String()[:11]), 400)
	equal(t, status("POST", push, "br", "0000"), 400)
	equal(t, status("POST", push, "", "junk"), 400)
	server.Close()
	equal(t, status("GET", "/app"+refs, "", ""), 503)
}
