package main

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// traffic is many idempotent producers with acks=all, and optionally a group that reads what
// they write. All requests have the same shape, so both brokers get the same work however fast
// they are.
type traffic struct {
	// s is the broker or the cluster whose CPU time counts.
	s       *subject
	streams []*stream
	// window is how many requests may be in flight on a connection.
	window int
	tail   *tailGroup
	// written is the number of acknowledged records.
	written int64
}

// stream is the connection of one producer to one leader.
type stream struct {
	producer
	conn net.Conn
	in   *bufio.Reader
	next int // frame of the load
}

// route is the requests for one leader, and the way to it.
type route struct {
	load *load
	dial func() (net.Conn, error)
}

func plainly(addr string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("tcp", addr) }
}

// connect adds producers, each with a connection to each leader.
func (t *traffic) connect(producers int, routes ...route) error {
	for i := range producers {
		id, epoch, err := t.s.producerID("")
		if err != nil {
			return err
		}
		for _, r := range routes {
			conn, err := r.dial()
			if err != nil {
				return err
			}
			p := producer{l: r.load, id: id, epoch: epoch, seq: make([]int32, r.load.partitions)}
			t.streams = append(t.streams, &stream{producer: p, conn: conn, in: bufio.NewReader(conn), next: i})
		}
	}
	return nil
}

func (t *traffic) close() {
	for _, st := range t.streams {
		_ = st.conn.Close()
	}
	if t.tail != nil {
		t.tail.close()
	}
}

// measure offers rate requests per second for d, and waits until the group has read all records.
// The sample's amount is batches, and its wall time ends with the last acknowledgement.
func (t *traffic) measure(rate int, d time.Duration) (sample, error) {
	defer manyThreads(2)() // one of them sleeps until the next request is due
	sh := t.streams[0].l.shape
	var took []time.Duration
	var wall time.Duration
	m, err := t.s.timed(0, func() (err error) {
		began := time.Now()
		took, err = t.send(rate, d)
		wall = time.Since(began)
		t.written += int64(len(took) * sh.batches * sh.records)
		if err != nil || t.tail == nil {
			return err
		}
		return t.tail.await(t.written)
	})
	m.amount, m.wall = int64(len(took)*sh.batches), wall
	m.setLatency(took)
	return m, err
}

// step is a short piece of the load, for warming up.
func (t *traffic) step(rate int) func() error {
	return func() error {
		_, err := t.measure(rate, quietWindow)
		return err
	}
}

// send returns how long each request took, from when it was due until its response. At rate 0, a
// request is due when its connection has room for it. A broker that cannot keep up gets a quarter
// more time, and the requests that are left then are not sent.
func (t *traffic) send(rate int, d time.Duration) ([]time.Duration, error) {
	start := time.Now()
	flights := make([]*flight, len(t.streams))
	var receivers sync.WaitGroup
	for i, st := range t.streams {
		f := &flight{room: make(chan struct{}, t.window), due: make(chan time.Time, t.window)}
		f.err = st.conn.SetDeadline(start.Add(d + time.Minute))
		flights[i] = f
		receivers.Go(func() { f.receive(st) })
	}
	var err error
	for i := 0; err == nil; i++ {
		due := time.Now()
		if rate > 0 {
			due = start.Add(time.Duration(i) * time.Second / time.Duration(rate))
		}
		if i > 0 && (due.Sub(start) >= d || time.Since(start) >= d+d/4) {
			break
		}
		sleepUntil(due)
		f := flights[i%len(flights)]
		f.room <- struct{}{}
		if rate == 0 {
			due = time.Now()
		}
		if err = t.streams[i%len(flights)].write(); err == nil {
			f.due <- due
		}
	}
	for _, f := range flights {
		close(f.due)
	}
	receivers.Wait()
	var took [][]time.Duration
	for _, f := range flights {
		took, err = append(took, f.took), cmp.Or(err, f.err)
	}
	return slices.Concat(took...), err
}

// flight is the requests that are under way on one connection.
type flight struct {
	room chan struct{}
	due  chan time.Time
	took []time.Duration
	err  error
}

func (f *flight) receive(st *stream) {
	for due := range f.due {
		if f.err == nil {
			f.err = st.read()
		}
		f.took = append(f.took, time.Since(due))
		<-f.room
	}
}

// write sends the next request. Streams share their load, so only one goroutine may write.
func (st *stream) write() error {
	f := &st.l.frames[st.next%len(st.l.frames)]
	st.next++
	st.stamp(f)
	_, err := st.conn.Write(f.bytes)
	return err
}

func (st *stream) read() error {
	frame, err := readFrame(st.in)
	if err != nil {
		return err
	}
	return produced(frame)
}

// exchange sends the next request, and waits for its response.
func (st *stream) exchange() error {
	if err := st.write(); err != nil {
		return err
	}
	return st.read()
}

// readFrame reads a request or a response without its size.
func readFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// measureTraffic warms Kafka up, and then lets the brokers take turns at one rate.
func (b *bench) measureTraffic(all []*traffic, rate int, warmup time.Duration, more ...trial) ([]*series, error) {
	var trials []trial
	for _, t := range all {
		if err := b.warmUp(t.s, warmup, t.step(rate)); err != nil {
			return nil, err
		}
		trials = append(trials, trial{t.s.name, func() (sample, error) {
			requests := int64(float64(rate) * b.latencyTime.Seconds())
			if err := b.warmMemory(requests * t.streams[0].l.wireBytes * int64(len(t.s.pids()))); err != nil {
				return sample{}, err
			}
			return t.measure(rate, b.latencyTime)
		}})
	}
	return b.takeTurns(append(trials, more...), b.fewReps())
}
