package inflate

import (
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// StoredLimit bounds what a stored batch may decompress to. The bound does not depend on the memory of this
	// process, because another broker may have accepted the batch, and compaction has to see its keys.
	StoredLimit = 256 << 20
	// freelyDecompressed is what a batch may decompress to while others are decompressed. No ordinary batch takes more:
	// producers limit their batches by what the records take before compression.
	freelyDecompressed = 8 << 20
)

// WholeBatchLimit bounds what a batch may decompress to if it has to be in memory as a whole, in a process with that much
// memory (0: unknown). A batch that is recompressed is in memory up to three times: decompressed, renumbered, and compressed again.
func WholeBatchLimit(memory int64) int {
	if memory <= 0 {
		return StoredLimit
	}
	return int(min(max(memory/8, freelyDecompressed), StoredLimit))
}

// keepPayloadBytes bounds what a buffer keeps between batches.
const keepPayloadBytes = freelyDecompressed

// Inflater decompresses for all logs of a manager. A batch of a few KB that becomes hundreds of MB is taken, as Kafka takes
// it, but only one at a time: what many clients send at once must not add up, neither in memory nor in time.
type Inflater struct {
	// buffers are used again: memory of this size made anew for each batch would be cleared by the allocator first, and
	// collected soon.
	buffers sync.Pool
	// small and large hold a token for each batch that is being decompressed. A batch is large once it has turned out to
	// exceed freelyDecompressed. It then starts over, so that it holds neither memory nor a token while it waits.
	small, large chan struct{}
	// inspected has half as many tokens as small, and a batch with an Inspector takes one first. An inspection can keep its buffer
	// for long, and must leave buffers for the batches of other topics.
	inspected chan struct{}
	// ProducedLimit bounds what a producer's batch may decompress to, if the batch has to be in memory as a whole.
	ProducedLimit int
}

func New(memory int64) *Inflater {
	together := int64(StoredLimit)
	if memory > 0 {
		together = memory / 8
	}
	buffers := max(together/freelyDecompressed, 2)
	return &Inflater{
		buffers: sync.Pool{New: func() any { return new([]byte) }}, ProducedLimit: WholeBatchLimit(memory),
		small: make(chan struct{}, buffers), large: make(chan struct{}, 1), inspected: make(chan struct{}, buffers/2),
	}
}

// Walk has visit read the records of a batch, which are unpacked piece by piece where the codec can. visit returns the
// stream's error, and is then called again from the first record if the batch is large. streamLimit bounds a batch that is
// unpacked piece by piece, and wholeLimit bounds any other. walk also returns the limit that applied.
func (in *Inflater) Walk(b protocol.Batch, streamLimit, wholeLimit int, visit func(*protocol.RecordStream) error) (limit int, _ error) {
	plain := b.Payload()
	if b.Codec() != protocol.None {
		err := streamInTurn(in.small, b, freelyDecompressed, visit)
		if errors.Is(err, protocol.ErrTooLarge) {
			err = streamInTurn(in.large, b, streamLimit, visit)
		}
		if !errors.Is(err, protocol.ErrNeedsMemory) {
			return streamLimit, err
		}
		whole, err := in.Decompress(b, wholeLimit)
		if err != nil {
			return wholeLimit, err
		}
		defer in.Done(&whole)
		plain = whole.Plain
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

// Records unpacks the records of a batch, until Done, and makes sure that all of them can be read.
func (in *Inflater) Records(b protocol.Batch) (Payload, error) {
	if b.Count() == 0 {
		return Payload{}, nil // cleaned before
	}
	p, err := in.Decompress(b, StoredLimit)
	if err != nil {
		return Payload{}, err
	}
	r := protocol.OpenUnpacked(p.Plain, b.Count())
	defer r.Close()
	for _, ok := r.Next(); ok; {
		_, ok = r.Next()
	}
	if r.Err() != nil {
		in.Done(&p)
		return Payload{}, r.Err()
	}
	return p, nil
}

// IsUnreadable says whether err of a walk or of records means that nobody can read the batch.
func IsUnreadable(err error) bool {
	return errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.InvalidRecord) || errors.Is(err, kerr.MessageTooLarge) ||
		errors.Is(err, kerr.UnsupportedCompressionType)
}

// scratchSlack is what a codec wants beyond the limit to see that a batch is not larger.
const scratchSlack = 1 << 20

// Payload is what a batch decompressed to, until Done.
type Payload struct {
	Plain   []byte
	buf     *[]byte // of the pool, for a small batch that is compressed
	scratch []byte  // vfs.Scratch, of a large batch
	rewrite []byte  // vfs.Scratch for the records of a large batch that are written anew
}

// Decompress decompresses b as a whole if need be. An error is the codec's: see protocol.Decompress.
func (in *Inflater) Decompress(b protocol.Batch, limit int) (Payload, error) {
	if b.Codec() == protocol.None {
		return Payload{Plain: b.Payload()}, nil
	}
	in.small <- struct{}{}
	p := Payload{buf: in.buffers.Get().(*[]byte)}
	var err error
	p.Plain, err = protocol.Decompress((*p.buf)[:0], b.Codec(), b.Payload(), freelyDecompressed)
	if errors.Is(err, protocol.ErrTooLarge) {
		in.Done(&p)
		p = Payload{}
		in.large <- struct{}{}
		if streamsBeyond(b, limit) {
			<-in.large
			return Payload{}, protocol.ErrTooLarge
		}
		if p.scratch, err = vfs.Scratch(limit + scratchSlack); err != nil {
			<-in.large
			return Payload{}, errScratch(err)
		}
		p.Plain, err = protocol.Decompress(p.scratch[:0], b.Codec(), b.Payload(), limit)
	}
	if err != nil {
		in.Done(&p)
		return Payload{}, err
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

// Buffer returns an empty buffer for n bytes, which lives until Done.
func (p *Payload) Buffer(n int) ([]byte, error) {
	if p.scratch == nil || n == 0 {
		return make([]byte, 0, n), nil
	}
	var err error
	if p.rewrite, err = vfs.Scratch(n); err != nil {
		return nil, errScratch(err)
	}
	return p.rewrite[:0], nil
}

// ErrNoMemory says that there is none for a batch that decompresses to much.
var ErrNoMemory = errors.New("no memory for a batch that decompresses to much")

func errScratch(err error) error {
	return fmt.Errorf("storage: %w: %w: %w", kerr.UnknownServerError, ErrNoMemory, err)
}

// Done gives back what Decompress took. Nothing may alias it any more.
func (in *Inflater) Done(p *Payload) {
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
		if cap(p.Plain) <= keepPayloadBytes {
			*p.buf = p.Plain
			in.buffers.Put(p.buf)
		}
		<-in.small
	}
}

// BeginInspection comes before Decompress if the caller may keep the payload for long. If it has to wait, it does so within idle.
func (in *Inflater) BeginInspection(idle func(wait func())) {
	select {
	case in.inspected <- struct{}{}:
	default:
		idle(func() { in.inspected <- struct{}{} })
	}
}

// EndInspection follows each BeginInspection.
func (in *Inflater) EndInspection() { <-in.inspected }
