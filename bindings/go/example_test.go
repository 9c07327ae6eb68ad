package repotxn_test

import (
	"context"
	"fmt"
	"log"
	"os"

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
