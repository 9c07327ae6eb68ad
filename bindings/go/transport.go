package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"unsafe"
)

// send makes one request for the library's forwarder, which decides where it goes, when to give it
// up and whether to repeat it.
func (e *exchange) send(transport http.RoundTripper, handle *C.repotxn_forward, info *C.repotxn_forward_info) error {
	ctx, cancel := context.WithCancel(e.r.Context())
	defer cancel()
	if err := takeError(C.repotxn_forward_on_stop(handle, (*[0]byte)(C.repotxnGoStop), e.lasting.context(func() { cancel() }))); err != nil {
		return err
	}
	request, err := e.outgoing(ctx, info)
	if err != nil {
		return err
	}
	f := &forward{ctx: ctx, c: handle}
	defer f.endReads()
	if info.has_body {
		request.Body, request.ContentLength = io.NopCloser(f), -1
	}
	if transport == nil {
		transport = http.DefaultTransport
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	defer cancel() // With HTTP/2, closing waits for a read of the request's body.
	f.endReads()
	if err := takeError(C.repotxn_forward_start(handle, C.int32_t(response.StatusCode), e.lasting.header(response.Header))); err != nil {
		return err
	}
	_, err = io.Copy(f, response.Body)
	return err
}

func (e *exchange) outgoing(ctx context.Context, info *C.repotxn_forward_info) (*http.Request, error) {
	node, err := url.Parse(goString(info.url))
	if err != nil {
		return nil, err
	}
	// Unlike the URL, RequestURI is as it was before the host stripped a prefix or rewrote it.
	target := goString(info.target)
	if original, err := url.ParseRequestURI(e.r.RequestURI); err == nil && target == e.target() {
		target = original.RequestURI()
	} else if err == nil {
		target = strings.TrimSuffix(original.RequestURI(), e.target()) + target
	}
	request, err := http.NewRequestWithContext(ctx, goString(info.method), node.Scheme+"://"+node.Host+target, nil)
	if err != nil {
		return nil, err
	}
	request.Host, request.Header = e.r.Host, goHeader(info.headers)
	if address, _, err := net.SplitHostPort(e.r.RemoteAddr); err == nil {
		const name = "X-Forwarded-For"
		request.Header.Set(name, strings.Join(append(request.Header[name], address), ", "))
	}
	return request, nil
}

// A forward is the bodies of a request to another node and of its response.
type forward struct {
	ctx context.Context
	c   *C.repotxn_forward

	mutex    sync.Mutex
	hasEnded bool // A transport may read on after RoundTrip, and so after the handle is gone.
}

func (f *forward) endReads() {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.hasEnded = true
}

func (f *forward) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	f.mutex.Lock()
	if f.hasEnded {
		f.mutex.Unlock()
		// An earlier error would break the connection on which a refusal is arriving.
		<-f.ctx.Done()
		return 0, f.ctx.Err()
	}
	defer f.mutex.Unlock()
	var n C.size_t
	err := takeError(C.repotxn_forward_read(f.c, (*C.char)(unsafe.Pointer(&p[0])), C.size_t(len(p)), &n))
	if err == nil && n == 0 {
		err = io.EOF
	}
	return int(n), err
}

func (f *forward) Write(p []byte) (int, error) {
	var a arena
	defer a.free()
	return len(p), takeError(C.repotxn_forward_write(f.c, cBytes(&a, p)))
}

// header appends to the names and values in texts.
func (a *arena) header(header http.Header, texts ...string) C.repotxn_strings {
	for name, values := range header {
		for _, value := range values {
			texts = append(texts, name, value)
		}
	}
	return a.strings(texts)
}

func goHeader(from C.repotxn_strings) http.Header {
	header := http.Header{}
	for texts := goStrings(from); len(texts) > 0; texts = texts[2:] {
		header.Add(texts[0], texts[1])
	}
	return header
}
