package cli

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// Admin is kadm's client, extended to send raw requests too, because some responses
// contain more information than kadm exposes.
type Admin struct {
	*kadm.Client
	wire *kgo.Client
	// missed are the partitions that OffsetsAt left out, each with the reason.
	missed  map[TopicPartition]error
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
	return &Admin{Client: kadm.NewClient(client), wire: client, missed: map[TopicPartition]error{}}
}

// Request implements kmsg.Requestor.
func (a *Admin) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return a.Limited(a.wire).Request(ctx, req)
}

// ErrorFor implements requests.Client.
func (*Admin) ErrorFor(code int16, message *string) error { return Refusal(code, message) }

// ErrUnanswered means that a response omits an item that was requested.
var ErrUnanswered = errors.New("The broker's response lacks the requested item.")

// Pause waits for a while, and reports whether the command continues.
func Pause(ctx context.Context, d time.Duration) bool { return backoff.Sleep(ctx, d) == nil }

// Wire is the client below. Its requests have no timeout: see Limited.
func (a *Admin) Wire() *kgo.Client { return a.wire }
