package adminhttp

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/web/console"
)

// Balancer is what the routes under /balance need of a balancer.Balancer.
type Balancer interface {
	Status(ctx context.Context) (*balance.Status, error)
	Propose(ctx context.Context) (*balance.Proposal, error)
	CheckDrain(ctx context.Context, brokers []int32) (*balance.DrainCheck, error)
	SetPaused(ctx context.Context, paused bool) error
	Unpin(ctx context.Context, topic string) error
}

// Balance serves the commands of gregor balance, and shows the balancer to the console with the same ACLs. Its fields are as those of
// Follow. Responses leave out the moves and obstacles of topics that the user may not describe, but count them.
type Balance struct {
	Service  Balancer
	Gate     *webaccess.Gate
	MayWatch func(who auth.Requester) bool
	Seen     func(who auth.Requester) func(topic string) bool
	Log      zerolog.Logger
}

// maxDrainedBrokers bounds the list of a drain check.
const maxDrainedBrokers = 1000

// Handler serves /balance and the paths below it.
func (b Balance) Handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]followRoute{
		"GET /balance":       func(r *http.Request, who auth.Requester) (any, error) { return b.status(r.Context(), who) },
		"GET /balance/plan":  b.plan,
		"GET /balance/drain": b.checkDrain,
		"POST /balance/pause": func(r *http.Request, _ auth.Requester) (any, error) {
			return nil, b.Service.SetPaused(r.Context(), true)
		},
		"POST /balance/resume": func(r *http.Request, _ auth.Requester) (any, error) {
			return nil, b.Service.SetPaused(r.Context(), false)
		},
		"POST /balance/unpin": b.unpin,
	} {
		right := metadata.ACLDescribe
		if strings.HasPrefix(pattern, http.MethodPost) {
			right = metadata.ACLAlter
		}
		mux.Handle(pattern, guardedCommand(b.Gate, b.Log, "Balance", right, serve))
	}
	return sameOriginOnly(mux)
}

// BalanceStatus is GET /balance for the console.
func (b Balance) BalanceStatus(ctx context.Context, who console.Viewer) (*balance.Status, error) {
	if !b.MayWatch(who) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	return b.status(ctx, who)
}

func (b Balance) status(ctx context.Context, who auth.Requester) (*balance.Status, error) {
	s, err := b.Service.Status(ctx)
	if err != nil {
		return nil, err
	}
	sees := b.Seen(who)
	s.Moves = slices.DeleteFunc(s.Moves, func(m balance.MoveStatus) bool { return sees != nil && !sees(m.Topic) })
	s.Obstacles = obstaclesSeen(s.Obstacles, sees)
	return s, nil
}

func obstaclesSeen(all []balance.Obstacle, sees func(topic string) bool) []balance.Obstacle {
	return slices.DeleteFunc(all, func(o balance.Obstacle) bool { return sees != nil && !sees(o.Topic) })
}

func (b Balance) plan(r *http.Request, who auth.Requester) (any, error) {
	p, err := b.Service.Propose(r.Context())
	if err != nil {
		return nil, err
	}
	sees := b.Seen(who)
	p.Moves = slices.DeleteFunc(p.Moves, func(m balance.Move) bool { return sees != nil && !sees(m.Topic) })
	p.Obstacles = obstaclesSeen(p.Obstacles, sees)
	return p, nil
}

func (b Balance) checkDrain(r *http.Request, who auth.Requester) (any, error) {
	var brokers []int32
	for text := range strings.SplitSeq(r.URL.Query().Get("brokers"), ",") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 || len(brokers) == maxDrainedBrokers {
			return nil, fmt.Errorf("brokers is a list of up to %d broker ids, such as brokers=4,5: %w", maxDrainedBrokers, kerr.InvalidRequest)
		}
		brokers = append(brokers, int32(id))
	}
	check, err := b.Service.CheckDrain(r.Context(), brokers)
	if err != nil {
		return nil, err
	}
	check.Obstacles = obstaclesSeen(check.Obstacles, b.Seen(who))
	return check, nil
}

func (b Balance) unpin(r *http.Request, _ auth.Requester) (any, error) {
	topic := r.URL.Query().Get("topic")
	if metadata.NameProblem(topic) != "" {
		return nil, fmt.Errorf("topic is the name of a topic, such as topic=orders: %w", kerr.InvalidRequest)
	}
	return nil, b.Service.Unpin(r.Context(), topic)
}
