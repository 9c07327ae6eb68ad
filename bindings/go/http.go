package repotxn

// #include "bridge.h"
import "C"

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"runtime/debug"
	"strings"
)

const (
	uploadPack, receivePack = "git-upload-pack", "git-receive-pack"
	// Each node that forwards a push adds a value, so that two nodes cannot pass it on for ever.
	hopHeader, hopsMax = "Repotxn-Forwarded", 3
	// How much of a refused body is read, so that Git gets to see the reason.
	discardBytesMax = 1 << 30
)

// ServeHTTP serves Git's smart protocol at /PATH.git and /PATH. Use http.StripPrefix to mount it
// elsewhere. In a cluster, it forwards a push with its headers to the same URI on the owner, and
// calls Store.CatchUp before a fetch.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t, ok := parseTarget(w, r)
	if !ok {
		return
	}
	var client Client
	var err error
	if s.options.Authenticate != nil {
		err = recovered(r, func() (err error) {
			client, err = s.options.Authenticate(r)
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
	if t.command == receivePack {
		err = s.store.OnOwner(r.Context(), func(owner string) error {
			if owner != "" {
				return s.forward(w, r, owner)
			}
			return s.respond(w, r, client, t)
		})
	} else if err = s.store.CatchUp(r.Context()); err == nil {
		err = s.respond(w, r, client, t)
	}
	if err != nil {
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
	e := exchange{w: w, raw: r.Body, body: r.Body, contentType: "application/x-" + t.command + "-result"}
	if t.transport == C.REPOTXN_HTTP_GET {
		e.contentType = "application/x-" + t.command + "-advertisement"
	}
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
	if err != nil && !e.hasBegun {
		return err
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

// An exchange is the bodies of a request and its response.
type exchange struct {
	w           http.ResponseWriter
	raw, body   io.Reader
	contentType string
	hasBegun    bool
}

func (e *exchange) Read(p []byte) (int, error) {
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
	if e.raw != nil {
		_, _ = io.CopyN(io.Discard, e.raw, discardBytesMax)
	}
	e.w.Header().Set("Content-Type", e.contentType)
	e.w.Header().Set("Cache-Control", "no-cache")
}

func (e *exchange) Write(p []byte) (int, error) {
	e.begin()
	n, err := e.w.Write(p)
	if flusher, ok := e.w.(http.Flusher); ok {
		flusher.Flush()
	}
	return n, err
}

// forward returns an error only if the client has been sent nothing.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, owner string) error {
	base, err := url.Parse(owner)
	if err != nil || len(r.Header.Values(hopHeader)) >= hopsMax {
		return fmt.Errorf("%w: cannot find the owner of the cluster", ErrUnavailable)
	}
	proxy := httputil.ReverseProxy{
		Transport:     s.options.Transport,
		FlushInterval: -1,
		ErrorHandler:  func(_ http.ResponseWriter, _ *http.Request, failure error) { err = failure },
		Director: func(out *http.Request) {
			// Unlike the URL, this still has a prefix that was stripped.
			if original, err := url.ParseRequestURI(r.RequestURI); err == nil {
				out.URL = original
			}
			out.URL.Scheme, out.URL.Host = base.Scheme, base.Host
			out.Header.Add(hopHeader, "1")
		},
	}
	// The proxy closes the body, which the next attempt needs.
	attempt := r.Clone(r.Context())
	attempt.Body = io.NopCloser(r.Body)
	proxy.ServeHTTP(w, attempt)
	var failed *net.OpError
	if errors.As(err, &failed) && failed.Op == "dial" {
		return ErrUnreachable
	}
	if err != nil {
		return fmt.Errorf("%w: the owner did not answer, and may have taken the push", ErrUnavailable)
	}
	return nil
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
	http.Error(w, err.Error(), HTTPStatus(code))
}
