package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// decompressLimit bounds what a stored batch may decompress to. The bound does not depend on the memory of this
	// process, because another broker may have accepted the batch, and compaction has to see its keys.
	decompressLimit = 256 << 20
	// freelyDecompressed is what a batch may decompress to while others are decompressed. No ordinary batch takes more:
	// producers limit their batches by what the records take before compression.
	freelyDecompressed = 8 << 20
)

// WholeBatchLimit bounds what a batch may decompress to if it has to be in memory as a whole, in a process with that much
// memory (0: unknown). A batch that is recompressed is in memory up to three times: decompressed, renumbered, and compressed again.
func WholeBatchLimit(memory int64) int {
	if memory <= 0 {
		return decompressLimit
	}
	return int(min(max(memory/8, freelyDecompressed), decompressLimit))
}

// keepPayloadBytes bounds what a buffer keeps between batches.
const keepPayloadBytes = freelyDecompressed

// inflater decompresses for all logs of a manager. A batch of a few KB that becomes hundreds of MB is taken, as Kafka takes
// it, but only one at a time: what many clients send at once must not add up, neither in memory nor in time.
type inflater struct {
	// buffers are used again: memory of this size made anew for each batch would be cleared by the allocator first, and
	// collected soon.
	buffers sync.Pool
	// small and large hold a token for each batch that is being decompressed. A batch is large once it has turned out to
	// exceed freelyDecompressed. It then starts over, so that it holds neither memory nor a token while it waits.
	small, large chan struct{}
	// inspected has half as many tokens as small, and a batch with an Inspector takes one first. An inspection can keep its buffer
	// for long, and must leave buffers for the batches of other topics.
	inspected chan struct{}
	// produced bounds what a producer's batch may decompress to, if the batch has to be in memory as a whole.
	produced int
}

func newInflater(memory int64) *inflater {
	together := int64(decompressLimit)
	if memory > 0 {
		together = memory / 8
	}
	buffers := max(together/freelyDecompressed, 2)
	return &inflater{
		buffers: sync.Pool{New: func() any { return new([]byte) }}, produced: WholeBatchLimit(memory),
		small: make(chan struct{}, buffers), large: make(chan struct{}, 1), inspected: make(chan struct{}, buffers/2),
	}
}

// walk has visit read the records of a batch, which are unpacked piece by piece where the codec can. visit returns the
// stream's error, and is then called again from the first record if the batch is large. streamLimit bounds a batch that is
// unpacked piece by piece, and wholeLimit bounds any other. walk also returns the limit that applied.
func (in *inflater) walk(b protocol.Batch, streamLimit, wholeLimit int, visit func(*protocol.RecordStream) error) (limit int, _ error) {
	plain := b.Payload()
	if b.Codec() != protocol.None {
		err := streamInTurn(in.small, b, freelyDecompressed, visit)
		if errors.Is(err, protocol.ErrTooLarge) {
			err = streamInTurn(in.large, b, streamLimit, visit)
		}
		if !errors.Is(err, protocol.ErrNeedsMemory) {
			return streamLimit, err
		}
		whole, err := in.payload(b, wholeLimit)
		if err != nil {
			return wholeLimit, err
		}
		defer in.done(&whole)
		plain = whole.plain
	}
	s := protocol.OpenUnpacked(plain, b.Count())
	defer s.Close()
	return wholeLimit, visit(s)
}

func streamInTurn(turns chan struct{}, b protocol.Batch, limit int, visit func(*protocol.RecordStream) error) error {
	turns <- struct{}{}
	defer func() { <-turns }()
	s := protocol.OpenRecords(b, protocol.Limits{Total: limit, Memory: freelyDecompressed})
	defer s.Close()
	return visit(s)
}

// records unpacks the records of a batch, until done, and makes sure that all of them can be read.
func (in *inflater) records(b protocol.Batch) (payload, error) {
	if b.Count() == 0 {
		return payload{}, nil // cleaned before
	}
	p, err := in.payload(b, decompressLimit)
	if err != nil {
		return payload{}, err
	}
	r := protocol.OpenUnpacked(p.plain, b.Count())
	defer r.Close()
	for _, ok := r.Next(); ok; {
		_, ok = r.Next()
	}
	if r.Err() != nil {
		in.done(&p)
		return payload{}, r.Err()
	}
	return p, nil
}

// isUnreadable says whether err of a walk or of records means that nobody can read the batch.
func isUnreadable(err error) bool {
	return errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.InvalidRecord) || errors.Is(err, kerr.MessageTooLarge) ||
		errors.Is(err, kerr.UnsupportedCompressionType)
}

