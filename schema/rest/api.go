package rest

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/registry"
)

// api answers requests on the broker that leads the topic.
type api struct {
	parser    *parser
	release   string
	level     registry.Level
	clusterID func() string
	// working has a token for each request that parses schemas.
	working chan struct{}
	gate    *webaccess.Gate
	// maxRecordBytes and memoryLimit are as in Options.
	maxRecordBytes func() int
	memoryLimit    int64
}

// request is a request at the leader.
type request struct {
	*call
	// run has a change made, or read from the state.
	run func(context.Context, change) (any, error)
	// names are the parts of the path that the route leaves open.
	names map[string]string
	// context is the one that the path begins with.
	context string
	// format is the form in which the client gets schemas, "" for their text.
	format string
	// permissions are the client's; nil if no subject is closed to the client.
	permissions *permissions
}

// right is what a client needs to be allowed to do with the topic.
type right int

const (
	nothing right = iota
	read
	write
	// describe is asked for settings; who may read may do so, too.
	describe
	configure
)

// route is one path. Its parts in braces are open.
type route struct {
	method, path string
	needs        right
	on           scope
	do           func(*api, context.Context, *request) (any, error)
}

var routes = append([]route{
	{"GET", "", nothing, wholeRegistry, func(*api, context.Context, *request) (any, error) { return struct{}{}, nil }},
	{"GET", "subjects", read, someSubjects, (*api).listSubjects},
	{"POST", "subjects/{subject}", read, oneSubject, (*api).findSchema},
	{"DELETE", "subjects/{subject}", write, oneSubject, (*api).deleteSubject},
	{"GET", "subjects/{subject}/metadata", read, oneSubject, (*api).findMetadata},
	{"GET", "subjects/{subject}/versions", read, oneSubject, (*api).listVersions},
	{"POST", "subjects/{subject}/versions", write, oneSubject, (*api).register},
	{"GET", "subjects/{subject}/versions/{version}", read, oneSubject, (*api).getVersion},
	{"DELETE", "subjects/{subject}/versions/{version}", write, oneSubject, (*api).deleteVersion},
	{"GET", "subjects/{subject}/versions/{version}/schema", read, oneSubject, (*api).getVersionText},
	{"GET", "subjects/{subject}/versions/{version}/referencedby", read, oneSubject, (*api).getReferrers},
	{"POST", "subjects/{subject}/versions/{version}/tags", write, oneSubject, (*api).tag},
	{"POST", "compatibility/subjects/{subject}/versions", read, oneSubject, (*api).compare},
	{"POST", "compatibility/subjects/{subject}/versions/{version}", read, oneSubject, (*api).compare},
	{"GET", "schemas", read, someSubjects, (*api).listSchemas},
	{"GET", "schemas/types", read, someSubjects, (*api).listTypes},
	{"GET", "schemas/ids/{id}", read, someSubjects, (*api).getByID},
	{"GET", "schemas/ids/{id}/schema", read, someSubjects, (*api).getTextByID},
	{"GET", "schemas/ids/{id}/subjects", read, someSubjects, (*api).getSubjectsByID},
	{"GET", "schemas/ids/{id}/versions", read, someSubjects, (*api).getVersionsByID},
	{"GET", "schemas/guids/{guid}", read, someSubjects, (*api).getByGUID},
	{"GET", "schemas/guids/{guid}/ids", read, someSubjects, (*api).getIDsByGUID},
	{"GET", "contexts", read, someSubjects, (*api).listContexts},
	{"DELETE", "contexts/{context}", write, wholeRegistry, (*api).deleteContext},
	{"GET", "config", describe, someSubjects, (*api).getConfig},
	{"PUT", "config", configure, wholeRegistry, (*api).putConfig},
	{"DELETE", "config", configure, wholeRegistry, (*api).deleteConfig},
	{"GET", "config/{subject}", describe, oneSubject, (*api).getConfig},
	{"PUT", "config/{subject}", configure, oneSubject, (*api).putConfig},
	{"DELETE", "config/{subject}", configure, oneSubject, (*api).deleteConfig},
	{"GET", "mode", describe, someSubjects, (*api).getMode},
	{"PUT", "mode", configure, wholeRegistry, (*api).putMode},
	{"DELETE", "mode", configure, wholeRegistry, (*api).deleteMode},
	{"GET", "mode/{subject}", describe, oneSubject, (*api).getMode},
	{"PUT", "mode/{subject}", configure, wholeRegistry, (*api).putMode},
	{"DELETE", "mode/{subject}", configure, wholeRegistry, (*api).deleteMode},
	{"GET", "v1/metadata/id", nothing, wholeRegistry, (*api).getClusterID},
	{"GET", "v1/metadata/version", nothing, wholeRegistry, (*api).getServerVersion},
}, keyRoutes...)

