// Package fetching serves Fetch requests: it keeps the incremental fetch sessions, reads partitions,
// waits for records, and encodes the response.
//
// A request runs on the goroutine of its connection. A session belongs to one request at a
// time. The session's next request ends the wait of the previous request.
package fetching

import (
	"context"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// Options say what an Engine reads from.
type Options struct {
	Image      func() *metadata.Image
	Partitions *replication.Manager
	NodeID     int32
	// MaxBytes is fetch.max.bytes.
	MaxBytes int32
	// SessionSlots is max.incremental.fetch.session.cache.slots.
	SessionSlots int
	// MemoryLimit is the memory of the process, 0 if it is not known.
	MemoryLimit int64
	Now         func() time.Time
	Log         zerolog.Logger
	// Relay carries responses to the followers that ask for the bucket. It may be nil.
	Relay *relay.Relay
}

// Engine serves all fetches of one broker.
type Engine struct {
	Options
	sessions *sessionCache
}

// New returns an engine without sessions.
func New(o Options) *Engine {
	return &Engine{o, newSessionCache(o.SessionSlots, sessionEntries(o.MemoryLimit), o.Now)}
}

// CloseSession forgets a session, as if it had been evicted.
func (e *Engine) CloseSession(id int32) { e.sessions.remove(id) }

// Origin says where a request comes from.
type Origin struct {
	Client
	Listener string
	// IsLink says that the client is a link of another gregor cluster.
	IsLink bool
	// ReadsWaiting says that the client has asked for the records that wait for their delay, which a link gets in any case.
	ReadsWaiting bool
	// Ctx ends when the broker stops at once. Draining ends when it begins to shut down.
	Ctx, Draining context.Context
	// Polls limits the memory of requests that wait for records; nil for no limit.
	Polls Polls
	// StaleMetadata, if it is not nil, is true while the client should refresh its metadata. The
	// request that tells the client sets it to false.
	StaleMetadata *bool
	// ColdAsks belongs to the connection. If it is nil, no fetch waits for records that the consumer has missed.
	ColdAsks *ColdAsks
	// Meter counts the topics that a consumer reads. It may be nil.
	Meter *clients.Meter
}

// Polls limits the memory of long polls that name all their partitions.
type Polls interface {
	// MayWait is called at most once for a request, before the request waits for records. If the
	// result is false, the response is sent at once, and the connection's next request is delayed
	// instead, so that the client does not fetch in a tight loop.
	MayWait(delay time.Duration) bool
}

// Client provides the permissions and quotas of a request's sender.
type Client interface {
	// IsNode reports whether the client may call itself a replica.
	IsNode() bool
	// Authorize returns an error unless the client may read the partition. The session keeps
	// granted for the next call.
	Authorize(p Partition, replica bool, granted *Grant) error
	// Fault returns the error that a test wants for the partition.
	Fault(p Partition) error
	// Spend counts a response against the client's quota. False means that the client must wait.
	Spend(*Response) bool
	// Pause and Resume surround every wait for records.
	Pause()
	Resume()
}

// Partition is a partition as a request names it: by the topic's name or by its id.
type Partition struct {
	Topic   string
	TopicID metadata.ID
	Index   int32
}

// Grant is the state that the permission to read a partition depends on. The permission remains
// valid as long as the Grant is unchanged.
type Grant struct {
	ACLs    *metadata.ACLSet
	Client  access.Client
	Replica bool
}

// Serve handles the request that f has decoded. The response is valid until f is reset.
func (e *Engine) Serve(f *Call, from Origin) *Response {
	f.engine, f.from, f.Looks = e, from, 0
	f.resp.reset(f.req.Version)
	f.limits()
	if err := f.checkReplica(); err != nil {
		f.resp.ErrorCode = protocol.Code(err)
		return &f.resp
	}
	if f.promptsRefresh() {
		f.resp.ErrorCode = kerr.FetchSessionTopicIDError.Code
		return &f.resp
	}
	f.applyRelayMode()
	s, err := e.sessions.open(f)
	if err != nil {
		f.resp.ErrorCode = protocol.Code(err)
		return &f.resp
	}
	err = s.poll(f)
	f.cold.End()
	if f.coldErrors = nil; err != nil {
		f.resp.dropResults()
		f.resp.ErrorCode, f.resp.SessionID = protocol.Code(err), s.id
	}
	from.ColdAsks.forgetServed(f.resp.results)
	f.resp.count(from.Meter)
	if f.relayMode != 0 {
		f.sendThroughBucket()
	}
	return &f.resp
}
