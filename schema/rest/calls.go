package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/registry"
)

// Topic is where the registry keeps all it knows, as Confluent's does.
const Topic = access.SchemasTopic

// Cluster is what the registry needs of the brokers.
type Cluster struct {
	NodeID int32
	Image  func() *metadata.Image
	Shards runtime.Caller[*Shard]
	// Forward sends a request to another broker, whose Server.Answer gets the message. An error that
	// is ErrNotSent means that the other broker cannot have received the message.
	Forward func(ctx context.Context, node int32, message []byte) ([]byte, error)
	// HasTopic says whether the cluster has the topic. It knows what any broker has
	// acknowledged before, and returns when this one has applied it. With create it makes
	// the topic.
	HasTopic func(ctx context.Context, create bool) (bool, error)
	// Begin is called when this broker leads the topic, before the broker's first response. Begin
	// returns when the other brokers have applied the metadata that this broker has.
	Begin func(ctx context.Context)
	// CurrentImage, if set, returns an image with all that the controller has decided so far.
	CurrentImage func(ctx context.Context) (*metadata.Image, error)
}

// ErrNotSent marks the errors of messages of which the other broker cannot have heard.
var ErrNotSent = rpc.ErrNotSent

// call is a request as brokers hand it to each other.
type call struct {
	Method string `json:"Method"`
	// Path has the parts of the path, each as users wrote it.
	Path  []string   `json:"Path"`
	Query url.Values `json:"Query,omitempty"`
	Body  []byte     `json:"Body,omitempty"`
	// Again says that a broker may have done what is asked, and died.
	Again bool `json:"Again,omitempty"`
	// Client is set if the leader has to check the ACLs of single subjects.
	Client *webaccess.Client `json:"Client,omitempty"`
	// InParts permits a reply that has a Remainder. The next call names that Remainder to get the next part.
	InParts   bool       `json:"InParts,omitempty"`
	Remainder *remainder `json:"Remainder,omitempty"`
	// Validation replaces the path in a broker's own request for schema validation.
	Validation *validationRequest `json:"Validation,omitempty"`
	clientTraits
	// The leader sets incomplete, which says why it has no copy of a partition.
	incomplete error
}

// reply is an answer for the client.
type reply struct {
	Status int    `json:"Status"`
	Body   []byte `json:"Body,omitempty"`
	// Remainder is set if Body has only a part of a list.
	Remainder *remainder `json:"Remainder,omitempty"`
}

// calls has requests answered by the leader.
type calls struct {
	Cluster
	api    *api
	log    zerolog.Logger
	router *rpc.Router
	// copies has a *partitionCopy for each partitionID.
	copies       sync.Map
	confirmation sharedTask
	// unreachableAt is when the latest confirmation ended, if it got no response.
	unreachableAt atomic.Pointer[time.Time]
	// life ends the shared tasks.
	life context.Context
	stop context.CancelFunc

	mu sync.Mutex
	// announced is the last term in which this broker led and that the other brokers know of.
	announced term
}

func newCalls(cluster Cluster, api *api, log zerolog.Logger) *calls {
	s := &calls{Cluster: cluster, api: api, log: log, router: rpc.New(cluster.NodeID, cluster.Forward)}
	s.life, s.stop = context.WithCancel(context.Background())
	s.confirmation.work = s.confirmLeadership
	forwardCall.Handle(s.router, s.handleForwarded)
	return s
}

// term is one leader's time.
type term struct {
	topic metadata.ID
	epoch int32
}

// How long a client waits at most for a leader, and the pauses between attempts.
const (
	callTimeout = 20 * time.Second
	firstPause  = 10 * time.Millisecond
	mostPause   = 300 * time.Millisecond
)

var (
	errNoLeader   = errors.New("no broker leads the topic " + Topic)
	errNeedsTopic = errors.New("there is no topic " + Topic)
)

// do has a call answered, wherever the leader is now.
func (s *calls) do(ctx context.Context, c *call) reply {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, kerr.RequestTimedOut)
	defer cancel()
	if failure := s.numberLatest(ctx, c); failure != nil {
		return *failure
	}
	missing, failure := s.deletesNothing(ctx, c)
	if failure != nil {
		return *failure
	}
	pause := backoff.Backoff{First: firstPause, Longest: mostPause}
	for {
		r, err := s.once(ctx, c)
		if err == nil {
			return r
		}
		c.Again = c.Again || !missing && mayBeDone(err)
		s.log.Debug().Err(err).Str("method", c.Method).Strs("path", c.Path).Msg("asking the schema registry's leader again")
		if pause.Wait(ctx) != nil {
			return failed(unavailableError(err))
		}
	}
}

