package adminhttp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
)

// Follower is what the routes under /follow need of a follow.Service.
type Follower interface {
	Add(ctx context.Context, req follow.AddRequest) (*follow.Survey, error)
	Status(ctx context.Context) (*follow.Status, error)
	Change(ctx context.Context, name string, change follow.Change) error
	Switch(ctx context.Context, name string, req follow.SwitchRequest) (*follow.SwitchResult, error)
	Strays(ctx context.Context, name string, req follow.StraysRequest) (*follow.Strays, error)
	Remove(ctx context.Context, name string, force bool) error
}

// Follow serves the commands of gregor follow, and shows the link to the console with the same ACLs.
type Follow struct {
	Service Follower
	Gate    *webaccess.Gate
	// MayWatch reports whether a user may describe the cluster.
	MayWatch func(who auth.Requester) bool
	// Seen returns which topics a user may describe, nil if all.
	Seen func(who auth.Requester) func(topic string) bool
	Log  zerolog.Logger
}

// followRoute returns the body of its answer, nil if it has none.
type followRoute func(r *http.Request, who auth.Requester) (any, error)

// Handler serves /follow and the paths below it. The response to a cutover request is sent only when the
// cutover has ended, so the server must have no write timeout.
func (f Follow) Handler() http.Handler {
	mux := http.NewServeMux()
	for _, route := range []struct {
		pattern string
		right   metadata.ACLOperation
		serve   followRoute
	}{
		{"GET /follow", metadata.ACLDescribe, f.status},
		{"POST /follow", metadata.ACLAlter, f.add},
		{"PATCH /follow/{name}", metadata.ACLAlter, f.change},
		{"DELETE /follow/{name}", metadata.ACLAlter, f.remove},
		{"POST /follow/{name}/switch", metadata.ACLAlter, f.switchOver},
		{"GET /follow/{name}/strays", metadata.ACLDescribe, f.strays},
		{"POST /follow/{name}/strays", metadata.ACLDescribe, f.strays},
	} {
		mux.Handle(route.pattern, guardedCommand(f.Gate, f.Log, followRequest, route.right, route.serve))
	}
	return sameOriginOnly(mux)
}

// sameOriginOnly keeps a page of another site from changing anything through somebody's browser.
func sameOriginOnly(routes http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		Refuse(w, http.StatusForbidden, errors.New("a page of another site may not ask this"))
	}))
	return protection.Handler(routes)
}

// guardedCommand serves those who have a right on the cluster. name is what the audit log calls the requests.
func guardedCommand(gate *webaccess.Gate, log zerolog.Logger, name string, right metadata.ACLOperation, serve followRoute) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		changes := r.Method != http.MethodGet && r.Method != http.MethodHead
		guard := ClusterGuard{Gate: gate, Action: auth.ReadLink, Request: name, Operation: right}
		if changes {
			guard.Action = auth.ChangeLink
		}
		who, ok := guard.Admit(w, r)
		if !ok {
			return
		}
		if changes {
			log.Info().Stringer("principal", who.Principal).Stringer("from", who.Address).Str("request", r.Pattern).
				Msg("received a gregor " + strings.ToLower(name) + " command")
		}
		r.Body = http.MaxBytesReader(w, &timelyBody{r.Body, http.NewResponseController(w), time.Now().Add(followBodyTime)}, maxFollowRequest)
		switch body, err := serve(r, who); {
		case err != nil:
			refuseFollow(w, err)
		case body == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			Reply(w, http.StatusOK, body)
		}
	}
}

const (
	// followRequest is what the audit log calls these requests.
	followRequest = "Follow"
	// maxFollowRequest has room for the largest link.
	maxFollowRequest = 1 << 20
	followBodyTime   = 30 * time.Second
)

// timelyBody has a deadline only while it is read: one that stayed would cancel the request.
type timelyBody struct {
	io.ReadCloser
	conn     *http.ResponseController
	deadline time.Time
}

func (b *timelyBody) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(b.deadline) // fails only where there is no connection
	n, err := b.ReadCloser.Read(p)
	if err == nil || errors.Is(err, io.EOF) {
		_ = b.conn.SetReadDeadline(time.Time{})
	}
	return n, err
}

// readFollow decodes a body. An empty one sets nothing. The errors quote no value, which may be a secret.
func readFollow(r *http.Request, into any) error {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		if _, err = d.Token(); err == nil {
			err = errors.New("it has more than one value")
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("it is no JSON at byte %d", syntax.Offset)
	} else if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("the value at byte %d is of the wrong type", kind.Offset)
	} else if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = fmt.Errorf("it is larger than %d MiB", maxFollowRequest>>20)
	}
	return fmt.Errorf("the request body is invalid: %.200s: %w", err.Error(), kerr.InvalidRequest)
}

