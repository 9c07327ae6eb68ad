package repotxn

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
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
	for i, host := range hosts {
		configuration := fmt.Sprintf(`{"store": %q, "node": "n%d", "etcd": {"endpoints": [%q]}, "lease": "10s",
			"nodes": {"n0": {"peer": %q, "url": "http://%s"}, "n1": {"peer": %q, "url": "http://%s"}}}`,
			id, i, addresses[0], addresses[1], hosts[0].Listener.Addr(), addresses[2], hosts[1].Listener.Addr())
		ctx, cancel := context.WithCancel(background)
		node := must(OpenNode(ctx, t.TempDir(), []byte(configuration), small))
		cancel()
		defer func() { ok(t, node.Close()) }()
		nodes = append(nodes, node)
		host.Config.Handler = http.StripPrefix("/git", must(node.NewServer(&ServerOptions{CreateOnPush: true})))
		host.Start()
		defer host.Close()
	}
	// The test's own time limit ends this if the cluster never forms.
	for nodes[0].Check(background) != nil || nodes[1].Check(background) != nil {
		time.Sleep(20 * time.Millisecond)
	}

	work, calls := newWorkTree(t), 0
	for i, host := range hosts {
		work.git("commit", "--allow-empty", "-m", "Next")
		work.git("push", host.URL+"/git/app", "main")
		contains(t, work.git("ls-remote", hosts[1-i].URL+"/git/app"), work.git("rev-parse", "HEAD"))
		is(t, nodes[i].OnOwner(background, func(owner string) error {
			if owner != "" {
				equal(t, owner, hosts[1-i].URL)
				if calls++; calls == 1 {
					return ErrUnreachable
				}
			}
			return errMine
		}), errMine)
	}
	equal(t, calls, 2)
}
