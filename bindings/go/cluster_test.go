package repotxn

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestEveryNodeTakesPushesAndServesThem(t *testing.T) {
	is(t, errorOf(OpenNode(background, t.TempDir(), []byte("{}"), nil)), ErrInvalidArgument)
	addresses := strings.Fields(os.Getenv("REPOTXN_TEST_CLUSTER"))
	if len(addresses) != 3 {
		t.Skip("REPOTXN_TEST_CLUSTER does not list an etcd and two free addresses")
	}
	var logged strings.Builder
	ok(t, SetLogger(log.New(&logged, "", 0)))
	defer func() {
		ok(t, SetLogger(nil))
		contains(t, logged.String(), "info: ")
	}()
	var id ID
	must(rand.Read(id[:]))
	hosts := []*httptest.Server{httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)}
	var nodes []*Store
	var transport stallingTransport
	backups := t.TempDir()
	for i, host := range hosts {
		configuration := fmt.Sprintf(`{"store": %q, "node": "n%d", "etcd": {"endpoints": [%q]}, "lease": "10s",
			"nodes": {"n0": {"peer": %q, "url": "http://%s"}, "n1": {"peer": %q, "url": "http://%s"}}}`,
			id, i, addresses[0], addresses[1], hosts[0].Listener.Addr(), addresses[2], hosts[1].Listener.Addr())
		ctx, cancel := context.WithCancel(background)
		node := must(OpenNode(ctx, t.TempDir(), []byte(configuration), small))
		cancel()
		defer func() { ok(t, node.Close()) }()
		nodes = append(nodes, node)
		server := must(node.NewServer(&ServerOptions{
			CreateOnPush: true, AllowAnonymousPushes: true, BackupDirectory: backups, Transport: &transport,
			Authenticate: func(r *http.Request) (Client, error) {
				return Client{Origin: fmt.Sprint(r.Context().Value(http.LocalAddrContextKey))}, nil
			},
			Policy: func(_ context.Context, push *Push) error { return push.Print("from http://" + push.Origin + "\n") },
		}))
		mux := http.NewServeMux()
		mux.Handle("/git/", http.StripPrefix("/git", server))
		mux.Handle("/admin/", http.StripPrefix("/admin/", server.Admin(byKey)))
		host.Config.Handler = mux
		host.Start()
		defer host.Close()
	}
	// The test's own time limit ends this if the cluster never forms.
	for nodes[0].Check(background) != nil || nodes[1].Check(background) != nil {
		time.Sleep(20 * time.Millisecond)
	}

	work, calls, follower := newWorkTree(t), 0, 0
	for _, forged := range []string{"Repotxn-Origin: eA==", "Repotxn-Forwarded: n0,n1,n0,n1"} {
		work.git("config", "--add", "http.extraHeader", forged)
	}
	for i, host := range hosts {
		work.git("commit", "--allow-empty", "-m", "Next")
		contains(t, work.git("push", host.URL+"/git/app", "main"), "from "+host.URL)
		contains(t, work.git("ls-remote", hosts[1-i].URL+"/git/app"), work.git("rev-parse", "HEAD"))
		is(t, nodes[i].OnOwner(background, func(owner string) error {
			if owner != "" {
				follower = i
				equal(t, owner, hosts[1-i].URL)
				if calls++; calls == 1 {
					return ErrUnreachable
				}
			}
			return errMine
		}), errMine)
	}
	equal(t, calls, 2)

	// The follower uploads the restored repository to the owner.
	api := hosts[follower].URL + "/admin/api/"
	contains(t, post(api+"backups", "{}"), "201 ")
	contains(t, post(api+"backups/restore", `{"repository": "app", "to": "copy"}`), "201 ")
	contains(t, work.git("ls-remote", hosts[follower].URL+"/git/copy"), work.git("rev-parse", "HEAD"))
	contains(t, post(api+"cluster/transfer", fmt.Sprintf(`{"to": "n%d"}`, follower)), "200 ")

	// The library, and not the transport, ends a request that gets no answer.
	stall := func() { ok(t, nodes[1-follower].Close()) }
	transport.onStall.Store(&stall)
	contains(t, post(hosts[1-follower].URL+"/admin/api/repositories", `{"path": "late"}`), "the outcome is not known")
}

// Once onStall is set, a stallingTransport takes a request and never answers.
type stallingTransport struct{ onStall atomic.Pointer[func()] }

func (s *stallingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	onStall := s.onStall.Load()
	if onStall == nil {
		return http.DefaultTransport.RoundTrip(r)
	}
	must(io.Copy(io.Discard, r.Body))
	go (*onStall)()
	<-r.Context().Done()
	return nil, r.Context().Err()
}