// refuseFollow answers with the status of an error of the service. Kafka's words for the asker's
// errors add nothing to ours, and are left out.
func refuseFollow(w http.ResponseWriter, err error) {
	for kind, status := range map[*kerr.Error]int{
		kerr.InvalidRequest: http.StatusBadRequest, kerr.ResourceNotFound: http.StatusNotFound,
		kerr.PolicyViolation: http.StatusConflict, kerr.InvalidUpdateVersion: http.StatusConflict,
	} {
		if errors.Is(err, kind) {
			Refuse(w, status, errors.New(strings.TrimPrefix(strings.TrimSuffix(err.Error(), ": "+kind.Error()), kind.Error()+": ")))
			return
		}
	}
	Refuse(w, http.StatusServiceUnavailable, err)
}

func (f Follow) status(r *http.Request, who auth.Requester) (any, error) {
	status, err := f.Service.Status(r.Context())
	links := []follow.Status{}
	if err == nil && status != nil {
		links = append(links, statusSeen(*status, f.Seen(who)))
	}
	return map[string]any{"links": links}, err
}

// statusSeen leaves out the topics that somebody may not describe. sees is nil where all may be seen.
func statusSeen(s follow.Status, sees func(topic string) bool) follow.Status {
	if sees == nil {
		return s
	}
	topics, troubles := len(s.Topics), len(s.Troubles)
	s.Topics = slices.DeleteFunc(slices.Clone(s.Topics), func(t follow.TopicStatus) bool { return !sees(t.Name) })
	s.Troubles = troublesSeen(s.Troubles, sees)
	if len(s.Topics) == topics && len(s.Troubles) == troubles {
		return s
	}
	// These sentences may name any topic.
	sentences := []*string{&s.Awaited, &s.Switch.Failure}
	s.Parts = slices.Clone(s.Parts)
	for i := range s.Parts {
		sentences = append(sentences, &s.Parts[i].Note)
	}
	for i := range s.Troubles {
		if s.Troubles[i].Topic == "" {
			sentences = append(sentences, &s.Troubles[i].What)
		}
	}
	for _, text := range sentences {
		if *text != "" {
			*text = "hidden: it needs DESCRIBE on all topics"
		}
	}
	return s
}

func troublesSeen(all []follow.Trouble, sees func(topic string) bool) []follow.Trouble {
	return slices.DeleteFunc(slices.Clone(all), func(t follow.Trouble) bool { return sees != nil && t.Topic != "" && !sees(t.Topic) })
}

func (f Follow) add(r *http.Request, _ auth.Requester) (any, error) {
	var req follow.AddRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	return f.Service.Add(r.Context(), req)
}

func (f Follow) change(r *http.Request, _ auth.Requester) (any, error) {
	var change follow.Change
	if err := readFollow(r, &change); err != nil {
		return nil, err
	}
	return nil, f.Service.Change(r.Context(), r.PathValue("name"), change)
}

func (f Follow) remove(r *http.Request, _ auth.Requester) (any, error) {
	force := false
	if query := r.URL.Query(); query.Has("force") {
		var err error
		if force, err = strconv.ParseBool(query.Get("force")); err != nil {
			return nil, fmt.Errorf("force is true or false: %w", kerr.InvalidRequest)
		}
	}
	return nil, f.Service.Remove(r.Context(), r.PathValue("name"), force)
}

func (f Follow) switchOver(r *http.Request, _ auth.Requester) (any, error) {
	var req follow.SwitchRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	return f.Service.Switch(r.Context(), r.PathValue("name"), req)
}

// strays writes them if the method is POST, whatever the body says.
func (f Follow) strays(r *http.Request, who auth.Requester) (any, error) {
	var req follow.StraysRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	req.Write = r.Method == http.MethodPost
	req.Allowed = f.mayHaveStrays(who, req.Write)
	strays, err := f.Service.Strays(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return nil, err
	}
	seen := *strays
	seen.Troubles = troublesSeen(strays.Troubles, f.Seen(who))
	return seen, nil
}

// mayHaveStrays says of each topic whether somebody may read its strays, or also write them.
func (f Follow) mayHaveStrays(who auth.Requester, write bool) func(topic string) bool {
	return func(topic string) bool {
		return f.Gate.Allows(who, followRequest, metadata.ACLRead, metadata.ACLTopic, topic) &&
			(!write || f.Gate.AllowsProduce(who, followRequest, topic))
	}
}
