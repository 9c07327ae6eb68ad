package repotxn

// #include "bridge.h"
import "C"

import (
	"bytes"
	"context"
	"math"
	"runtime/cgo"
	"strings"
	"sync"
	"time"
	"unsafe"
)

// An arena holds the arguments of one call in C memory, because cgo forbids passing a structure
// that points to Go memory.
type arena struct {
	blocks   unsafe.Pointer // Each block starts with the address of the previous one.
	spare    []byte
	cleanups []func()
}

func (a *arena) alloc(size int) unsafe.Pointer {
	const word, extra = 8, 256
	size = (size/word + 1) * word
	if size > len(a.spare) {
		// It must be zeroed: when Go stores a pointer, the collector looks at the old value too.
		block := C.calloc(1, C.size_t(word+size+extra))
		if block == nil {
			panic("repotxn: out of memory")
		}
		*(*unsafe.Pointer)(block), a.blocks = a.blocks, block
		a.spare = unsafe.Slice((*byte)(block), word+size+extra)[word:]
	}
	p := unsafe.Pointer(&a.spare[0])
	a.spare = a.spare[size:]
	return p
}

func (a *arena) free() {
	for _, cleanup := range a.cleanups {
		cleanup()
	}
	block := a.blocks
	*a = arena{}
	for block != nil {
		previous := *(*unsafe.Pointer)(block)
		C.free(block)
		block = previous
	}
}

func cBytes[T string | []byte](a *arena, from T) C.repotxn_bytes {
	if len(from) == 0 {
		return C.repotxn_bytes{}
	}
	b := C.repotxn_bytes{data: (*C.char)(a.alloc(len(from))), length: C.size_t(len(from))}
	copy(view(b), from)
	return b
}

func cArray[From, To any](a *arena, from []From, convert func(From) To) (*To, C.size_t) {
	var zero To
	items := (*To)(a.alloc((len(from) + 1) * int(unsafe.Sizeof(zero))))
	for i := range from {
		unsafe.Slice(items, len(from))[i] = convert(from[i])
	}
	return items, C.size_t(len(from))
}

func (a *arena) text(s string) C.repotxn_bytes { return cBytes(a, s) }

func (a *arena) strings(from []string) (s C.repotxn_strings) {
	s.items, s.count = cArray(a, from, a.text)
	return s
}

// context returns a C pointer by which a callback finds value, with contextValue.
func (a *arena) context(value any) unsafe.Pointer {
	handle := cgo.NewHandle(value)
	a.cleanups = append(a.cleanups, handle.Delete)
	p := a.alloc(int(unsafe.Sizeof(handle)))
	*(*cgo.Handle)(p) = handle
	return p
}

func contextValue(p unsafe.Pointer) any { return (*cgo.Handle)(p).Value() }

// cancel returns a handle that is cancelled with ctx, or nil if that can never happen.
func (a *arena) cancel(ctx context.Context) *C.repotxn_cancel {
	if ctx.Done() == nil {
		return nil
	}
	var cancel *C.repotxn_cancel
	if err := takeError(C.repotxn_cancel_new(&cancel)); err != nil {
		panic(err) // Only a lack of memory causes it.
	}
	freed := make(chan struct{})
	a.cleanups = append(a.cleanups, func() { close(freed) })
	go func() {
		select {
		case <-ctx.Done():
			free(C.repotxn_cancel_request(cancel))
			<-freed
		case <-freed:
		}
		C.repotxn_cancel_free(cancel)
	}()
	return cancel
}

// view does not copy, so the slice must not outlive b.
func view(b C.repotxn_bytes) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(b.data)), b.length) }

func goBytes(b C.repotxn_bytes) []byte       { return append([]byte{}, view(b)...) }
func goString(b C.repotxn_bytes) string      { return string(view(b)) }
func goStrings(s C.repotxn_strings) []string { return goSlice(s.items, s.count, goString) }

func goSlice[From, To any](items *From, count C.size_t, convert func(From) To) (to []To) {
	if count > 0 {
		to = make([]To, count)
	}
	for i, item := range unsafe.Slice(items, count) {
		to[i] = convert(item)
	}
	return to
}

func free[T any](result *T) { C.repotxn_free(unsafe.Pointer(result)) }

// take converts a result of the library and frees it. Nil, as after an error, gives a zero value.
func take[From, To any](result *From, convert func(From) To) (to To) {
	if result == nil {
		return to
	}
	defer free(result)
	return convert(*result)
}

func cID(id ID) C.repotxn_id  { return *(*C.repotxn_id)(unsafe.Pointer(&id)) }
func goID(id C.repotxn_id) ID { return *(*ID)(unsafe.Pointer(&id)) }

// cOID keeps an invalid id invalid: one that is too long gets no terminator, and a NUL cannot
// shorten one.
func cOID(id ObjectID) (oid C.repotxn_oid) {
	copy((*[len(oid.hex)]byte)(unsafe.Pointer(&oid))[:], strings.ReplaceAll(string(id), "\x00", "?"))
	return oid
}

// goOID avoids C.GoString, which would move each id to the heap.
func goOID(oid C.repotxn_oid) ObjectID {
	hex := (*[len(oid.hex)]byte)(unsafe.Pointer(&oid))
	return ObjectID(hex[:bytes.IndexByte(hex[:], 0)])
}

func goOIDs(oids C.repotxn_oids) []ObjectID { return goSlice(oids.items, oids.count, goOID) }

// cMillis never rounds to zero, which would select the default.
func cMillis(d time.Duration) C.int64_t {
	if d < 0 {
		return -1
	}
	if d%time.Millisecond != 0 {
		return C.int64_t(d.Milliseconds() + 1)
	}
	return C.int64_t(d.Milliseconds())
}

// cTimeout returns the time that ctx has left, or the default if it has no deadline.
func cTimeout(ctx context.Context) C.int64_t {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0
	}
	if left := time.Until(deadline); left > 0 {
		return cMillis(left)
	}
	return 1
}

// cCount saturates, so that math.MaxInt works as "no limit".
func cCount(n int) C.int32_t {
	if n < 0 {
		return -1
	}
	if n > math.MaxInt32 {
		return math.MaxInt32
	}
	return C.int32_t(n)
}

func orZero[T any](options *T) (value T) {
	if options != nil {
		value = *options
	}
	return value
}

func pointer[T any](value T) *T { return &value }

// A guard frees a C handle once it is closed and its last call has returned. Closing does not wait
// for those calls, so a callback may do it.
type guard struct {
	mutex  sync.Mutex
	calls  int
	closed bool
	free   func()
}

func (g *guard) enter() bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if !g.closed {
		g.calls++
	}
	return !g.closed
}

func (g *guard) leave(closes bool) {
	g.mutex.Lock()
	g.calls--
	g.closed = g.closed || closes
	isLast := g.closed && g.calls == 0
	g.mutex.Unlock()
	if isLast {
		g.free()
	}
}

// call runs f with an arena while the handle is valid.
func (g *guard) call(ctx context.Context, f func(*arena) *C.repotxn_error) error {
	if err := contextError(ctx); err != nil {
		return err
	}
	if !g.enter() {
		return ErrClosed
	}
	defer g.leave(false)
	var a arena
	defer a.free()
	return inContext(ctx, takeError(f(&a)))
}
