package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/delayed"
)

// Admin is the commands' client for package requests and for their own requests. It gives each request a timeout.
type Admin struct {
	kadm *kadm.Client
	wire *kgo.Client
	// missed are the partitions that OffsetsAt left out, each with the reason.
	missed  map[TopicPartition]error
	skipped error
	// delays has the partitions with a delay whose end OffsetsAt has found.
	delays map[TopicPartition]delayed.State
	// timeout bounds each request; 0 leaves that to the context.
	timeout time.Duration
	// searchTimeout replaces timeout for a search by time, unless it is 0.
	searchTimeout time.Duration
	// known is nil until Remember.
	known *knownLogs
}

// NewAdmin makes one of a client.
func NewAdmin(client *kgo.Client) *Admin {
	return &Admin{kadm: kadm.NewClient(client), wire: client, missed: map[TopicPartition]error{}, delays: map[TopicPartition]delayed.State{}}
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
