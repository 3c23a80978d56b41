package cli

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/protocol"
)

// A Produce response says why records were rejected, and which ones (KIP-467). franz-go drops both, and has no hook for them. So a
// Producer reads along on its connections.

// rejectedRecord is the error of a record, with the broker's reason.
type rejectedRecord struct {
	error
	reason string
	// isCause is false for a record that has failed only because of its batch.
	isCause bool
}

func (r *rejectedRecord) Unwrap() error { return r.error }

// CausedRejection reports whether an error of Producer.Send belongs to a record that the broker has named as invalid.
func CausedRejection(err error) bool {
	rejected, ok := errors.AsType[*rejectedRecord](err)
	return ok && rejected.isCause
}

// rejections has the last rejected batch of each partition of one topic. It is an option for Session.Connect.
type rejections struct {
	kgo.Opt

	mu      sync.Mutex
	batches map[int32]*rejectedBatch
}

type rejectedBatch struct {
	response kmsg.ProduceResponseTopicPartition
	// explained counts the records that have failed since. The client fails a partition's records in their order.
	explained int32
}

func newRejections() *rejections {
	return &rejections{Opt: kgo.WithHooks(), batches: map[int32]*rejectedBatch{}}
}

func (r *rejections) note(resp *kmsg.ProduceResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorMessage == nil || kerr.IsRetriable(kerr.ErrorForCode(p.ErrorCode)) {
				continue
			}
			// The response for a later batch can arrive before the client has failed the records of this one.
			if earlier := r.batches[p.Partition]; earlier == nil || earlier.hasNamedCause() {
				r.batches[p.Partition] = &rejectedBatch{response: p}
			}
		}
	}
}

func (b *rejectedBatch) hasNamedCause() bool {
	return len(b.response.ErrorRecords) == 0 || b.explained > b.response.ErrorRecords[0].RelativeOffset
}

// explain adds the broker's reason to the error of a record, if there is a reason.
func (r *rejections) explain(record *kgo.Record, err error) error {
	if err == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	batch := r.batches[record.Partition]
	if batch == nil || !errors.Is(err, kerr.ErrorForCode(batch.response.ErrorCode)) {
		return err
	}
	index := batch.explained
	batch.explained++
	for _, named := range batch.response.ErrorRecords {
		if named.RelativeOffset == index && named.ErrorMessage != nil {
			return &rejectedRecord{error: err, reason: *named.ErrorMessage, isCause: true}
		}
	}
	return &rejectedRecord{error: err, reason: *batch.response.ErrorMessage}
}

// watchRejections returns dial itself, unless the options are those of a Producer.
func watchRejections(dial secure.DialFunc, opts []kgo.Opt) secure.DialFunc {
	for _, opt := range opts {
		if r, ok := opt.(*rejections); ok {
			return func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &produceConn{Conn: conn, rejections: r}, nil
			}
		}
	}
	return dial
}

// produceConn relies on two habits of franz-go: it writes each request at once, and has connections only for Produce. The
// responses to a new SASL authentication on such a connection read as if they had no topics.
type produceConn struct {
	net.Conn
	rejections *rejections
	// version is that of the Produce requests, or 0 before the first one.
	version atomic.Int32
	// received is the start of a response. The client's limit on responses bounds it.
	received []byte
}

const frameSizeBytes = 4

func (c *produceConn) Write(request []byte) (int, error) {
	header, _, err := protocol.ReadHeader(request[min(frameSizeBytes, len(request)):])
	if err == nil && header.Key == kmsg.Produce.Int16() {
		c.version.Store(int32(header.Version))
	}
	return c.Conn.Write(request)
}

func (c *produceConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if version := c.version.Load(); version != 0 {
		c.received = append(c.received, b[:n]...)
		c.noteResponses(int16(version))
	}
	return n, err
}

func (c *produceConn) noteResponses(version int16) {
	for len(c.received) >= frameSizeBytes {
		size, rest := binary.BigEndian.Uint32(c.received), c.received[frameSizeBytes:]
		if int64(len(rest)) < int64(size) {
			return
		}
		resp := &kmsg.ProduceResponse{Version: version}
		if _, err := protocol.ReadResponse(rest[:size], resp); err == nil { // The client reports an unreadable response.
			c.rejections.note(resp)
		}
		c.received = rest[size:]
	}
}