// find returns the route of a path, and what stands in its open parts. allowed are the
// methods that the path has if this one is not among them.
func find(method string, path []string) (r *route, names map[string]string, allowed []string) {
	for i := range routes {
		r := &routes[i]
		if names, ok := r.match(path); ok {
			if r.method == method {
				return r, names, nil
			}
			allowed = append(allowed, r.method)
		}
	}
	return nil, nil, allowed
}

func (r *route) match(path []string) (map[string]string, bool) {
	parts := strings.Split(r.path, "/")
	if r.path == "" {
		parts = nil
	}
	if len(parts) != len(path) {
		return nil, false
	}
	var names map[string]string
	for i, part := range parts {
		open, ok := strings.CutPrefix(part, "{")
		switch {
		case ok:
			if names == nil {
				names = map[string]string{}
			}
			names[strings.TrimSuffix(open, "}")] = path[i]
		case part != path[i]:
			return nil, false
		}
	}
	return names, true
}

// splitContext takes a context off the beginning of a path: contexts/{context}/...
func splitContext(path []string) (context string, rest []string, err error) {
	if len(path) < 3 || path[0] != "contexts" {
		return registry.DefaultContext, path, nil
	}
	if context = registry.ContextName(path[1]); context == "" {
		return "", nil, &registry.Error{Code: 400, Message: "A context has a name without colons"}
	}
	return context, path[2:], nil
}

// dispatch calls the function that serves the call's path.
func (a *api) dispatch(ctx context.Context, c *call, run func(context.Context, change) (any, error)) (any, error) {
	if c.Validation != nil {
		return serveValidation(ctx, &request{call: c, run: run})
	}
	context, path, err := splitContext(c.Path)
	if err != nil {
		return nil, err
	}
	route, names, _ := find(c.Method, path)
	if route == nil {
		return nil, &registry.Error{Code: 404, Message: "HTTP 404 Not Found"}
	}
	r := &request{call: c, names: names, context: context, format: c.Query.Get("format")}
	if c.Client != nil {
		r.permissions = &permissions{gate: a.gate, who: *c.Client, route: route, call: c}
	}
	r.run = a.withLevel(r.guardingAliases(run))
	return route.do(a, ctx, r)
}

// withLevel has changes see this broker's default level, which is in no record.
func (a *api) withLevel(run func(context.Context, change) (any, error)) func(context.Context, change) (any, error) {
	return func(ctx context.Context, f change) (any, error) {
		return run(ctx, func(s *registry.State) (any, []registry.Record, error) {
			s.DefaultLevel = a.level
			return f(s)
		})
	}
}

// subject is the one that the path names, or "" with its context.
func (r *request) subject() string { return registry.JoinSubject(r.context, r.names["subject"]) }

// lookUp reads from the state.
func lookUp[T any](ctx context.Context, r *request, f func(*registry.State) (T, error)) (T, error) {
	v, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) {
		v, err := f(s)
		return v, nil, err
	})
	if err != nil {
		var none T
		return none, err
	}
	return v.(T), nil
}

// aliased is the subject that the path means.
func (r *request) aliased(s *registry.State) string { return s.Resolve(r.subject()) }

func (c *call) flag(name string) bool {
	on, _ := strconv.ParseBool(c.Query.Get(name))
	return on
}

// page cuts out what offset and limit ask for; most is the limit where none is asked for.
func page[T any](r *request, all []T, most int) []T {
	number := func(name string) int {
		n, _ := strconv.Atoi(r.Query.Get(name))
		return n
	}
	all = all[min(max(0, number("offset")), len(all)):]
	if n := number("limit"); n > 0 && (most == 0 || n < most) {
		most = n
	}
	if most > 0 && len(all) > most {
		all = all[:most]
	}
	return slices.Clone(all)
}

func (r *request) number() (int32, error) {
	text := strings.TrimSpace(r.names["version"])
	if strings.EqualFold(text, "latest") || text == "-1" {
		return registry.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, &registry.Error{Code: registry.InvalidVersion, Message: "The specified version " + strconv.Quote(shorten(text)) +
			" is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\""}
	}
	return int32(n), nil
}

// shorten keeps what clients sent from filling a message.
func shorten(sent string) string { return text.ClipTo(sent, 100) }

// decode reads the body.
func (r *request) decode(into any) error {
	if err := json.Unmarshal(r.Body, into); err != nil {
		return &registry.Error{Code: 400, Message: "The request is not what it should be: " + err.Error()}
	}
	return nil
}

// worker waits until there is a processor for something that takes long.
func (a *api) worker(ctx context.Context) (done func(), err error) {
	select {
	case a.working <- struct{}{}:
		return func() { <-a.working }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

var _ runtime.Shard = (*Shard)(nil)

// isRejection reports whether an error is the registry's final response, which a retry would not change.
func isRejection(err error) bool {
	var own *registry.Error
	return errors.As(err, &own)
}
