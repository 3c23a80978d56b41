package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/text"
)

const (
	// queryTimeout limits one query, including all brokers that it is sent to.
	queryTimeout = 30 * time.Second
	// headStart is how long a broker has a question for itself before the next one is asked too.
	// One that is paused or cut off does not say so.
	headStart = 500 * time.Millisecond
	// headStartAfterGreeting is headStart for a broker that has responded to the greeting.
	headStartAfterGreeting = 5 * time.Second
	// beforeServers is how many known brokers are asked before the bootstrap servers.
	beforeServers = 3
	// namedErrors is how many errors of brokers or groups a message names.
	namedErrors = 5
)

// limit ends a context after d, and with Close.
func (s *Source) limit(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, d)
	detach := context.AfterFunc(s.open, cancel)
	return ctx, func() { detach(); cancel() }
}

// broker is where a broker was last known to be.
func (s *Source) broker(id int32) (endpoint, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	address, ok := s.addresses[id]
	if !ok {
		return endpoint{}, fmt.Errorf("%w: the source has no broker %d", kerr.BrokerNotAvailable, id)
	}
	return endpoint{id, address}, nil
}

// endpoints are all addresses that may lead to the source: the brokers of the View, beginning with
// the one at turn, and then those of earlier times. The bootstrap servers come after the first few,
// because all brokers may have moved.
func (s *Source) endpoints(turn int) []endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []endpoint
	seen := map[string]bool{}
	add := func(address string) {
		if !seen[address] {
			seen[address] = true
			all = append(all, endpoint{anyBroker, address})
		}
	}
	var brokers []int32
	if v := s.View(); v != nil {
		turn %= len(v.Brokers)
		brokers = slices.Concat(v.Brokers[turn:], v.Brokers[:turn])
	}
	for _, id := range brokers[:min(len(brokers), beforeServers)] {
		add(s.addresses[id])
	}
	for _, address := range s.servers {
		add(address)
	}
	for _, id := range slices.Concat(brokers, slices.Sorted(maps.Keys(s.addresses))) {
		add(s.addresses[id])
	}
	return all
}

// askAny sends a query that any broker can serve. The broker with the lowest id comes first, so that the response does not
// change with the brokers' own settings.
func askAny[T any](ctx context.Context, s *Source, query func(context.Context, *conn) (T, error)) (T, error) {
	return askFirst(ctx, s, s.endpoints(0), query)
}

// askFirst returns the first response from one of the endpoints. An authorization error counts as a response.
func askFirst[T any](ctx context.Context, s *Source, endpoints []endpoint, query func(context.Context, *conn) (T, error)) (T, error) {
	type outcome struct {
		response T
		err      error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	outcomes := make(chan outcome, len(endpoints))
	// greeted has no room, so that it never comes after the outcome of its connection.
	greeted := make(chan struct{})
	next := time.NewTimer(0)
	defer next.Stop()
	var failures []error
	for begun := 0; len(failures) < begun || begun == 0 || begun < len(endpoints) && ctx.Err() == nil; {
		select {
		case <-next.C:
			if begun == len(endpoints) {
				continue
			}
			to := endpoints[begun]
			begun++
			next.Reset(headStart)
			asking.Go(func() {
				var o outcome
				o.err = s.with(ctx, to, func(c *conn) (err error) {
					select {
					case greeted <- struct{}{}:
					case <-ctx.Done():
					}
					o.response, err = query(ctx, c)
					return err
				})
				outcomes <- o
			})
		case <-greeted:
			next.Reset(headStartAfterGreeting)
		case o := <-outcomes:
			if o.err == nil || final(o.err) {
				return o.response, o.err
			}
			failures = append(failures, o.err)
			next.Reset(0)
		}
	}
	var none T
	return none, summary(failures)
}

// final says that every broker would answer the same.
func final(err error) bool {
	return errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, ErrNoAuthorizer) || errors.Is(err, ErrClosed)
}

// askEach sends a query to brokers concurrently. It returns the error of each broker, in their order.
func (s *Source) askEach(ctx context.Context, brokers []int32, query func(ctx context.Context, i int, c *conn) error) []error {
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	errs := make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() {
			to, err := s.broker(id)
			if err == nil {
				err = s.with(ctx, to, func(c *conn) error { return query(ctx, i, c) })
			}
			if errs[i] = err; err != nil && !errors.Is(ctx.Err(), context.Canceled) {
				s.markStale()
			}
		})
	}
	asking.Wait()
	return errs
}

// Unreached reports which of these brokers do not respond at their advertised address. Requests that
// any broker can handle do not reveal this, because they are also sent to the bootstrap servers.
func (s *Source) Unreached(ctx context.Context, brokers []int32) error {
	return summary(s.askEach(ctx, brokers, func(context.Context, int, *conn) error { return nil }))
}

// summary joins the first few errors in one line; it is nil if all are.
func summary(errs []error) (all error) {
	errs = slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	for i, err := range errs {
		switch i {
		case 0:
			all = err
		case namedErrors:
			return fmt.Errorf("%w; %s", all, text.AndMore(len(errs)-i))
		default:
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}
