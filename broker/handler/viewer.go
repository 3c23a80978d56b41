package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// Viewer is a user who is not connected through the Kafka protocol, and on whose behalf
// this broker sends requests: the reader of a web page.
type Viewer = auth.Requester

// viewerClientID is what requests in the name of a viewer say who they are.
const viewerClientID = "gregor-console"

// AskFor has a broker of the cluster handle a request, in the version that the request specifies,
// with the permissions of a viewer. This broker checks the permissions, because the other brokers
// see only this broker's identity. The response belongs to the caller.
func (b *Broker) AskFor(ctx context.Context, who Viewer, node int32, req kmsg.Request) (resp kmsg.Response, _ error) {
	buffer, clientID, forPeer := new([]byte), viewerClientID, req
	if fetch, ok := req.(protocol.BufferedFetch); ok {
		if req, buffer = fetch.FetchRequest, fetch.Buffer; fetch.Waiting {
			clientID = delayed.ReadingWaiting(clientID)
		}
	}
	api := b.API(req.Key())
	if api == nil || !api.Serves(req.GetVersion()) {
		return nil, fmt.Errorf("%s: %w", apiname.Of(req.Key()), kerr.UnsupportedVersion)
	}
	r := b.NewRequest()
	defer r.Release()
	r.Header.Key, r.Header.Version, r.Header.ClientID = req.Key(), req.GetVersion(), clientID
	r.Conn = &ConnInfo{Listener: b.interBroker, Address: who.Address, RemoteHost: who.Address.String(), Principal: who.Principal.String(), Groups: who.Groups}
	r.Body, r.Principal, r.Ctx, r.Draining = req, who.Principal, ctx, ctx
	r.change = b.changeOf(r)
	defer func() {
		b.logChange(r, resp)
		b.countViewersWrite(r.Conn, req, resp)
	}()
	gate, next := api.gate, api.handle
	if node != b.NodeID {
		if b.Peers == nil {
			return nil, kerr.BrokerNotAvailable
		}
		next = func(b *Broker, r *Request) (kmsg.Response, error) {
			if clientID != viewerClientID { // only the wrapper says that waiting records are wanted
				return b.Peers.Request(r.Ctx, node, forPeer)
			}
			return b.Peers.Request(r.Ctx, node, r.Body)
		}
	}
	if api.decode != nil { // the hot requests, whose gates know only what came off the wire
		gate = gateRecords
		if node == b.NodeID {
			next = func(b *Broker, r *Request) (kmsg.Response, error) { return api.handleCopied(b, r, req, buffer) }
		}
	}
	if b.Access == nil {
		return next(b, r)
	}
	r.beginAccess(b.Access)
	defer r.endAccess()
	return gate(b, r, next)
}

// gateRecords refuses a viewer's Produce or Fetch as a whole where one of its topics is denied.
func gateRecords(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	unauthorized := false
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		for _, t := range req.Topics {
			unauthorized = unauthorized || !r.mayProduce(t.Topic)
		}
	case *kmsg.FetchRequest:
		for _, t := range req.Topics {
			unauthorized = unauthorized || !r.Allows(toReadTopic, t.Topic)
		}
	}
	if unauthorized {
		return nil, kerr.TopicAuthorizationFailed
	}
	return next(b, r)
}

// handleCopied serves a request whose handler works on memory that lasts as long as the
// request, and copies the answer out of it. Records go into buffer.
func (a *API) handleCopied(b *Broker, r *Request, req kmsg.Request, buffer *[]byte) (kmsg.Response, error) {
	if err := a.Decode(r, req.AppendTo(nil)); err != nil {
		return nil, err
	}
	resp, err := a.handle(b, r)
	if err != nil || resp == nil {
		return nil, err
	}
	out := req.ResponseKind()
	records, ok := resp.(RecordsResponse)
	if !ok {
		return out, out.ReadFrom(resp.AppendTo(nil))
	}
	head, splices := records.AppendFrame(nil, 0)
	frame := (*buffer)[:0]
	from := 0
	for _, s := range splices {
		frame = append(frame, head[from:s.At]...)
		if frame, err = s.Slice.AppendTo(frame); err != nil {
			return nil, err
		}
		from = s.At
	}
	frame = append(frame, head[from:]...)
	*buffer = frame
	const size = 4 // which stands before what ReadResponse wants
	_, err = protocol.ReadResponse(frame[size:], out)
	return out, err
}

// MayWatch reports whether a viewer may see what was returned to clients. That requires
// permission to describe the cluster.
func (b *Broker) MayWatch(who Viewer) bool {
	if b.Access == nil {
		return true
	}
	client := access.ClientOf(who)
	return b.Access.Decide(client, access.Question{Operation: toDescribeCluster.operation, Type: toDescribeCluster.on, Name: metadata.ACLClusterName}).Allowed
}

// Seen returns a function that reports whether a viewer may see a topic, or nil if all
// viewers may. The checks are not written to the audit log.
func (b *Broker) Seen(who Viewer) func(topic string) bool {
	if b.Access == nil {
		return nil
	}
	client := access.ClientOf(who)
	return func(topic string) bool {
		return b.Access.Decide(client, access.Question{Operation: toDescribeTopic.operation, Type: toDescribeTopic.on, Name: topic}).Allowed
	}
}
