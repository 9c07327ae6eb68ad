// A Git host without authentication, on which only a server-side merge can change main.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"repotxn"
)

const protected = "refs/heads/main"

func protect(_ context.Context, push *repotxn.Push) error {
	for _, ref := range push.Refs {
		if ref.Name == protected && ref.Old != "" {
			push.Refuse(ref, "main is protected: push a branch and merge it")
		}
	}
	return nil
}

func merge(tx *repotxn.Tx, path, branch string) error {
	repo, err := tx.Open(path)
	if err != nil {
		return err
	}
	ours, err := repo.Resolve(protected)
	if err != nil {
		return err
	}
	theirs, err := repo.Resolve("refs/heads/" + branch)
	if err != nil {
		return err
	}
	merged, err := repo.Merge(ours, theirs, &repotxn.MergeOptions{
		Author:  repotxn.Identity{Name: "Host", Email: "host@example.org"},
		Message: "Merge " + branch + "\n",
	})
	if err != nil {
		return err
	}
	return repo.SetRef(protected, merged)
}

func check(err error) {
	if err != nil && err != http.ErrServerClosed {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: host DIRECTORY 127.0.0.1:PORT")
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	listener, err := net.Listen("tcp", os.Args[2])
	check(err)
	store, err := repotxn.Open(os.Args[1], &repotxn.Options{CreateIfMissing: true})
	check(err)
	// A real host sets Authenticate and Authorize instead of AllowAnonymousPushes.
	git, err := store.NewServer(&repotxn.ServerOptions{CreateOnPush: true, Policy: protect, AllowAnonymousPushes: true})
	check(err)

	http.Handle("/", git)
	http.HandleFunc("/merge", func(w http.ResponseWriter, r *http.Request) {
		path, branch := r.PostFormValue("repository"), r.PostFormValue("branch")
		if path == "" || branch == "" {
			http.Error(w, "expected a POST with repository and branch", http.StatusBadRequest)
			return
		}
		// If a push moves either branch meanwhile, Run merges again.
		err := store.Run(r.Context(), func(tx *repotxn.Tx) error { return merge(tx, path, branch) })
		if err != nil {
			http.Error(w, err.Error(), repotxn.HTTPStatus(err))
			return
		}
		fmt.Fprintln(w, "merged")
	})
	server := http.Server{ReadTimeout: time.Hour, WriteTimeout: time.Hour}
	go func() { check(server.Serve(listener)) }()
	fmt.Println("listening on", listener.Addr())

	<-stop
	signal.Stop(stop) // A second signal ends the process at once, which loses no commit.
	check(server.Shutdown(context.Background()))
	check(store.Close())
}