// scratchSlack is what a codec wants beyond the limit to see that a batch is not larger.
const scratchSlack = 1 << 20

// payload is what a batch decompressed to, until done.
type payload struct {
	plain   []byte
	buf     *[]byte // of the pool, for a small batch that is compressed
	scratch []byte  // vfs.Scratch, of a large batch
	rewrite []byte  // vfs.Scratch for the records of a large batch that are written anew
}

// payload decompresses b as a whole if need be. An error is the codec's: see protocol.Decompress.
func (in *inflater) payload(b protocol.Batch, limit int) (payload, error) {
	if b.Codec() == protocol.None {
		return payload{plain: b.Payload()}, nil
	}
	in.small <- struct{}{}
	p := payload{buf: in.buffers.Get().(*[]byte)}
	var err error
	p.plain, err = protocol.Decompress((*p.buf)[:0], b.Codec(), b.Payload(), freelyDecompressed)
	if errors.Is(err, protocol.ErrTooLarge) {
		in.done(&p)
		p = payload{}
		in.large <- struct{}{}
		if streamsBeyond(b, limit) {
			<-in.large
			return payload{}, protocol.ErrTooLarge
		}
		if p.scratch, err = vfs.Scratch(limit + scratchSlack); err != nil {
			<-in.large
			return payload{}, errScratch(err)
		}
		p.plain, err = protocol.Decompress(p.scratch[:0], b.Codec(), b.Payload(), limit)
	}
	if err != nil {
		in.done(&p)
		return payload{}, err
	}
	return p, nil
}

// streamsBeyond finds out that a batch decompresses to more than limit without holding it in memory. It is false for a
// batch that cannot be streamed, or that has an invalid record before the limit.
func streamsBeyond(b protocol.Batch, limit int) bool {
	if b.Codec() == protocol.Snappy {
		return false // A stream also calls a large block too large. Snappy declares the size of each block anyway.
	}
	s := protocol.OpenRecords(b, protocol.Limits{Total: limit, Memory: freelyDecompressed})
	defer s.Close()
	for _, ok := s.Next(); ok; {
		_, ok = s.Next()
	}
	return errors.Is(s.Err(), protocol.ErrTooLarge)
}

// buffer returns an empty buffer for n bytes, which lives until done.
func (p *payload) buffer(n int) ([]byte, error) {
	if p.scratch == nil || n == 0 {
		return make([]byte, 0, n), nil
	}
	var err error
	if p.rewrite, err = vfs.Scratch(n); err != nil {
		return nil, errScratch(err)
	}
	return p.rewrite[:0], nil
}

// errNoMemory says that there is none for a batch that decompresses to much.
var errNoMemory = errors.New("no memory for a batch that decompresses to much")

func errScratch(err error) error {
	return fmt.Errorf("storage: %w: %w: %w", kerr.UnknownServerError, errNoMemory, err)
}

// done gives back what payload took. Nothing may alias it any more.
func (in *inflater) done(p *payload) {
	switch {
	case p.scratch != nil:
		err := vfs.FreeScratch(p.scratch)
		if p.rewrite != nil {
			err = errors.Join(err, vfs.FreeScratch(p.rewrite))
		}
		if err != nil {
			panic("storage: " + err.Error()) // each was mapped, and is unmapped once
		}
		<-in.large
	case p.buf != nil:
		if cap(p.plain) <= keepPayloadBytes {
			*p.buf = p.plain
			in.buffers.Put(p.buf)
		}
		<-in.small
	}
}

// errPayload answers a payload that cannot be unpacked, and tells the producer why. Not CORRUPT_MESSAGE: the CRC was right,
// so the producer sent just that, and would send it again for ever.
func errPayload(err error, limit int) error {
	switch {
	case errors.Is(err, protocol.ErrTooLarge):
		return &InvalidRecordError{
			Err:     kerr.MessageTooLarge,
			Message: fmt.Sprintf("The records of the batch take more than %d MB when they are decompressed", limit>>20),
		}
	case errors.Is(err, kerr.CorruptMessage):
		return &InvalidRecordError{Err: kerr.InvalidRecord, Message: fmt.Sprintf("The records of the batch cannot be decompressed: %v", err)}
	}
	return err
}

// beginInspection comes before payload if the caller may keep the payload for long. If it has to wait, it does so within idle.
func (in *inflater) beginInspection(idle func(wait func())) {
	select {
	case in.inspected <- struct{}{}:
	default:
		idle(func() { in.inspected <- struct{}{} })
	}
}

// endInspection follows each beginInspection.
func (in *inflater) endInspection() { <-in.inspected }
