// Package followhttp shows the link of gregor follow on the HTTP server: its routes, its metrics, and its state for the console.
package followhttp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
)

// Follower is what the routes under /follow need of a follow.Service.
type Follower interface {
	Add(ctx context.Context, req follow.AddRequest) (*follow.Survey, error)
	Status(ctx context.Context) (*follow.Status, error)
	Change(ctx context.Context, name string, change follow.Change) error
	SetForwarding(ctx context.Context, name string, req follow.ForwardingRequest) (*follow.ForwardingResult, error)
	MoveGroup(ctx context.Context, name string, req follow.MoveGroupRequest) (*follow.GroupMove, error)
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
}

// Routes returns the routes under /follow. The response to a cutover request is sent only when the cutover has ended.
func (f Follow) Routes() map[string]http.Handler {
	return map[string]http.Handler{
		"GET /follow":                    adminhttp.Command(f.status),
		"POST /follow":                   adminhttp.Command(f.add),
		"PATCH /follow/{name}":           adminhttp.Command(f.change),
		"DELETE /follow/{name}":          adminhttp.Command(f.remove),
		"POST /follow/{name}/switch":     adminhttp.Command(f.switchOver),
		"POST /follow/{name}/forwarding": adminhttp.Command(f.setForwarding),
		"POST /follow/{name}/move-group": adminhttp.Command(f.moveGroup),
		"GET /follow/{name}/strays":      adminhttp.Command(f.lateWrites),
		"POST /follow/{name}/strays":     adminhttp.Command(f.lateWrites),
	}
}

// followRequest is what the audit log calls these requests.
const followRequest = "Follow"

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
		err = fmt.Errorf("it is larger than %d MiB", adminhttp.MaxCommandBytes>>20)
	}
	return fmt.Errorf("the request body is invalid: %.200s: %w", err.Error(), kerr.InvalidRequest)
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
	s.Migration = migrationSeen(s.Migration, sees)
	topics, problems := len(s.Topics), len(s.Troubles)
	s.Topics = slices.DeleteFunc(slices.Clone(s.Topics), func(t follow.TopicStatus) bool { return !sees(t.Name) })
	s.Troubles = problemsSeen(s.Troubles, sees)
	if len(s.Topics) == topics && len(s.Troubles) == problems {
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

// migrationSeen keeps all groups, because DESCRIBE on the cluster also lists them. m may be nil.
func migrationSeen(m *follow.Migration, sees func(topic string) bool) *follow.Migration {
	if m == nil {
		return nil
	}
	seen := *m
	seen.TopicsWrittenAtSource = slices.DeleteFunc(slices.Clone(m.TopicsWrittenAtSource), func(topic string) bool { return !sees(topic) })
	seen.TopicsOnlyHere = slices.DeleteFunc(slices.Clone(m.TopicsOnlyHere), func(topic string) bool { return !sees(topic) })
	seen.ForwardedProducers = slices.DeleteFunc(slices.Clone(m.ForwardedProducers), func(p follow.ForwardedProducer) bool { return !sees(p.Topic) })
	return &seen
}

func problemsSeen(all []follow.Trouble, sees func(topic string) bool) []follow.Trouble {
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

func (f Follow) setForwarding(r *http.Request, _ auth.Requester) (any, error) {
	var req follow.ForwardingRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	return f.Service.SetForwarding(r.Context(), r.PathValue("name"), req)
}

func (f Follow) moveGroup(r *http.Request, _ auth.Requester) (any, error) {
	var req follow.MoveGroupRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	return f.Service.MoveGroup(r.Context(), r.PathValue("name"), req)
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

// lateWrites lists the late writes. It appends them if the method is POST, whatever the body says.
func (f Follow) lateWrites(r *http.Request, who auth.Requester) (any, error) {
	var req follow.StraysRequest
	if err := readFollow(r, &req); err != nil {
		return nil, err
	}
	req.Write = r.Method == http.MethodPost
	req.Allowed = f.mayAccessLateWrites(who, req.Write)
	lateWrites, err := f.Service.Strays(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return nil, err
	}
	seen := *lateWrites
	seen.Troubles = problemsSeen(lateWrites.Troubles, f.Seen(who))
	return seen, nil
}

// mayAccessLateWrites reports for each topic whether the requester may read its late writes and, with write, also append
// them.
func (f Follow) mayAccessLateWrites(who auth.Requester, write bool) func(topic string) bool {
	return func(topic string) bool {
		return f.Gate.Allows(who, followRequest, metadata.ACLRead, metadata.ACLTopic, topic) &&
			(!write || f.Gate.AllowsProduce(who, followRequest, topic))
	}
}
