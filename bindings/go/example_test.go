package repotxn_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"repotxn"
)

func commitFile(ctx context.Context, store *repotxn.Store, path string, content []byte) error {
	return store.Run(ctx, func(tx *repotxn.Tx) error {
		repo, err := tx.Create("team/app", &repotxn.CreateOptions{MayExist: true})
		if err != nil {
			return err
		}
		tip, err := repo.Ref("refs/heads/main")
		if err != nil {
			return err
		}
		tree, err := repo.EditTree(tip.Object, repotxn.Edit{Path: path, Content: content})
		if err != nil {
			return err
		}
		ann := repotxn.Identity{Name: "Ann", Email: "ann@example.org"}
		commit := repotxn.Commit{Tree: tree, Author: ann, Message: "Update " + path + "\n"}
		if tip.Object != "" {
			commit.Parents = []repotxn.ObjectID{tip.Object}
		}
		id, err := repo.WriteCommit(commit)
		if err != nil {
			return err
		}
		return repo.SetRef("refs/heads/main", id)
	})
}

func grant(ctx context.Context, store *repotxn.Store, path, user string) error {
	return store.Run(ctx, func(tx *repotxn.Tx) error {
		repo, err := tx.Open(path)
		if err != nil {
			return err
		}
		return repo.Keys().Put("member/"+user, []byte("yes"))
	})
}

func mount(store *repotxn.Store, checkPassword func(user, password string) error) error {
	server, err := store.NewServer(&repotxn.ServerOptions{
		BackupDirectory: "/var/backups/git",
		Authenticate: func(r *http.Request) (repotxn.Client, error) {
			user, password, _ := r.BasicAuth()
			return repotxn.Client{Actor: user}, checkPassword(user, password)
		},
		Authorize: func(ctx context.Context, request repotxn.Request) error {
			return store.View(ctx, func(tx *repotxn.Tx) error {
				repo, err := tx.Open(request.Path)
				if errors.Is(err, repotxn.ErrNotFound) {
					return repotxn.ErrPermissionDenied // A stranger must not learn which paths exist.
				} else if err != nil {
					return err
				}
				member, err := repo.Keys().Get("member/" + request.Actor)
				if err == nil && member == nil {
					return repotxn.ErrPermissionDenied
				}
				return err
			})
		},
	})
	if err != nil {
		return err
	}
	http.Handle("/", server)
	http.Handle("/api/", server.Admin(func(r *http.Request) (repotxn.Client, error) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		return repotxn.Client{Actor: "admin"}, checkPassword("admin", token)
	}))
	return nil
}

func Example() {
	directory, err := os.MkdirTemp("", "store")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(directory)
	store, err := repotxn.Open(directory, &repotxn.Options{CreateIfMissing: true})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	ctx := context.Background()
	if err := commitFile(ctx, store, "README", []byte("hello\n")); err != nil {
		log.Fatal(err)
	}
	err = store.View(ctx, func(tx *repotxn.Tx) error {
		repo, err := tx.Open("team/app")
		if err != nil {
			return err
		}
		content, err := repo.ReadPath("main", "README")
		fmt.Printf("%s", content)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: hello
}
