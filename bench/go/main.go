// The Go side of go_bench.cc. Each goroutine sets its own branch of bench/r0 to one commit after
// another, and the program prints the number of commits and the nanoseconds that they took. With -list it
// lists the directory "files" of a commit instead.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"repotxn"
)

var (
	root       = flag.String("store", "", "directory of the store; the arguments are commits in it")
	goroutines = flag.Int("goroutines", 64, "number of committers")
	duration   = flag.Duration("duration", time.Second, "length of the measurement")
	cancelable = flag.Bool("cancelable", false, "use a context that can be cancelled")
	list       = flag.Bool("list", false, "list a directory again and again")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// load returns the number of commits, after checking that each branch has its last value.
func load(ctx context.Context, store *repotxn.Store, id repotxn.ID, length time.Duration) int64 {
	var done atomic.Int64
	var committers sync.WaitGroup
	end := time.Now().Add(length)
	for i := 0; i < *goroutines; i++ {
		committers.Add(1)
		go func(branch string) {
			defer committers.Done()
			var last repotxn.ObjectID
			for n := 0; n == 0 || time.Now().Before(end); n++ {
				last = repotxn.ObjectID(flag.Arg(n % flag.NArg()))
				check(store.Run(ctx, func(tx *repotxn.Tx) error { return tx.Repository(id).SetRef(branch, last) }))
				done.Add(1)
			}
			check(store.View(ctx, func(tx *repotxn.Tx) error {
				value, err := tx.Repository(id).Ref(branch)
				if err == nil && value.Object != last {
					return fmt.Errorf("%s is %q: expected %s", branch, value.Object, last)
				}
				return err
			}))
		}(fmt.Sprint("refs/heads/c", i))
	}
	committers.Wait()
	return done.Load()
}

// listings returns the number of times that it listed the directory.
func listings(ctx context.Context, store *repotxn.Store, id repotxn.ID, length time.Duration) (done int64) {
	for end := time.Now().Add(length); time.Now().Before(end); done++ {
		check(store.View(ctx, func(tx *repotxn.Tx) error {
			tree, err := tx.Repository(id).Resolve(flag.Arg(0) + ":files")
			if err == nil {
				_, err = tx.Repository(id).ReadTree(tree)
			}
			return err
		}))
	}
	return done
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if !*cancelable {
		ctx = context.Background()
	}
	store, err := repotxn.Open(*root, nil)
	check(err)
	listed, err := store.Repositories(ctx, "bench/r0", "", 1)
	check(err)
	if len(listed) == 0 || flag.NArg() == 0 {
		log.Fatal("expected the repository bench/r0 and some of its commits")
	}
	run := load
	if *list {
		run = listings
	}
	run(ctx, store, listed[0].ID, 100*time.Millisecond)
	start := time.Now()
	done := run(ctx, store, listed[0].ID, *duration)
	// The C++ side stops its clock after a checkpoint, which closing includes.
	check(store.Close())
	fmt.Println(done, time.Since(start).Nanoseconds())
}
