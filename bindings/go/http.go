package repotxn

// #include "bridge.h"
import "C"

import (
	"compress/gzip"
	"errors"
	"io"
	"log"
	"net/http"
	"path"
	"runtime/debug"
	"strings"
	"sync/atomic"
)

const (
	uploadPack, receivePack = "git-upload-pack", "git-receive-pack"
	// How much of a refused body is read, so that Git gets to see the reason.
	discardBytesMax = 1 << 30
)

// ServeHTTP serves Git's smart protocol at /PATH.git and /PATH. Use http.StripPrefix to mount it
// elsewhere. In a cluster, it forwards a push with its headers to the same URI on the owner.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if t, ok := parseTarget(w, r); ok {
		s.handle(w, r, s.options.Authenticate, t)
	}
}

// Admin returns a handler for the JSON API of repotxnd below /api/, which the repotxn command uses.
// Whoever authenticate accepts may read, change and delete everything; nil accepts nobody. In a
// cluster, mount it under the same path at the URL of every node, because writes go to the owner.
func (s *Server) Admin(authenticate func(r *http.Request) (Client, error)) http.Handler {
	if authenticate == nil {
		authenticate = func(*http.Request) (Client, error) { return Client{}, ErrPermissionDenied }
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.handle(w, r, authenticate, target{isAdmin: true}) })
}

func (s *Server) handle(w http.ResponseWriter, r *http.Request, authenticate func(*http.Request) (Client, error), t target) {
	var client Client
	var err error
	if authenticate != nil {
		err = recovered(r, func() (err error) {
			client, err = authenticate(r)
			return err
		})
		if err != nil {
			replyError(w, err, ErrUnauthenticated)
			return
		}
	}
	if client.Origin == "" {
		client.Origin = r.RemoteAddr
	}
	if err := s.respond(w, r, client, t); err != nil {
		// Only the host's callbacks return errors without a code.
		replyError(w, err, ErrPermissionDenied)
	}
}

// parseTarget answers a request that is not of the smart protocol.
func parseTarget(w http.ResponseWriter, r *http.Request) (t target, ok bool) {
	t = target{transport: C.REPOTXN_HTTP_POST, gitProtocol: r.Header.Get("Git-Protocol")}
	t.command = path.Base(r.URL.Path)
	method, suffix := http.MethodPost, "/"+t.command
	if strings.HasSuffix(r.URL.Path, "/info/refs") {
		t.transport, t.command = C.REPOTXN_HTTP_GET, r.URL.Query().Get("service")
		method, suffix = http.MethodGet, "/info/refs"
	}
	t.path = strings.TrimSuffix(r.URL.Path, suffix)
	requestType := "application/x-" + t.command + "-request"
	switch {
	case t.command != uploadPack && t.command != receivePack:
		http.Error(w, "not found: expected a request of Git's smart protocol", http.StatusNotFound)
	case r.Method != method:
		w.Header().Set("Allow", method)
		http.Error(w, "invalid method: expected "+method, http.StatusMethodNotAllowed)
	case method == http.MethodPost && r.Header.Get("Content-Type") != requestType:
		// This also keeps a form on another site from pushing with a browser's credentials.
		http.Error(w, "invalid Content-Type: expected "+requestType, http.StatusUnsupportedMediaType)
	default:
		ok = true
	}
	return t, ok
}

// respond returns an error only if nothing was sent.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, client Client, t target) (err error) {
	contentType := "application/x-" + t.command + "-result"
	if t.transport == C.REPOTXN_HTTP_GET {
		contentType = "application/x-" + t.command + "-advertisement"
	}
	e := exchange{w: w, r: r, body: r.Body, status: http.StatusOK,
		header: http.Header{"Content-Type": {contentType}, "Cache-Control": {"no-cache"}}}
	defer e.lasting.free()
	switch strings.ToLower(r.Header.Get("Content-Encoding")) {
	case "", "identity":
	case "gzip", "x-gzip":
		if e.body, err = gzip.NewReader(r.Body); err != nil {
			return badBody(err)
		}
	default:
		return badBody(errors.New("expected no Content-Encoding, or gzip"))
	}
	err = recovered(r, func() error {
		_, err := s.serve(r.Context(), &e, client, t)
		return err
	})
	if err == nil && e.isCutOff.Load() {
		err = &Error{Code: ErrUnavailable, Message: "the response broke off; the outcome is not known"}
	} else if err == nil && !e.hasBegun {
		// The session has refused to write the response.
		err = contextError(r.Context())
	}
	if err != nil && !e.hasBegun {
		return err
	}
	if e.isCutOff.Load() && r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
	e.begin()
	return nil
}

