package handler

import (
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// When a switch fails, the source's clients have already moved here. They would stay for ever, because a client
// returns to its bootstrap address only when it gets no metadata. So until the next switch, a client that sends what
// only the source can serve is disconnected, and all brokers answer its Metadata requests with REBOOTSTRAP_REQUIRED
// (KIP-1102). Administrators and this cluster's own applications send no such request, and are served as before.

// SourceClients is the set of clients that wait here for a link's source. All brokers share the set,
// because a client may ask any broker for metadata.
type SourceClients interface {
	// NoteSourceClient adds a client to the set for a short time. It does not block.
	NoteSourceClient(host, principal, clientID string)
	// IsSourceClient says whether a client is in the set.
	IsSourceClient(host, principal, clientID string) bool
}

var errSentBack = errors.New("the switch was given up, so the client must return to its bootstrap address")

// sendBack gives a client of the source no metadata, and recognizes such clients by their other requests.
func (b *Broker) sendBack(img *metadata.Image, r *Request, handle Func) (kmsg.Response, error) {
	req, isMetadata := r.Body.(*kmsg.MetadataRequest)
	if applicationWaits(img.Link(), r.Body) {
		b.disconnectSourceClient(r)
	}
	if r.Header.Key == int16(kmsg.Fetch) && b.isSourceClient(r) {
		r.Conn.Misdirected = true // a franz-go consumer asks for metadata only after a fetch has failed
	}
	if !isMetadata || !b.isSourceClient(r) || onlyOwnTopics(img, req) {
		return handle(b, r)
	}
	r.Conn.Misdirected = true // this may be the connection to the bootstrap address, which must be resolved again
	const firstWithErrorCode = 13
	switch {
	case r.Conn.Traits.rebootstrapsWithoutBrokers:
		response, err := handle(b, r)
		if resp, ok := response.(*kmsg.MetadataResponse); ok {
			resp.Brokers = nil
		}
		return response, err
	case req.Version < firstWithErrorCode:
		return nil, errSentBack
	}
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	resp.ErrorCode = kerr.RebootstrapRequired.Code
	return resp, nil
}

// unknownBroker is a node id that a client does not find in its metadata.
const unknownBroker = math.MaxInt32

// needsUnknownCoordinator recognizes a client that looks here for a coordinator of the source, and would not leave a known broker.
func (b *Broker) needsUnknownCoordinator(r *Request, kind int8, key string) bool {
	l := b.Cluster.Image().Link()
	held := kind == groupCoordinator && l.Holds(key) || kind == transactionCoordinator && l.HoldsTransaction(key)
	return held && l.GaveUp() && r.Conn.Traits.staysWithKnownCoordinator && b.isSourceClient(r)
}

func (b *Broker) isSourceClient(r *Request) bool {
	return b.SourceClients != nil && b.SourceClients.IsSourceClient(r.Conn.RemoteHost, r.Conn.Principal, r.Header.ClientID)
}

// disconnectSourceClient closes the connection after the response if the switch was given up. That makes the client ask for metadata.
func (b *Broker) disconnectSourceClient(r *Request) {
	if b.SourceClients != nil && b.Cluster.Image().Link().GaveUp() && !b.FromNode(r.Conn, r.Header.ClientID) {
		b.SourceClients.NoteSourceClient(r.Conn.RemoteHost, r.Conn.Principal, r.Header.ClientID)
		r.Conn.Misdirected = true
	}
}

// applicationWaits is heldByLink without the requests that only administrators send.
func applicationWaits(l *metadata.Link, body kmsg.Request) bool {
	switch req := body.(type) {
	case *kmsg.DeleteGroupsRequest, *kmsg.OffsetDeleteRequest, *kmsg.AlterShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest:
		return false
	case *kmsg.OffsetFetchRequest:
		return req.RequireStable && heldByLink(l, body)
	}
	return heldByLink(l, body)
}

// onlyOwnTopics recognizes an application of this cluster that shares its address and client id with a client of the source.
func onlyOwnTopics(img *metadata.Image, req *kmsg.MetadataRequest) bool {
	return len(req.Topics) > 0 && !slices.ContainsFunc(req.Topics, func(asked kmsg.MetadataRequestTopic) bool {
		t := img.TopicByID(asked.TopicID)
		if t == nil && asked.Topic != nil {
			t = img.Topic(*asked.Topic)
		}
		return t == nil || img.IsShadow(t)
	})
}
