package repotxn

// #include "bridge.h"
import "C"

import (
	"errors"
	"io"
	"net"
	"unsafe"
)

//export repotxnGoBody
func repotxnGoBody(context unsafe.Pointer, tx *C.repotxn_tx) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	return b.onCaller(ErrUnknown, func() error { return b.body(tx) })
}

//export repotxnGoRead
func repotxnGoRead(context unsafe.Pointer, buffer *C.char, capacity C.size_t, length *C.size_t) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	return b.aside(func() error {
		b.streaming.Lock()
		defer b.streaming.Unlock()
		own := b.buffer(int(capacity))
		n, err := b.read(own)
		*length = C.size_t(copy(view(C.repotxn_bytes{data: buffer, length: capacity}), own[:n]))
		return err
	})
}

//export repotxnGoWrite
func repotxnGoWrite(context unsafe.Pointer, bytes C.repotxn_bytes) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	return b.aside(func() error {
		b.streaming.Lock()
		defer b.streaming.Unlock()
		own := b.buffer(int(bytes.length))
		copy(own, view(bytes))
		n, err := b.writer.Write(own)
		if err == nil && n < len(own) {
			return io.ErrShortWrite
		}
		return err
	})
}

//export repotxnGoRoute
func repotxnGoRoute(context unsafe.Pointer, ownerURL *C.repotxn_bytes, unreachable *C.bool) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	return b.onCaller(ErrUnknown, func() error {
		err := b.route(goString(orZero(ownerURL)))
		*unreachable = C.bool(errors.Is(err, ErrUnreachable))
		return err
	})
}

//export repotxnGoAuthorize
func repotxnGoAuthorize(context unsafe.Pointer, client *C.repotxn_client) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	s := b.session
	return b.onCaller(ErrPermissionDenied, func() error { return s.Authorize(s.ctx, goRequest(client)) })
}

//export repotxnGoPolicy
func repotxnGoPolicy(context unsafe.Pointer, push *C.repotxn_push, info *C.repotxn_push_info) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	s := b.session
	return b.onCaller(ErrPermissionDenied, func() error { return s.judge(s.Policy, push, info) })
}

//export repotxnGoBeforeCommit
func repotxnGoBeforeCommit(context unsafe.Pointer, push *C.repotxn_push, info *C.repotxn_push_info) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	s := b.session
	return b.onCaller(ErrPermissionDenied, func() error { return s.judge(s.BeforeCommit, push, info) })
}

//export repotxnGoStart
func repotxnGoStart(context unsafe.Pointer, status C.int32_t, headers C.repotxn_strings) {
	b := contextValue(context).(*bridge)
	b.streaming.Lock()
	defer b.streaming.Unlock()
	e := b.session.conn.(*exchange)
	e.status, e.header = int(status), goHeader(headers)
}

//export repotxnGoCutOff
func repotxnGoCutOff(context unsafe.Pointer) {
	contextValue(context).(*bridge).session.conn.(*exchange).isCutOff.Store(true)
}

//export repotxnGoSend
func repotxnGoSend(context unsafe.Pointer, forward *C.repotxn_forward, info *C.repotxn_forward_info, unreachable *C.bool) *C.repotxn_error {
	b := contextValue(context).(*bridge)
	return b.onCaller(ErrUnavailable, func() error {
		err := b.session.conn.(*exchange).send(b.session.Transport, forward, info)
		var failed *net.OpError
		*unreachable = C.bool(errors.As(err, &failed) && failed.Op == "dial")
		return err
	})
}

//export repotxnGoStop
func repotxnGoStop(context unsafe.Pointer) { contextValue(context).(func())() }

//export repotxnGoRestart
func repotxnGoRestart(context unsafe.Pointer) { close(contextValue(context).(chan struct{})) }

//export repotxnGoLog
func repotxnGoLog(_ unsafe.Pointer, level C.int32_t, line C.repotxn_bytes) {
	logger.Load().Printf("%s: %s", [...]string{"info", "warning", "error"}[level], goString(line))
}
