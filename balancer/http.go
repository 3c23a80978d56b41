package balancer

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/metadata/service"
)

// API serves the commands of gregor balance, and shows the balancer to the console with the same ACLs. Responses leave out the moves
// and obstacles of topics that the user may not describe, but count them.
type API struct {
	Service *Balancer
	// MayWatch reports whether a user may describe the cluster.
	MayWatch func(who auth.Requester) bool
	// Seen returns which topics a user may describe, nil if all.
	Seen func(who auth.Requester) func(topic string) bool
}

// maxDrainedBrokers bounds the list of a drain check.
const maxDrainedBrokers = 1000

// Offer returns the routes under /balance, which only brokers serve.
func (b API) Offer() service.Offer {
	setPaused := func(paused bool) adminhttp.Command {
		return func(r *http.Request, _ auth.Requester) (any, error) {
			return nil, b.Service.SetPaused(r.Context(), paused)
		}
	}
	return service.Offer{Routes: map[string]http.Handler{
		"GET /balance":         adminhttp.Command(func(r *http.Request, who auth.Requester) (any, error) { return b.status(r.Context(), who) }),
		"GET /balance/plan":    adminhttp.Command(b.plan),
		"GET /balance/drain":   adminhttp.Command(b.checkDrain),
		"POST /balance/pause":  setPaused(true),
		"POST /balance/resume": setPaused(false),
		"POST /balance/unpin":  adminhttp.Command(b.unpin),

		"POST /balance/replicas": adminhttp.Command(b.changeFactor),
	}}
}

// BalanceStatus is GET /balance for the console.
func (b API) BalanceStatus(ctx context.Context, who auth.Requester) (*balance.Status, error) {
	if !b.MayWatch(who) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	return b.status(ctx, who)
}

func (b API) status(ctx context.Context, who auth.Requester) (*balance.Status, error) {
	s, err := b.Service.Status(ctx)
	if err != nil {
		return nil, err
	}
	sees := b.Seen(who)
	s.Moves = slices.DeleteFunc(s.Moves, func(m balance.MoveStatus) bool { return sees != nil && !sees(m.Topic) })
	s.Obstacles = obstaclesSeen(s.Obstacles, sees)
	for i := range s.Factors {
		hide(&s.Factors[i].Topic, sees)
	}
	return s, nil
}

// hide removes the name of a topic that the user may not describe.
func hide(topic *string, sees func(topic string) bool) {
	if sees != nil && !sees(*topic) {
		*topic = ""
	}
}

func topicsSeen(all []string, sees func(topic string) bool) []string {
	return slices.DeleteFunc(all, func(topic string) bool { return sees != nil && !sees(topic) })
}

func obstaclesSeen(all []balance.Obstacle, sees func(topic string) bool) []balance.Obstacle {
	return slices.DeleteFunc(all, func(o balance.Obstacle) bool { return sees != nil && !sees(o.Topic) })
}

func (b API) plan(r *http.Request, who auth.Requester) (any, error) {
	p, err := b.Service.Propose(r.Context())
	if err != nil {
		return nil, err
	}
	sees := b.Seen(who)
	p.Moves = slices.DeleteFunc(p.Moves, func(m balance.Move) bool { return sees != nil && !sees(m.Topic) })
	p.Obstacles = obstaclesSeen(p.Obstacles, sees)
	return p, nil
}

func (b API) checkDrain(r *http.Request, who auth.Requester) (any, error) {
	var brokers []int32
	for text := range strings.SplitSeq(r.URL.Query().Get("brokers"), ",") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 || len(brokers) == maxDrainedBrokers {
			return nil, fmt.Errorf("brokers is a list of up to %d broker ids, such as brokers=4,5: %w", maxDrainedBrokers, kerr.InvalidRequest)
		}
		brokers = append(brokers, int32(id))
	}
	return b.CheckDrain(r.Context(), who, brokers)
}

// CheckDrain is GET /balance/drain for a user who may describe the cluster.
func (b API) CheckDrain(ctx context.Context, who auth.Requester, brokers []int32) (*balance.DrainCheck, error) {
	check, err := b.Service.CheckDrain(ctx, brokers)
	if err != nil {
		return nil, err
	}
	sees := b.Seen(who)
	check.Obstacles, check.ShrinkingTopics = obstaclesSeen(check.Obstacles, sees), topicsSeen(check.ShrinkingTopics, sees)
	return check, nil
}

func (b API) unpin(r *http.Request, _ auth.Requester) (any, error) {
	topic := r.URL.Query().Get("topic")
	if metadata.NameProblem(topic) != "" {
		return nil, fmt.Errorf("topic is the name of a topic, such as topic=orders: %w", kerr.InvalidRequest)
	}
	return nil, b.Service.Unpin(r.Context(), topic)
}

// changeFactor needs no permission on the topics, like a reassignment in Kafka.
func (b API) changeFactor(r *http.Request, who auth.Requester) (any, error) {
	var req balance.FactorRequest
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields() // a misspelt dryRun must not change anything
	if err := body.Decode(&req); err != nil {
		return nil, fmt.Errorf("cannot read the request: %w: %w", err, kerr.InvalidRequest)
	}
	change, err := b.Service.ChangeFactor(r.Context(), req)
	if err != nil {
		return nil, err
	}
	if sees := b.Seen(who); req.All {
		change.Kept = topicsSeen(change.Kept, sees)
		for i := range change.Topics {
			hide(&change.Topics[i].Topic, sees)
		}
		for i := range change.Obstacles {
			hide(&change.Obstacles[i].Topic, sees)
		}
	}
	return change, nil
}
