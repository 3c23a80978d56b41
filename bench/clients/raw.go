package clients

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/protocol"
)

// RawConn is a connection with blocking system calls: the client that costs
// least.
type RawConn struct {
	fd   int
	buf  []byte // what was read ahead
	tmp  [1024]byte
	sink []byte
}

func DialRaw(addr string) (*RawConn, error) {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err = syscall.Connect(fd, &syscall.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}); err == nil {
		err = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	}
	if err != nil {
		_ = syscall.Close(fd)
		return nil, err
	}
	tv := syscall.NsecToTimeval(int64(60 * time.Second))
	if err := syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &tv); err != nil {
		return nil, err
	}
	return &RawConn{fd: fd, sink: make([]byte, 1<<20)}, nil
}

func (c *RawConn) Close() { _ = syscall.Close(c.fd) }

func (c *RawConn) Write(p []byte) error {
	for len(p) > 0 {
		n, err := syscall.Write(c.fd, p)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// read reads exactly len(p) bytes, and a little ahead.
func (c *RawConn) read(p []byte) error {
	for len(p) > 0 {
		if len(c.buf) == 0 {
			n, err := syscall.Read(c.fd, c.tmp[:])
			if errors.Is(err, syscall.EINTR) {
				continue
			}
			if err != nil {
				return err
			}
			if n == 0 {
				return io.ErrUnexpectedEOF
			}
			c.buf = c.tmp[:n]
		}
		n := copy(p, c.buf)
		p, c.buf = p[n:], c.buf[n:]
	}
	return nil
}

func (c *RawConn) ReadN(n int) ([]byte, error) {
	p := make([]byte, n)
	return p, c.read(p)
}

// discard drops n bytes in the kernel: with MSG_TRUNC they are not copied.
func (c *RawConn) discard(n int) error {
	ahead := min(n, len(c.buf))
	c.buf = c.buf[ahead:]
	n -= ahead
	for n > 0 {
		m, _, err := syscall.Recvfrom(c.fd, c.sink[:min(n, len(c.sink))], syscall.MSG_TRUNC|syscall.MSG_DONTWAIT)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if errors.Is(err, syscall.EAGAIN) {
			machine.SleepUntil(time.Now().Add(machine.Nap))
			continue
		}
		if err != nil {
			return err
		}
		if m == 0 {
			return io.ErrUnexpectedEOF
		}
		n -= m
	}
	return nil
}

// frame reads a whole response without its size.
func (c *RawConn) frame() ([]byte, error) {
	var size [4]byte
	if err := c.read(size[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > 1<<20 {
		return nil, fmt.Errorf("response of %d bytes", n)
	}
	p := make([]byte, n)
	return p, c.read(p)
}

// Shape is what produce requests look like.
type Shape struct {
	Records    int // in a batch
	ValueBytes int
	Batches    int // in a request, each for another partition
	Partitions int // that are written to
	// FirstPartition is where they begin.
	FirstPartition int
	// Requests is how many different requests the load repeats, or 0 for the usual number.
	Requests int
	Codec    protocol.Codec
	// Recorded are batches of a real client. If set, they replace records, ValueBytes and codec.
	Recorded []protocol.Batch
	// Transactional is the producer's transactional id, "" for none.
	Transactional string
}

// Load is a set of encoded produce requests that are sent again and again, with
// new sequences.
type Load struct {
	Shape
	Topic      string
	Frames     []Frame
	BatchBytes int // of the first; uncompressed all are equal
	// PlainBytes is what one frame carries before compression, WireBytes what
	// of its batches is stored, both on average.
	PlainBytes, WireBytes int64
}

type Frame struct {
	Bytes   []byte
	Batches []protocol.Batch // within bytes
	parts   []int            // which partition each is for
}

// Payload is text like JSON that compresses about 4 to 1.
func Payload(n int, rng *rand.Rand) []byte {
	words := []string{"order", "customer", "amount", "currency", "status", "shipped", "created", "warehouse", "priority", "country"}
	p := []byte(`{`)
	for len(p) < n {
		p = fmt.Appendf(p, `"%s_%s":{"id":"%08x","value":%d,"state":"%s"},`,
			words[rng.IntN(len(words))], words[rng.IntN(len(words))], rng.Uint32(), rng.IntN(1000), words[rng.IntN(len(words))])
	}
	return p[:n]
}

// Distinct is how many different requests a load usually repeats.
const Distinct = 6

func NewLoad(topic string, sh Shape) (*Load, error) {
	l := &Load{Shape: sh, Topic: topic}
	rng := rand.New(rand.NewPCG(1, 2))
	now := time.Now().UnixMilli()
	next := 0
	requests := cmp.Or(sh.Requests, Distinct)
	for i := range requests {
		req := kmsg.NewPtrProduceRequest()
		req.Version = 12
		req.Acks, req.TimeoutMillis = -1, 30000
		if sh.Transactional != "" {
			req.TransactionID = &sh.Transactional
		}
		t := kmsg.NewProduceRequestTopic()
		t.Topic = topic
		f := Frame{}
		var batches [][]byte
		for range sh.Batches {
			b := sh.batch(next, now, rng)
			batches = append(batches, b)
			l.WireBytes += int64(len(b))
			p := kmsg.NewProduceRequestTopicPartition()
			p.Partition, p.Records = int32(sh.FirstPartition+next%sh.Partitions), b
			f.parts = append(f.parts, next%sh.Partitions)
			next++
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
		f.Bytes = Encode(req, int32(i))
		at := 0
		for _, b := range batches { // they follow each other in the frame, in order
			j := indexFrom(f.Bytes, b[:61], at)
			if j < 0 {
				return nil, errors.New("batch not found in its own request")
			}
			f.Batches = append(f.Batches, f.Bytes[j:j+len(b)])
			at = j + len(b)
		}
		l.Frames = append(l.Frames, f)
	}
	l.BatchBytes = len(l.Frames[0].Batches[0])
	l.WireBytes /= int64(requests)
	l.PlainBytes = int64(sh.Batches) * int64(sh.Records) * int64(sh.ValueBytes)
	return l, nil
}

// batch returns batch number i of a load.
func (sh Shape) batch(i int, now int64, rng *rand.Rand) []byte {
	if sh.Recorded != nil {
		return sh.Recorded[i%len(sh.Recorded)]
	}
	records := make([]protocol.Record, sh.Records)
	for k := range records {
		records[k] = protocol.Record{OffsetDelta: int32(k), Value: Payload(sh.ValueBytes, rng)}
	}
	return protocol.AppendBatch(nil, protocol.BatchParams{
		BaseTimestamp: now, Codec: sh.Codec, LeaderEpoch: -1, Transactional: sh.Transactional != "",
		Producer: &protocol.Producer{ID: 0, Epoch: 0, BaseSequence: 0},
	}, records)
}

func indexFrom(p, sub []byte, at int) int {
	for ; at+len(sub) <= len(p); at++ {
		if string(p[at:at+len(sub)]) == string(sub) {
			return at
		}
	}
	return -1
}

// Producer sends a load as an idempotent producer does, five requests in
// flight.
type Producer struct {
	L     *Load
	C     *RawConn
	ID    int64
	Epoch int16
	Seq   []int32
	// Floor is set where nobody looks at the answers.
	Floor bool
}

const InFlight = 5

func NewProducer(s *brokers.Subject, l *Load) (*Producer, error) {
	p := &Producer{L: l, Seq: make([]int32, l.Partitions)}
	var err error
	if s.Broker == nil {
		p.Floor = true
	} else if p.ID, p.Epoch, err = s.ProducerID(l.Transactional); err != nil {
		return nil, err
	}
	if p.C, err = DialRaw(s.Addr); err != nil {
		return nil, err
	}
	if p.Floor {
		err = p.C.Write(fmt.Appendf(nil, "produce %d %d %s\n", l.Batches, 64, s.Dir))
	}
	return p, err
}

// Stamp gives the frame's batches the producer's identity and sequences.
func (p *Producer) Stamp(f *Frame) {
	for i, b := range f.Batches {
		binary.BigEndian.PutUint64(b[43:], uint64(p.ID))
		binary.BigEndian.PutUint16(b[51:], uint16(p.Epoch))
		binary.BigEndian.PutUint32(b[53:], uint32(p.Seq[f.parts[i]]))
		p.Seq[f.parts[i]] += b.Count()
		b.ResetCRC()
	}
}

// Run sends n requests and reads all answers.
func (p *Producer) Run(n int) error {
	out := 0
	for i := range n {
		if out == InFlight {
			if err := p.Answer(); err != nil {
				return err
			}
			out--
		}
		f := &p.L.Frames[i%len(p.L.Frames)]
		p.Stamp(f)
		if err := p.C.Write(f.Bytes); err != nil {
			return err
		}
		out++
	}
	for ; out > 0; out-- {
		if err := p.Answer(); err != nil {
			return err
		}
	}
	return nil
}

func (p *Producer) Answer() error {
	b, err := p.C.frame()
	if err != nil || p.Floor {
		return err
	}
	return produced(b)
}

// produced says what a Produce v12 response says went wrong.
func produced(b []byte) error {
	resp := kmsg.ProduceResponse{Version: 12}
	if err := decode(b, &resp); err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := brokers.Failed("Produce", p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// Consumer reads a topic from its beginning to its end as one that assigns
// partitions itself does, without a session.
type Consumer struct {
	C       *RawConn
	frame   []byte
	at      []int // where in the frame the offset of each partition stands
	Offsets []int64
	first   int // the partition of offsets[0]
	end     int64
	batch   int // Bytes of each batch
	records int
	Bytes   int64
}

const FetchMaxBytes = 57671680 // fetch.max.bytes of the Java consumer, 50 MiB + 5 MiB

func NewConsumer(s *brokers.Subject, l *Load, end int64, partitionMax int) (*Consumer, error) {
	c := &Consumer{Offsets: make([]int64, l.Partitions), first: l.FirstPartition, end: end, batch: l.BatchBytes, records: l.Records}
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.ReplicaID = -1
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, FetchMaxBytes
	req.SessionID, req.SessionEpoch = 0, -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = l.Topic
	const mark = 0x1122334455667700
	for i := range l.Partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset = int32(c.first+i), -1, -1, -1
		p.FetchOffset, p.PartitionMaxBytes = mark+int64(i), int32(partitionMax)
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	c.frame = Encode(req, 7)
	for i := range l.Partitions {
		at := indexFrom(c.frame, binary.BigEndian.AppendUint64(nil, uint64(mark+i)), 0)
		if at < 0 {
			return nil, errors.New("offset not found in its own request")
		}
		c.at = append(c.at, at)
	}
	var err error
	c.C, err = DialRaw(s.Addr)
	return c, err
}

// Run reads until all partitions are at their end.
func (c *Consumer) Run() error {
	for !c.done() {
		if err := c.Fetch(); err != nil {
			return err
		}
	}
	return nil
}

var ErrNoBatch = errors.New("fetch: no whole batch in a response")

func (c *Consumer) Fetch() error {
	for i, at := range c.at {
		binary.BigEndian.PutUint64(c.frame[at:], uint64(c.Offsets[i]))
	}
	if err := c.C.Write(c.frame); err != nil {
		return err
	}
	return c.response()
}

func (c *Consumer) done() bool {
	for _, o := range c.Offsets {
		if o < c.end {
			return false
		}
	}
	return true
}

// response reads a Fetch v12 response and drops its records in the kernel.
func (c *Consumer) response() error {
	r := fieldReader{c: c.C}
	r.skip(4 + 4 + 1) // size, correlation id, tags
	r.skip(4)         // throttle
	if code := r.int(2); code != 0 && r.err == nil {
		return fmt.Errorf("fetch: error %d", code)
	}
	r.skip(4) // session
	progress := false
	for topics := r.uvarint() - 1; topics > 0 && r.err == nil; topics-- {
		r.skip(r.uvarint() - 1) // name
		for parts := r.uvarint() - 1; parts > 0 && r.err == nil; parts-- {
			part := r.int(4)
			if code := r.int(2); code != 0 && r.err == nil {
				return fmt.Errorf("fetch: partition %d: error %d", part, code)
			}
			r.skip(8 + 8 + 8)
			if n := r.uvarint(); n > 1 {
				return errors.New("fetch: aborted transactions where there are none")
			}
			r.skip(4)
			size := max(r.uvarint()-1, 0)
			if r.err != nil {
				return r.err
			}
			if err := c.C.discard(size); err != nil {
				return err
			}
			c.Bytes += int64(size)
			c.Offsets[part-c.first] += int64(size / c.batch * c.records) // a part of a batch at the end is read again
			progress = progress || size >= c.batch
			r.tags()
		}
		r.tags()
	}
	r.tags()
	if r.err == nil && !progress {
		return ErrNoBatch
	}
	return r.err
}

// fieldReader reads the fields of a response; after an error all are 0.
type fieldReader struct {
	c   *RawConn
	err error
	b   [64]byte
}

func (r *fieldReader) skip(n int) {
	if r.err == nil && n > 0 {
		r.err = r.c.read(make([]byte, n))
	}
}

func (r *fieldReader) int(n int) int {
	if r.err != nil {
		return 0
	}
	r.err = r.c.read(r.b[:n])
	v := 0
	for _, b := range r.b[:n] {
		v = v<<8 | int(b)
	}
	return v
}

func (r *fieldReader) uvarint() int {
	v := 0
	for shift := 0; shift < 35; shift += 7 {
		b := r.int(1)
		v |= b & 0x7f << shift
		if b < 0x80 {
			break
		}
	}
	return v
}

func (r *fieldReader) tags() {
	for n := r.uvarint(); n > 0 && r.err == nil; n-- {
		r.uvarint()
		r.skip(r.uvarint())
	}
}
