package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetRequestTimeout bounds each request with its retries. A command as a whole has no deadline,
// because the number of its requests grows with the cluster.
func (a *Admin) SetRequestTimeout(timeout time.Duration) { a.timeout = timeout }

// SetSearchTimeout gives a search by time a timeout of its own, because a broker may have to search its bucket.
func (a *Admin) SetSearchTimeout(timeout time.Duration) { a.searchTimeout = timeout }

// listOffsets is RequestSharded with the timeout that fits the timestamp.
func (a *Admin) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest, timestamp int64) []kgo.ResponseShard {
	if timestamp < 0 || a.searchTimeout == 0 {
		return a.RequestSharded(ctx, req)
	}
	req.TimeoutMillis = int32(a.searchTimeout.Milliseconds())
	ctx, cancel := context.WithTimeout(ctx, a.searchTimeout)
	defer cancel()
	return a.wire.RequestSharded(ctx, req)
}

// RequestContext is the context for one request, or for a loop that retries one request.
func (a *Admin) RequestContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, a.timeout)
}

// Limited applies the request timeout to another way of sending requests.
func (a *Admin) Limited(to kmsg.Requestor) kmsg.Requestor { return limited{a, to} }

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

// Broker sends requests to one broker.
func (a *Admin) Broker(id int32) kmsg.Requestor { return a.Limited(a.wire.Broker(int(id))) }

// RequestSharded splits a request among the brokers that it concerns.
func (a *Admin) RequestSharded(ctx context.Context, req kmsg.Request) []kgo.ResponseShard {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.wire.RequestSharded(ctx, req)
}

// kadm has no timeout for single requests, so each of its methods that a command calls is wrapped
// below. TestEveryRequestHasATimeout names a method that is missing.

// BrokerMetadata is kadm's method with the request timeout.
func (a *Admin) BrokerMetadata(ctx context.Context) (kadm.Metadata, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.BrokerMetadata(ctx)
}

// CommitAllOffsets is kadm's method with the request timeout.
func (a *Admin) CommitAllOffsets(ctx context.Context, group string, offsets kadm.Offsets) error {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.CommitAllOffsets(ctx, group, offsets)
}

// CommitOffsets is kadm's method with the request timeout.
func (a *Admin) CommitOffsets(ctx context.Context, group string, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.CommitOffsets(ctx, group, offsets)
}

// CreateTopic is kadm's method with the request timeout.
func (a *Admin) CreateTopic(ctx context.Context, partitions int32, replicas int16, configs map[string]*string, topic string) (kadm.CreateTopicResponse, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.CreateTopic(ctx, partitions, replicas, configs, topic)
}

// DeleteGroups is kadm's method with the request timeout.
func (a *Admin) DeleteGroups(ctx context.Context, groups ...string) (kadm.DeleteGroupResponses, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.DeleteGroups(ctx, groups...)
}

// DeleteTopics is kadm's method with the request timeout.
func (a *Admin) DeleteTopics(ctx context.Context, topics ...string) (kadm.DeleteTopicResponses, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.DeleteTopics(ctx, topics...)
}

// DescribeClientQuotas is kadm's method with the request timeout.
func (a *Admin) DescribeClientQuotas(ctx context.Context, strict bool, entity []kadm.DescribeClientQuotaComponent) (kadm.DescribedClientQuotas, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.DescribeClientQuotas(ctx, strict, entity)
}

// DescribeTopicConfigs is kadm's method with the request timeout.
func (a *Admin) DescribeTopicConfigs(ctx context.Context, topics ...string) (kadm.ResourceConfigs, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.DescribeTopicConfigs(ctx, topics...)
}

// DescribeUserSCRAMs is kadm's method with the request timeout.
func (a *Admin) DescribeUserSCRAMs(ctx context.Context, users ...string) (kadm.DescribedUserSCRAMs, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.DescribeUserSCRAMs(ctx, users...)
}

// FetchManyOffsets is kadm's method with the request timeout.
func (a *Admin) FetchManyOffsets(ctx context.Context, groups ...string) kadm.FetchOffsetsResponses {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.FetchManyOffsets(ctx, groups...)
}

// FindGroupCoordinators is kadm's method with the request timeout.
func (a *Admin) FindGroupCoordinators(ctx context.Context, groups ...string) kadm.FindCoordinatorResponses {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.FindGroupCoordinators(ctx, groups...)
}

// ListBrokers is kadm's method with the request timeout.
func (a *Admin) ListBrokers(ctx context.Context) (kadm.BrokerDetails, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListBrokers(ctx)
}

// ListCommittedOffsets is kadm's method with the request timeout.
func (a *Admin) ListCommittedOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListCommittedOffsets(ctx, topics...)
}

// ListConfigResources is kadm's method with the request timeout.
func (a *Admin) ListConfigResources(ctx context.Context, types ...kadm.ConfigResourceType) (kadm.ListedConfigResources, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListConfigResources(ctx, types...)
}

// ListEndOffsets is kadm's method with the request timeout.
func (a *Admin) ListEndOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListEndOffsets(ctx, topics...)
}

// ListGroups is kadm's method with the request timeout.
func (a *Admin) ListGroups(ctx context.Context, states ...string) (kadm.ListedGroups, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListGroups(ctx, states...)
}

// ListOffsetsAfterMilli is kadm's method with the request timeout.
func (a *Admin) ListOffsetsAfterMilli(ctx context.Context, millisecond int64, topics ...string) (kadm.ListedOffsets, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListOffsetsAfterMilli(ctx, millisecond, topics...)
}

// ListStartOffsets is kadm's method with the request timeout.
func (a *Admin) ListStartOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListStartOffsets(ctx, topics...)
}

// ListTopicsWithInternal is kadm's method with the request timeout.
func (a *Admin) ListTopicsWithInternal(ctx context.Context, topics ...string) (kadm.TopicDetails, error) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	return a.Client.ListTopicsWithInternal(ctx, topics...)
}
