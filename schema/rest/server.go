package rest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	goruntime "runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/registry"
)

// Options say what a Server works with.
type Options struct {
	Cluster Cluster
	// Formats are the languages of schemas, by their names.
	Formats map[string]registry.Format
	Gate    *webaccess.Gate
	// AnonymousReads lets clients read schemas without a login, though Kafka's listeners demand one.
	AnonymousReads bool
	// AnonymousChanges lets such clients read and change schemas.
	AnonymousChanges bool
	// DefaultLevel holds where clients have set none.
	DefaultLevel registry.Level
	// Version is what clients are told of this build.
	Version   string
	ClusterID func() string
	// MaxRecordBytes returns max.message.bytes of the registry's topic. It may be nil.
	MaxRecordBytes func() int
	// MemoryLimit is the memory of the process, or 0 if it is not known.
	MemoryLimit int64
	Log         zerolog.Logger
	// Incidents counts the rejected requests. It may be nil.
	Incidents *incident.Tally
}

// Server takes the requests of clients. It is an http.Handler.
type Server struct {
	calls  *calls
	gate   *webaccess.Gate
	origin *http.CrossOriginProtection
	// anonymousReads and anonymousChanges are as in Options.
	anonymousReads, anonymousChanges bool
	// written is for those who look at records.
	written   written
	owners    owners
	tallies   tallies
	incidents *incident.Tally
}

// New returns a Server.
func New(o Options) *Server {
	return &Server{
		gate: o.Gate, anonymousReads: o.AnonymousReads, anonymousChanges: o.AnonymousChanges,
		origin: http.NewCrossOriginProtection(), incidents: o.Incidents,
		calls: newCalls(o.Cluster, &api{
			gate: o.Gate, parser: newParser(o.Formats), release: o.Version, level: o.DefaultLevel, clusterID: o.ClusterID, working: make(chan struct{}, goruntime.GOMAXPROCS(0)),
			maxRecordBytes: o.MaxRecordBytes, memoryLimit: o.MemoryLimit,
		}, o.Log),
	}
}

// Answer handles a request that another broker has forwarded; the caller has verified that the
// sender is a broker.
func (s *Server) Answer(ctx context.Context, message []byte) []byte {
	return s.calls.router.Answer(ctx, message)
}

// mostRequestBytes has room for the largest schema that a topic takes by default, with each
// of its characters escaped.
const mostRequestBytes = 4 << 20

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	c, route, out := parse(w, r)
	if out == nil {
		out = new(s.serve(w, r, c, route))
	}
	s.tallies.add(route, out.Status, time.Since(began))
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	if out.Status != http.StatusNoContent {
		h.Set("Content-Type", contentType(r.Header.Values("Accept")))
	}
	w.WriteHeader(out.Status)
	switch {
	case r.Method == http.MethodHead:
	case out.Remainder == nil:
		_, _ = w.Write(out.Body) // a client that is gone needs no answer
	default:
		if err := s.calls.writeParts(r.Context(), w, c, *out); err != nil {
			s.calls.log.Debug().Err(err).Msg("a list of schemas was not sent completely")
			panic(http.ErrAbortHandler) // The status is sent, so only a broken connection can tell the client.
		}
	}
}

// contentTypes are those that clients ask for. All are the same JSON.
var contentTypes = []string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"}

func contentType(accept []string) string {
	for _, kind := range contentTypes {
		if strings.Contains(strings.Join(accept, ","), kind) {
			return kind
		}
	}
	return contentTypes[0]
}

func rejection(status int, message string) reply {
	return failed(&registry.Error{Code: registry.Code(status), Message: message})
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, c *call, route *route) reply {
	if err := s.origin.Check(r); err != nil {
		return rejection(http.StatusForbidden, "Pages of other sites may not change schemas")
	}
	who, err := s.authenticate(r, route)
	if err != nil {
		return rejection(webaccess.Refuse(w.Header(), err), err.Error())
	}
	out := s.serveClient(w, r, who, c, route)
	s.observe(who, route, c, out)
	if out.Status == http.StatusForbidden && who.Principal.Name == "ANONYMOUS" {
		return rejection(webaccess.Refuse(w.Header(), webaccess.ErrLogin), webaccess.ErrLogin.Error())
	}
	return out
}

func (s *Server) serveClient(w http.ResponseWriter, r *http.Request, who webaccess.Client, c *call, route *route) reply {
	if err := s.authorize(who, route, c); err != nil {
		return failed(err)
	}
	var rejectedReply *reply
	if c.Body, rejectedReply = body(w, r); rejectedReply != nil {
		return *rejectedReply
	}
	c.InParts = true
	return s.calls.do(r.Context(), c)
}

// parse takes the address apart.
func parse(w http.ResponseWriter, r *http.Request) (*call, *route, *reply) {
	reject := func(status int, message string) (*call, *route, *reply) {
		out := rejection(status, message)
		return nil, nil, &out
	}
	path, err := splitPath(r.URL.EscapedPath())
	if err != nil {
		return reject(http.StatusBadRequest, "The path cannot be read")
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return reject(http.StatusBadRequest, "The query cannot be read")
	}
	c := &call{Method: r.Method, Path: path, Query: query, clientTraits: traitsOf(r.Header)}
	if c.Method == http.MethodHead {
		c.Method = http.MethodGet
	}
	_, rest, err := splitContext(path)
	if err != nil {
		return reject(http.StatusBadRequest, err.Error())
	}
	route, _, allowed := find(c.Method, rest)
	switch {
	case route != nil:
		return c, route, nil
	case len(allowed) > 0:
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		return reject(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
	}
	return reject(http.StatusNotFound, "HTTP 404 Not Found")
}

// splitPath takes a path apart. Only then its parts are unescaped: subjects may have slashes.
func splitPath(escaped string) ([]string, error) {
	// Clients put the path after an address that may end with a slash.
	escaped = strings.TrimSuffix(strings.TrimLeft(escaped, "/"), "/")
	if escaped == "" {
		return nil, nil
	}
	parts := strings.Split(escaped, "/")
	for i := range parts {
		part, err := url.PathUnescape(parts[i])
		if err != nil || !utf8.ValidString(part) {
			return nil, errors.New("registry: no text")
		}
		parts[i] = part
	}
	return parts, nil
}

// body reads a request's body: JSON, whatever its type is said to be.
func body(w http.ResponseWriter, r *http.Request) ([]byte, *reply) {
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostRequestBytes))
	var out reply
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		out = rejection(http.StatusRequestEntityTooLarge, "The request is larger than 4 MiB")
	case err != nil:
		out = rejection(http.StatusBadRequest, "The request did not arrive whole")
	case !utf8.Valid(b):
		out = rejection(http.StatusBadRequest, "The request is not in UTF-8")
	default:
		return text.TrimMark(b), nil
	}
	return nil, &out
}

// Close cancels the work that outlives requests.
func (s *Server) Close() { s.calls.stop() }
