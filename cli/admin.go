package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/backoff"
)

// Admin is the commands' client for package requests and for their own requests. It gives each request a timeout.
type Admin struct {
	kadm *kadm.Client
	wire *kgo.Client
	// unresponsive has the partitions whose offsets a lookup has not got, each with the cause. They are not asked for again, so that a
	// command waits only once for a broker that hangs.
	unresponsive map[TopicPartition]error
	// skipped is for Omissions.
	skipped error
	// timeout bounds each request; 0 leaves that to the context.
	timeout time.Duration
	// searchTimeout replaces timeout for a search by time, unless it is 0.
	searchTimeout time.Duration
	// known is nil until Remember.
	known *knownLogs
}

// NewAdmin makes one of a client.
func NewAdmin(client *kgo.Client) *Admin {
	return &Admin{kadm: kadm.NewClient(client), wire: client, unresponsive: map[TopicPartition]error{}}
}

// Request implements kmsg.Requestor.
func (a *Admin) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return a.Limited(a.wire).Request(ctx, req)
}

// Split implements requests.Splitter.
func (a *Admin) Split(ctx context.Context, req kmsg.Request) (parts []requests.Part) {
	for _, shard := range a.RequestSharded(ctx, req) {
		parts = append(parts, requests.Part{Broker: shard.Meta.NodeID, Request: shard.Req, Response: shard.Resp, Err: shard.Err})
	}
	return parts
}

// ErrorFor implements requests.Client.
func (*Admin) ErrorFor(code int16, message *string) error { return Refusal(code, message) }

// Pause waits for a while, and reports whether the command continues.
func Pause(ctx context.Context, d time.Duration) bool { return backoff.Sleep(ctx, d) == nil }

// Wire is the client below. Its requests have no timeout: see Limited.
func (a *Admin) Wire() *kgo.Client { return a.wire }
