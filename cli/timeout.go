package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
)

// SetRequestTimeout bounds each request with its retries. A command as a whole has no deadline,
// because the number of its requests grows with the cluster.
func (a *Admin) SetRequestTimeout(timeout time.Duration) { a.timeout = timeout }

// SetSearchTimeout gives a search by time a timeout of its own, because a broker may have to search its bucket.
func (a *Admin) SetSearchTimeout(timeout time.Duration) { a.searchTimeout = timeout }

// RequestContext is the context for one request, or for a loop that retries one request.
func (a *Admin) RequestContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, a.timeout)
}

// Limited applies the request timeout to another way of sending requests.
func (a *Admin) Limited(to kmsg.Requestor) requests.Client { return limited{a, to} }

type limited struct {
	admin *Admin
	to    kmsg.Requestor
}

// Request implements kmsg.Requestor.
func (l limited) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := l.admin.RequestContext(ctx)
	defer cancel()
	return l.to.Request(ctx, req)
}

// ErrorFor implements requests.Client.
func (limited) ErrorFor(code int16, message *string) error { return Refusal(code, message) }

// Broker sends requests to one broker.
func (a *Admin) Broker(id int32) requests.Client { return a.Limited(a.wire.Broker(int(id))) }

// RequestSharded splits a request among the brokers that it concerns.
func (a *Admin) RequestSharded(ctx context.Context, req kmsg.Request) []kgo.ResponseShard {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.wire.RequestSharded(ctx, req)
}

// kadm has no timeout for single requests, so the commands reach its methods only through those below.

// BrokerMetadata is kadm's method with the request timeout.
func (a *Admin) BrokerMetadata(ctx context.Context) (kadm.Metadata, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.BrokerMetadata(ctx)
}

// DescribeClientQuotas is kadm's method with the request timeout.
func (a *Admin) DescribeClientQuotas(ctx context.Context, strict bool, entity []kadm.DescribeClientQuotaComponent) (kadm.DescribedClientQuotas, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.DescribeClientQuotas(ctx, strict, entity)
}

// DescribeUserSCRAMs is kadm's method with the request timeout.
func (a *Admin) DescribeUserSCRAMs(ctx context.Context, users ...string) (kadm.DescribedUserSCRAMs, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.DescribeUserSCRAMs(ctx, users...)
}

// FindGroupCoordinators is kadm's method with the request timeout.
func (a *Admin) FindGroupCoordinators(ctx context.Context, groups ...string) kadm.FindCoordinatorResponses {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.FindGroupCoordinators(ctx, groups...)
}

// ListBrokers is kadm's method with the request timeout.
func (a *Admin) ListBrokers(ctx context.Context) (kadm.BrokerDetails, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.ListBrokers(ctx)
}

// ListConfigResources is kadm's method with the request timeout.
func (a *Admin) ListConfigResources(ctx context.Context, types ...kadm.ConfigResourceType) (kadm.ListedConfigResources, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.ListConfigResources(ctx, types...)
}

// ListEndOffsets is kadm's method with the request timeout.
func (a *Admin) ListEndOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.ListEndOffsets(ctx, topics...)
}

// ListTopicsWithInternal is kadm's method with the request timeout.
func (a *Admin) ListTopicsWithInternal(ctx context.Context, topics ...string) (kadm.TopicDetails, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.kadm.ListTopicsWithInternal(ctx, topics...)
}
