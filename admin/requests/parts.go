package requests

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
)

// Splitter is a Client that splits a request among the brokers that it concerns, so that a broker that fails affects only its part.
// Any other Client stands for one broker.
type Splitter interface {
	Split(ctx context.Context, req kmsg.Request) []Part
}

// Part is one broker's share of a request, with its response or the reason why there is none.
type Part struct {
	Broker   int32
	Request  kmsg.Request
	Response kmsg.Response
	Err      error
}

func split(ctx context.Context, c Client, req kmsg.Request) []Part {
	if s, ok := c.(Splitter); ok {
		return s.Split(ctx, req)
	}
	resp, err := c.Request(ctx, req)
	return []Part{{Request: req, Response: resp, Err: err}}
}

// Result is the outcome for one of the groups or transactional ids in a request.
type Result[T any] struct {
	Value T
	Err   error
}

// Results has the results by id.
type Results[T any] map[string]Result[T]

// Fail gives each id an error as its result.
func (r Results[T]) Fail(err error, ids ...string) {
	for _, id := range ids {
		r[id] = Result[T]{Err: err}
	}
}

// askCoordinators returns a result for each id of a request. read adds the results of one coordinator.
func askCoordinators[Req kmsg.Request, Resp kmsg.Response, T any](
	ctx context.Context, c Client, req Req, idsOf func(Req) []string, read func(broker int32, resp Resp, into Results[T]),
) Results[T] {
	results := Results[T]{}
	if results.Fail(outcome.ErrNoResponse, idsOf(req)...); len(results) == 0 {
		return results
	}
	for _, part := range split(ctx, c, req) {
		if resp, ok := part.Response.(Resp); ok && part.Err == nil {
			read(part.Broker, resp, results)
		} else if asked, ok := part.Request.(Req); ok && part.Err != nil {
			results.Fail(worded(c, part.Err), idsOf(asked)...)
		}
	}
	return results
}

// Change is the result of a change for one topic or other resource.
type Change struct {
	Name string
	Err  error
}

// withOmitted adds a result for each name that a response has left out.
func withOmitted(changes []Change, names []string) []Change {
	responded := map[string]bool{}
	for _, c := range changes {
		responded[c.Name] = true
	}
	for _, name := range names {
		if !responded[name] {
			changes = append(changes, Change{name, outcome.ErrNoResponse})
		}
	}
	return changes
}

// FirstError takes what a request for changes returns. It is nil only if all changes were made.
func FirstError(changes []Change, err error) error {
	for _, c := range changes {
		if c.Err != nil {
			return c.Err
		}
	}
	return err
}
