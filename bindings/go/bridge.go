package repotxn

// #include "bridge.h"
import "C"

import (
	"errors"
	"io"
	"runtime"
	"sync"
)

// A bridge runs the Go callbacks of one C call.
//
// A panic or runtime.Goexit inside a cgo callback would discard the C++ frames below it without
// running their destructors, and Goexit cannot be stopped. So the user's code never runs on a
// goroutine that has such frames.
type bridge struct {
	body    func(*C.repotxn_tx) error
	route   func(ownerURL string) error
	session *session
	reader  io.Reader
	writer  io.Writer

	// The library calls a stream from several threads, in an order that Go cannot see.
	streaming sync.Mutex
	scratch   []byte
	readError error // Arrived together with the last bytes.

	work      chan func()   // For the caller's goroutine.
	abandoned chan struct{} // Closed when the caller takes no more work.

	mutex  sync.Mutex
	err    error // The last error of a callback, and the code that the library got for it.
	code   Code
	resume func() // Repeats the panic or Goexit of a reader or writer.
}

// call runs f on another goroutine, and its callbacks on this one. If one of them does not return,
// the library gets an error and finishes before the unwinding goes on.
func (b *bridge) call(f func() *C.repotxn_error) *C.repotxn_error {
	b.work, b.abandoned = make(chan func()), make(chan struct{})
	var failure *C.repotxn_error
	go func() {
		failure = f()
		close(b.work)
	}()
	hasReturned := false
	defer func() {
		if !hasReturned {
			close(b.abandoned)
			for range b.work {
			}
			free(failure)
		}
	}()
	for work := range b.work {
		work()
	}
	b.mutex.Lock()
	resume := b.resume
	b.mutex.Unlock()
	if resume != nil {
		resume()
	}
	hasReturned = true
	return failure
}

func unwound() *C.repotxn_error { return cError(ErrInternal, "a callback did not return") }

// onCaller runs f on the caller's goroutine. An error without a code gets the fallback.
func (b *bridge) onCaller(fallback Code, f func() error) *C.repotxn_error {
	reply := make(chan *C.repotxn_error, 1)
	b.work <- func() { reply <- b.report(f(), fallback) }
	select {
	case failure := <-reply:
		return failure
	case <-b.abandoned:
		return unwound()
	}
}

// aside runs f on a new goroutine. A stream cannot use the caller's, because keep-alive packets and
// Push.Print write while that is inside a policy.
func (b *bridge) aside(f func() error) *C.repotxn_error {
	reply := make(chan *C.repotxn_error)
	go func() {
		var failure *C.repotxn_error
		hasReturned, resume := false, runtime.Goexit
		defer func() {
			if !hasReturned {
				b.mutex.Lock()
				b.resume, failure = resume, unwound()
				b.mutex.Unlock()
			}
			reply <- failure
		}()
		var value any
		func() {
			defer func() { value = recover() }()
			failure = b.report(f(), ErrUnknown)
			hasReturned = true
		}()
		// Goexit never gets here, which tells it from panic(nil).
		resume = func() { panic(value) }
	}()
	return <-reply
}

func (b *bridge) report(err error, fallback Code) *C.repotxn_error {
	if err == nil {
		return nil
	}
	code := codeOf(err, fallback)
	b.mutex.Lock()
	b.err, b.code = err, code
	b.mutex.Unlock()
	return cError(code, ClientMessage(err))
}

// explain returns the callback's own error in place of the library's copy of it.
func (b *bridge) explain(err error) error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.err != nil && errors.Is(err, b.code) {
		return b.err
	}
	return err
}

// read returns at least one byte, or none at the end.
func (b *bridge) read(buffer []byte) (n int, err error) {
	const emptyReadsMax = 100
	for i := 0; n == 0 && b.readError == nil; i++ {
		if i == emptyReadsMax {
			return 0, io.ErrNoProgress
		}
		n, b.readError = b.reader.Read(buffer)
	}
	if n != 0 || b.readError == io.EOF {
		return n, nil
	}
	return 0, b.readError
}

// buffer returns Go memory for a reader or writer. Some use their argument after they have failed,
// as that of HTTP/2 does, and the library's buffer would be gone by then.
func (b *bridge) buffer(size int) []byte {
	if size > len(b.scratch) {
		b.scratch = make([]byte, size)
	}
	return b.scratch[:size]
}
