// A cluster node with every way in that the Go package has, for tests/e2e/git/guards.
//
// usage: guarded_host STORE CONFIGURATION ORIGIN HTTP-PORT GIT-PORT SSH-PORT
package main

import (
	"bufio"
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"

	"repotxn"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// cancels has the cancel function of each request, by its context.
var cancels sync.Map

func cancelable(parent context.Context) context.Context {
	ctx, cancel := context.WithCancel(parent)
	cancels.Store(ctx, cancel)
	return ctx
}

func policy(_ context.Context, push *repotxn.Push) error {
	if push.Path == "policy" {
		push.Refuse(push.Refs[0], "no from the host")
	}
	return nil
}

func accept(port string, serve func(context.Context, net.Conn) (repotxn.Served, error)) {
	listener := must(net.Listen("tcp", "127.0.0.1:"+port))
	go func() {
		for {
			conn := must(listener.Accept())
			_, err := serve(cancelable(context.Background()), conn)
			log.Print(err, conn.Close())
		}
	}()
}

func main() {
	store := must(repotxn.OpenNode(context.Background(), os.Args[1], must(os.ReadFile(os.Args[2])), &repotxn.Options{CreateIfMissing: true, SegmentBytes: 1 << 20, ReserveBytes: -1}))
	server := must(store.NewServer(&repotxn.ServerOptions{Policy: policy, AllowAnonymousPushes: true}))

	client := repotxn.Client{Origin: os.Args[3]}
	accept(os.Args[5], func(ctx context.Context, conn net.Conn) (repotxn.Served, error) {
		return server.ServeConn(ctx, conn, client)
	})
	accept(os.Args[6], func(ctx context.Context, conn net.Conn) (repotxn.Served, error) {
		// Git sends nothing more before it has seen the refs.
		command := must(bufio.NewReader(conn).ReadString('\n'))
		return server.ServeSSH(ctx, conn, client, strings.TrimSpace(command), "")
	})

	http.Handle("/", server)
	http.Handle("/api/", server.Admin(func(*http.Request) (repotxn.Client, error) { return repotxn.Client{}, nil }))
	http.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		if store.Check(r.Context()) != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	http.HandleFunc("/cancel", func(http.ResponseWriter, *http.Request) {
		cancels.Range(func(_, cancel any) bool {
			cancel.(context.CancelFunc)()
			return true
		})
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[4], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.DefaultServeMux.ServeHTTP(w, r.WithContext(cancelable(r.Context())))
	})))
}