// numberLatest has a call that deletes the latest version name its number. Otherwise a second attempt
// after a lost answer would delete the version before, too. It returns the answer if the leader gave none.
func (s *calls) numberLatest(ctx context.Context, c *call) *reply {
	_, path, _ := splitContext(c.Path) // A wrong context is refused with the call itself.
	if c.Method != http.MethodDelete || len(path) == 0 || path[0] != "subjects" {
		return nil
	}
	_, names, _ := find(c.Method, path)
	if number, err := (&request{names: names}).number(); err != nil || number != registry.Latest {
		return nil
	}
	versions := slices.Clip(c.Path[:len(c.Path)-1])
	listed := s.do(ctx, &call{Method: http.MethodGet, Path: versions})
	if listed.Status >= http.StatusInternalServerError {
		return &listed
	}
	var numbers []int
	if json.Unmarshal(listed.Body, &numbers) == nil && len(numbers) > 0 {
		c.Path = append(versions, strconv.Itoa(slices.Max(numbers)))
	}
	return nil
}

// deletesNothing reports whether a call deletes something that does not exist. The leader reports success for a call with
// Again that finds nothing to delete, which is true only if there was something before the first attempt.
func (s *calls) deletesNothing(ctx context.Context, c *call) (missing bool, failure *reply) {
	if c.Method != http.MethodDelete {
		return false, nil
	}
	look := &call{Method: http.MethodGet, Path: c.Path, Query: url.Values{"deleted": c.Query["permanent"], "algorithm": c.Query["algorithm"]}}
	maps.DeleteFunc(look.Query, func(_ string, values []string) bool { return values == nil })
	if _, path, _ := splitContext(c.Path); len(path) == 2 && path[0] == "subjects" {
		look.Path = append(slices.Clip(c.Path), "versions")
	}
	found := s.do(ctx, look)
	if found.Status >= http.StatusInternalServerError && ctx.Err() != nil {
		return false, &found
	}
	return found.Status == http.StatusNotFound, nil
}

// mayBeDone says of an error that is no answer whether the request may have been done.
func mayBeDone(err error) bool {
	for _, not := range []error{ErrNotSent, errNoLeader, kerr.NotLeaderForPartition, kerr.CoordinatorLoadInProgress, kerr.NotEnoughReplicas} {
		if errors.Is(err, not) {
			return false
		}
	}
	return true
}

func unavailableError(err error) error {
	const (
		timeout  = 50002
		noLeader = 50004
	)
	if errors.Is(err, errNoLeader) {
		return &registry.Error{Code: noLeader, Message: "The schema registry has no leader: " + err.Error()}
	}
	return &registry.Error{Code: timeout, Message: "The schema registry did not respond in time: " + err.Error()}
}

func (s *calls) once(ctx context.Context, c *call) (reply, error) {
	topic := s.Image().Topic(Topic)
	if topic == nil {
		return s.withoutTopic(ctx, c)
	}
	leader, _ := topic.LeaderOf(0)
	ctx, stop := rpc.WhilePolled(ctx, func() bool {
		now, _ := s.Image().Topic(Topic).LeaderOf(0)
		return now == leader
	})
	defer stop()
	switch {
	case leader < 0:
		return reply{}, errNoLeader
	case leader == s.NodeID:
		return s.here(ctx, c)
	}
	return s.there(ctx, leader, c)
}

// withoutTopic answers as long as nobody has registered anything.
func (s *calls) withoutTopic(ctx context.Context, c *call) (reply, error) {
	if exists, err := s.HasTopic(ctx, false); err != nil || exists {
		return reply{}, errors.Join(errNoLeader, err)
	}
	v, err := s.api.dispatch(ctx, c, func(_ context.Context, f change) (any, error) {
		response, records, err := f(registry.NewState())
		if err == nil && len(records) > 0 {
			err = errNeedsTopic
		}
		return response, err
	})
	if errors.Is(err, errNeedsTopic) {
		if l := s.Image().Link(); l.Reserves()(Topic) {
			return finish(nil, linkError(l))
		}
		_, err = s.HasTopic(ctx, true)
		return reply{}, errors.Join(errNoLeader, err)
	}
	return finish(v, err)
}

