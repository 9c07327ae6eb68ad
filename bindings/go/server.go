package repotxn

// #include "bridge.h"
import "C"

import (
	"context"
	"io"
	"net/http"
)

// A Client is what the host knows about the other side.
type Client struct {
	Actor, Origin string   // The user and the address, for the log and for hooks.
	HiddenRefs    []string // More values of transfer.hideRefs, such as "refs/pull".
}

// A Request is a push or fetch, as callbacks see it.
type Request struct {
	IsPush        bool
	Path          string // Such as "team/app".
	Actor, Origin string
}

// ServerOptions configure a Server. Without Authorize, everyone may fetch, and every Client with an
// Actor may push. An error of a callback refuses the request, and Git shows its text. Over HTTP,
// ErrUnauthenticated makes Git ask for a password.
type ServerOptions struct {
	// Authenticate identifies the sender of an HTTP request. The default Origin is its address.
	Authenticate func(r *http.Request) (Client, error)
	// Authorize runs before the repository is looked up.
	Authorize func(ctx context.Context, request Request) error
	// Policy sees the pushed objects and the old refs, and may refuse some updates. It runs again
	// if the transaction is retried.
	Policy func(ctx context.Context, push *Push) error
	// BeforeCommit runs after Policy with exactly the updates that will commit, for writes that
	// must be atomic with them.
	BeforeCommit func(ctx context.Context, push *Push) error

	CreateOnPush    bool
	CreateFormat    ObjectFormat
	MaxPackBytes    int64             // 4 GiB.
	HooksDirectory  string            // An absolute directory of hooks for every repository.
	Transport       http.RoundTripper // Forwards requests to other nodes of a cluster.
	BackupDirectory string            // An absolute directory for the backups that Admin makes.
	AllowStaleReads bool              // A fetch from a cluster node does not catch up.

	AllowAnonymousPushes bool // Without Authorize, a push needs this or an Actor.
}

// A Server serves pushes and fetches. A push is one transaction, and is durable before the client
// is told so. Each running request holds a thread.
type Server struct {
	guard
	c       *C.repotxn_server
	store   *Store
	options ServerOptions
}

// Served is what a push did.
type Served struct {
	Refs    []PushedRef
	Outcome Outcome
}

// NewServer returns a server, to be shared among all requests.
func (s *Store) NewServer(options *ServerOptions) (*Server, error) {
	o := orZero(options)
	var handle *C.repotxn_server
	err := s.call(context.Background(), func(a *arena) *C.repotxn_error {
		how := C.repotxn_server_options{
			size:             C.sizeof_repotxn_server_options,
			create_on_push:   C.bool(o.CreateOnPush),
			create_format:    C.int32_t(o.CreateFormat),
			pack_bytes_max:   C.int64_t(o.MaxPackBytes),
			hooks_directory:  a.text(o.HooksDirectory),
			backup_directory: a.text(o.BackupDirectory),

			allows_stale_reads:      C.bool(o.AllowStaleReads),
			allows_anonymous_pushes: C.bool(o.AllowAnonymousPushes),
		}
		if o.Authorize != nil {
			how.authorize = C.repotxn_authorize_fn(C.repotxnGoAuthorize)
		}
		if o.Policy != nil {
			how.policy = C.repotxn_push_fn(C.repotxnGoPolicy)
		}
		if o.BeforeCommit != nil {
			how.before_commit = C.repotxn_push_fn(C.repotxnGoBeforeCommit)
		}
		return C.repotxn_server_new(s.c, &how, &handle)
	})
	if err != nil {
		return nil, err
	}
	server := &Server{guard{free: func() { C.repotxn_server_free(handle) }}, handle, s, o}
	s.servers.Store(server, nil)
	return server, nil
}

// Close refuses new requests, and frees the server after the running ones. Store.Close calls it.
func (s *Server) Close() {
	if s.enter() {
		s.store.servers.Delete(s)
		s.leave(true)
	}
}

// ServeSSH serves an SSH session, given its command and its variable GIT_PROTOCOL. A refused ref is
// not an error, and a push can commit although its report cannot be sent, so check both results.
// The context ends the session and its hooks, but not a blocked read or write; close conn for that.
func (s *Server) ServeSSH(ctx context.Context, conn io.ReadWriter, client Client, command, gitProtocol string) (Served, error) {
	return s.serve(ctx, conn, client, target{transport: C.REPOTXN_SSH, command: command, gitProtocol: gitProtocol})
}

// ServeConn is ServeSSH for a git:// connection.
func (s *Server) ServeConn(ctx context.Context, conn io.ReadWriter, client Client) (Served, error) {
	return s.serve(ctx, conn, client, target{transport: C.REPOTXN_GIT_DAEMON})
}

// A target is the part of a request that comes from the transport.
type target struct {
	transport                  C.int32_t
	command, path, gitProtocol string
	isAdmin                    bool
}

// A session is one request. Its stream fails once the context has ended.
type session struct {
	*ServerOptions
	ctx  context.Context
	conn io.ReadWriter
}

func (s *session) Read(p []byte) (int, error) {
	if err := contextError(s.ctx); err != nil {
		return 0, err
	}
	return s.conn.Read(p)
}

func (s *session) Write(p []byte) (int, error) {
	if err := contextError(s.ctx); err != nil {
		return 0, err
	}
	return s.conn.Write(p)
}

func (s *Server) serve(ctx context.Context, conn io.ReadWriter, client Client, t target) (Served, error) {
	stream := &session{&s.options, ctx, conn}
	b := &bridge{session: stream, reader: stream, writer: stream}
	var served *C.repotxn_served
	defer func() { free(served) }()
	err := s.call(ctx, func(a *arena) *C.repotxn_error {
		request := C.repotxn_request{
			size:         C.sizeof_repotxn_request,
			transport:    t.transport,
			command:      a.text(t.command),
			path:         a.text(t.path),
			git_protocol: a.text(t.gitProtocol),
			actor:        a.text(client.Actor),
			origin:       a.text(client.Origin),
			hidden_refs:  a.strings(client.HiddenRefs),
			timeout_ms:   cTimeout(ctx),
			read:         C.repotxn_read_fn(C.repotxnGoRead),
			write:        C.repotxn_write_fn(C.repotxnGoWrite),
			context:      a.context(b),
			cancel:       a.cancel(ctx),
		}
		if e, isHTTP := conn.(*exchange); isHTTP {
			request.http = e.c(a)
		}
		if t.isAdmin {
			return b.call(func() *C.repotxn_error { return C.repotxn_serve_admin(s.c, &request) })
		}
		return b.call(func() *C.repotxn_error { return C.repotxn_serve(s.c, &request, &served) })
	})
	result := orZero(served)
	outcome := goOutcome(orZero(result.outcome))
	return Served{goPushedRefs(result.refs), outcome}, b.explain(outcome.annotate(err))
}

func goRequest(c *C.repotxn_client) Request {
	return Request{bool(c.is_push), goString(c.path), goString(c.actor), goString(c.origin)}
}
