package rest

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
)

// CallName is the name of the inter-broker calls that Server.Answer handles.
const CallName = "SchemaRegistry"

// forwardCall passes a client's request to the leader of the topic.
var forwardCall = rpc.DefineAs[envelope, enveloped](rpc.Flat, CallName)

type envelope struct {
	Args *call `json:"args"`
	// Other replaces Args in a request to the leader of another partition than 0.
	Other *partitionRequest `json:"other,omitempty"`
}

type enveloped struct {
	Results *reply `json:"results"`
}

func (s *calls) there(ctx context.Context, leader int32, c *call) (reply, error) {
	out, err := forwardCall.Ask(ctx, s.router, leader, envelope{Args: c})
	switch {
	case err != nil:
		return reply{}, fmt.Errorf("broker %d: %w", leader, err)
	case out.Results == nil:
		return reply{}, fmt.Errorf("broker %d: an empty answer", leader)
	}
	return *out.Results, nil
}

// handleForwarded responds to another broker, as the leader or not at all.
func (s *calls) handleForwarded(ctx context.Context, m envelope) (enveloped, error) {
	if m.Other != nil {
		r, err := s.handlePartitionRequest(ctx, m.Other)
		return enveloped{&r}, err
	}
	if m.Args == nil {
		return enveloped{}, kerr.InvalidRequest
	}
	if leader, _ := s.Image().Topic(Topic).LeaderOf(0); leader != s.NodeID {
		return enveloped{}, kerr.NotLeaderForPartition
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, kerr.RequestTimedOut)
	defer cancel()
	r, err := s.here(ctx, m.Args)
	return enveloped{&r}, err
}