// here answers as the leader.
func (s *calls) here(ctx context.Context, c *call) (reply, error) {
	immutable := c.readsOneSchema() // Such a schema is right if it is found at all.
	if !immutable && s.isReplaced(ctx) {
		return reply{}, kerr.NotLeaderForPartition
	}
	s.announceLeadership(ctx)
	s.protectIDs(ctx)
	others, outdated := s.otherPartitions(ctx)
	c = new(*c)
	if errors.Is(outdated, errNoCopy) {
		c.incomplete = outdated
	}
	r, err := finish(s.api.dispatch(ctx, c, func(ctx context.Context, f change) (any, error) {
		img, f := s.Image(), f.withPartitions(others, outdated)
		if img.IsShadow(img.Topic(Topic)) {
			v, err := runtime.Read(ctx, s.Shards, 0, f.readOnly(linkError(img.Link())).handler())
			return v, runtime.InTime(ctx, err)
		}
		v, err := s.Shards.Call(ctx, 0, f.afterRestore(img.SchemaIDs()).handler())
		return v, runtime.InTime(ctx, err)
	}))
	// Clients do not retry if a schema or a reference is missing, so that has to be certain.
	switch missing := immutable && r.Status == http.StatusNotFound; {
	case outdated != nil && (missing || r.Status == http.StatusUnprocessableEntity):
		return r, outdated
	case missing:
		return r, s.confirmation.request().wait(ctx)
	}
	return r, err
}

// protectIDs does not fail the request, which may only read. The next request tries again.
func (s *calls) protectIDs(ctx context.Context) {
	if img := s.Image(); img.IsShadow(img.Topic(Topic)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for ctx.Err() == nil {
		done, err := s.Shards.Call(ctx, 0, change(protectIDs).afterRestore(s.Image().SchemaIDs()).handler())
		if err != nil {
			s.log.Debug().Err(err).Msg("cannot store the history of schema ids")
		}
		if err != nil || done == idsProtected(true) {
			return
		}
	}
}

// linkError returns the error for a change while the topic mirrors another cluster. During the cutover, the error is
// retriable.
func linkError(l *metadata.Link) error {
	if l.Switching() {
		return fmt.Errorf("the link %s is switching: %w", l.Name, kerr.CoordinatorLoadInProgress)
	}
	return &registry.Error{
		Code:    registry.NotPermitted,
		Message: fmt.Sprintf("The schema registry follows the link %s. Change it at the source, or after the switch.", l.Name),
	}
}

// announceLeadership makes sure that no broker takes another broker for the leader.
func (s *calls) announceLeadership(ctx context.Context) {
	topic := s.Image().Topic(Topic)
	if topic == nil {
		return
	}
	_, epoch := topic.LeaderOf(0)
	now := term{topic.ID, epoch}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now != s.announced {
		s.Begin(context.WithoutCancel(ctx)) // for all who ask
		s.announced = now
		if n := len(topic.Partitions); n > 1 {
			s.log.Warn().Str("topic", Topic).Int("partitions", n).Msg("the schema registry's topic should have one partition; schemas in the " +
				"other partitions can be read by id, but are missing from lists and compatibility checks: see docs/schema-registry.md")
		}
	}
}

// finish makes an answer of a result, or of an error that is one.
func finish(v any, err error) (reply, error) {
	switch {
	case errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge):
		err = &registry.Error{Code: registry.SchemaTooLarge, Message: "The schema is too large for the topic " + Topic + " (max.message.bytes)"}
	case err != nil && !isRejection(err):
		return reply{}, err
	}
	if err != nil {
		return failed(err), nil
	}
	switch v := v.(type) {
	case nothingElse:
		return reply{Status: http.StatusNoContent}, nil
	case schemaText:
		return reply{Status: http.StatusOK, Body: []byte(v)}, nil
	case listInParts:
		return v.firstPart()
	}
	body, err := encode(v)
	return reply{Status: http.StatusOK, Body: body}, err
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte{'\n'}), nil
}

// failed is the answer that an error is.
func failed(err error) reply {
	var own *registry.Error
	if !errors.As(err, &own) {
		own = &registry.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	}
	body, err := encode(struct {
		Code    registry.Code `json:"error_code"`
		Message string        `json:"message"`
	}{own.Code, own.Message})
	if err != nil {
		panic(err) // a number and a text
	}
	return reply{Status: own.Code.Status(), Body: body}
}
