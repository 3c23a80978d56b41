package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/internal/rpc"
)

// Envelope (58), version 0 (KIP-590). Kafka's brokers put the requests of clients
// in it that only the controller may answer. Here it carries what a node asks of
// the one that is controller in gregor's own form, see controller.Call; nodes
// that run no broker are asked at the controllers' own listener.
//
// It is for the other nodes: clients get CLUSTER_AUTHORIZATION_FAILED, and ApiVersions
// does not name it. The exception is a call of gregor's commands; see package admincall.
func envelope(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.EnvelopeRequest)
	resp := req.ResponseKind().(*kmsg.EnvelopeResponse)
	switch {
	case b.isAdminCall(r):
		var err error
		if resp.ResponseData, err = b.adminCall(r, req.RequestData); err != nil {
			return nil, err
		}
	case b.Calls == nil || !b.atControllers && !b.mayActAsNode(r):
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	default:
		resp.ResponseData = b.Calls(r.Ctx, req.RequestData)
	}
	return resp, nil
}

func (b *Broker) isAdminCall(r *Request) bool {
	return b.AdminCalls != nil && string(r.Body.(*kmsg.EnvelopeRequest).RequestPrincipal) == admincall.Name
}

// adminCall may take long. It ends when the client hangs up, as an HTTP request does, or when the broker shuts down.
func (b *Broker) adminCall(r *Request, call []byte) ([]byte, error) {
	client := r.Client
	ctx, stop := rpc.WhilePolled(r.Ctx, func() bool { return client == nil || !client.HungUp() })
	defer stop()
	if r.Draining != nil {
		defer context.AfterFunc(r.Draining, stop)()
	}
	r.Pause()
	defer r.Resume()
	return b.AdminCalls(ctx, auth.Requester{Principal: r.Principal, Address: r.Conn.Address.Unmap().WithZone(""), Groups: r.Conn.Groups}, call)
}

// gateEnvelope lets nodes in that the controllers' listener knows as such. An admin call needs the permission of its route.
func gateEnvelope(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	if b.atControllers && r.Conn.FromNodes || b.isAdminCall(r) {
		return next(b, r)
	}
	return needs(toActForCluster)(b, r, next)
}