// recovered turns a panic of f into an error. Otherwise net/http would cut the connection, which Git
// reports as a wrong password or as "Everything up-to-date".
func recovered(r *http.Request, f func() error) (err error) {
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		value, to := recover(), log.Default()
		if value == http.ErrAbortHandler {
			panic(value)
		}
		if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && server.ErrorLog != nil {
			to = server.ErrorLog
		}
		to.Printf("repotxn: panic serving %q: %v\n%s", r.URL.Path, value, debug.Stack())
		err = ErrInternal
	}()
	err = f()
	hasReturned = true
	return err
}

func badBody(err error) error {
	return &Error{Code: ErrInvalidArgument, Message: "cannot read the request: " + err.Error()}
}

// An exchange is a request and its response.
type exchange struct {
	w       http.ResponseWriter
	r       *http.Request
	body    io.Reader // Decompressed.
	lasting arena

	// The head of the response, which is sent with its first bytes.
	status   int
	header   http.Header
	hasBegun bool
	isCutOff atomic.Bool
}

// target restores the slash that a stripped prefix may have ended with.
func (e *exchange) target() string { return "/" + strings.TrimPrefix(e.r.URL.RequestURI(), "/") }

func (e *exchange) c(a *arena) *C.repotxn_http {
	c := (*C.repotxn_http)(a.alloc(C.sizeof_repotxn_http))
	*c = C.repotxn_http{
		size:     C.sizeof_repotxn_http,
		method:   a.text(e.r.Method),
		target:   a.text(e.target()),
		headers:  a.header(e.r.Header, "Host", e.r.Host),
		has_body: e.r.ContentLength != 0,
		start:    (*[0]byte)(C.repotxnGoStart),
		cut_off:  (*[0]byte)(C.repotxnGoCutOff),
		send:     C.repotxn_send_fn(C.repotxnGoSend),
	}
	return c
}

func (e *exchange) Read(p []byte) (int, error) {
	if e.body == nil {
		return 0, io.EOF
	}
	n, err := e.body.Read(p)
	if err != nil && err != io.EOF {
		err = badBody(err)
	}
	return n, err
}

func (e *exchange) begin() {
	if e.hasBegun {
		return
	}
	e.hasBegun = true
	// The library has read all that it wants. Git reads no reply before it has sent the rest, and
	// net/http would close the connection instead of reading that. An error recurs in the write.
	if e.r.Body != nil {
		_, _ = io.CopyN(io.Discard, e.r.Body, discardBytesMax)
	}
	for name, values := range e.header {
		e.w.Header()[name] = values
	}
	e.w.WriteHeader(e.status)
}

func (e *exchange) Write(p []byte) (int, error) {
	e.begin()
	n, err := e.w.Write(p)
	if flusher, ok := e.w.(http.Flusher); ok {
		flusher.Flush()
	}
	return n, err
}

// HTTPStatus returns the HTTP status that fits an error of this package, and 500 for any other.
func HTTPStatus(err error) int {
	switch codeOf(err, ErrInternal) {
	case ErrInvalidArgument:
		return http.StatusBadRequest
	case ErrUnauthenticated:
		return http.StatusUnauthorized
	case ErrPermissionDenied:
		return http.StatusForbidden
	case ErrNotFound:
		return http.StatusNotFound
	case ErrAlreadyExists, ErrAborted, ErrFailedPrecondition:
		return http.StatusConflict
	case ErrResourceExhausted:
		return http.StatusRequestEntityTooLarge
	case ErrUnavailable, ErrCanceled, ErrDeadlineExceeded:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func replyError(w http.ResponseWriter, err error, fallback Code) {
	code := codeOf(err, fallback)
	if code == ErrUnauthenticated {
		w.Header().Set("WWW-Authenticate", `Basic realm="Git"`)
	}
	http.Error(w, ClientMessage(err), HTTPStatus(code))
}
