package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/schema/registry"
)

// CallName is the name of the inter-broker calls that Server.Answer handles.
const CallName = "SchemaRegistry"

// forwardCall passes a client's request to the leader of the topic.
var forwardCall = rpc.DefineAs[envelope, enveloped](rpc.Flat, CallName)

type envelope struct {
	Args *call `json:"args"`
	// CheckedArgs replaces Args for a call that only ACLs of subjects allow. A broker of version 0.3.0 would
	// ignore call.Client and serve all subjects. It rejects an envelope without Args. COMPAT(0.3)
	CheckedArgs *call `json:"checkedArgs,omitempty"`
	// Other replaces Args in a request to the leader of another partition than 0. Releases up to 0.4.0 reject it. COMPAT(0.4)
	Other *partitionRequest `json:"other,omitempty"`
}

type enveloped struct {
	Results *reply `json:"results"`
}

func (s *calls) there(ctx context.Context, leader int32, c *call) (reply, error) {
	m := envelope{Args: c}
	if c.bySubjectOnly {
		m.Args, m.CheckedArgs = nil, c
	}
	out, err := forwardCall.Ask(ctx, s.router, leader, m)
	switch {
	case errors.Is(err, rpc.ErrUnknownCall): // COMPAT(0.1)
		return failed(&registry.Error{Code: 50003, Message: fmt.Sprintf("broker %d leads the schema registry and is of a release without one", leader)}), nil
	case errors.Is(err, kerr.InvalidRequest) && c.bySubjectOnly:
		return failed(&registry.Error{Code: 50003, Message: fmt.Sprintf("broker %d leads the schema registry and does not know ACLs of subjects: upgrade that broker", leader)}), nil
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
	c := cmp.Or(m.Args, m.CheckedArgs)
	if c == nil {
		return enveloped{}, kerr.InvalidRequest
	}
	if leader, _ := s.Image().Topic(Topic).LeaderOf(0); leader != s.NodeID {
		return enveloped{}, kerr.NotLeaderForPartition
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, kerr.RequestTimedOut)
	defer cancel()
	r, err := s.here(ctx, c)
	return enveloped{&r}, err
}
