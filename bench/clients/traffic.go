package clients

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
)

// Traffic is many idempotent producers with acks=all, and optionally a group that reads what
// they write. All requests have the same shape, so both brokers get the same work however fast
// they are.
type Traffic struct {
	// S is the broker or the cluster whose CPU time counts.
	S       *brokers.Subject
	Streams []*Stream
	// Window is how many requests may be in flight on a connection.
	Window int
	Tail   *TailGroup
	// written is the number of acknowledged records.
	written int64
}

// Stream is the connection of one producer to one leader.
type Stream struct {
	Producer
	Conn net.Conn
	In   *bufio.Reader
	next int // frame of the load
}

// Route is the requests for one leader, and the way to it.
type Route struct {
	Load *Load
	Dial func() (net.Conn, error)
}

func Plainly(addr string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("tcp", addr) }
}

// Connect adds producers, each with a connection to each leader.
func (t *Traffic) Connect(producers int, routes ...Route) error {
	for i := range producers {
		id, epoch, err := t.S.ProducerID("")
		if err != nil {
			return err
		}
		for _, r := range routes {
			conn, err := r.Dial()
			if err != nil {
				return err
			}
			p := Producer{L: r.Load, ID: id, Epoch: epoch, Seq: make([]int32, r.Load.Partitions)}
			t.Streams = append(t.Streams, &Stream{Producer: p, Conn: conn, In: bufio.NewReader(conn), next: i})
		}
	}
	return nil
}

func (t *Traffic) Close() {
	for _, st := range t.Streams {
		_ = st.Conn.Close()
	}
	if t.Tail != nil {
		t.Tail.Close()
	}
}

// Measure offers rate requests per second for d, and waits until the group has read all records.
// The sample's amount is batches, and its wall time ends with the last acknowledgement.
func (t *Traffic) Measure(rate int, d time.Duration) (stats.Sample, error) {
	defer machine.ManyThreads(2)() // one of them sleeps until the next request is due
	sh := t.Streams[0].L.Shape
	var took []time.Duration
	var wall time.Duration
	m, err := t.S.Timed(0, func() (err error) {
		began := time.Now()
		took, err = t.send(rate, d)
		wall = time.Since(began)
		t.written += int64(len(took) * sh.Batches * sh.Records)
		if err != nil || t.Tail == nil {
			return err
		}
		return t.Tail.Await(t.written)
	})
	m.Amount, m.Wall = int64(len(took)*sh.Batches), wall
	m.SetLatency(took)
	return m, err
}

// Step is a short piece of the load, for warming up.
func (t *Traffic) Step(rate int) func() error {
	return func() error {
		_, err := t.Measure(rate, brokers.QuietWindow)
		return err
	}
}

// send returns how long each request took, from when it was due until its response. At rate 0, a
// request is due when its connection has room for it. A broker that cannot keep up gets a quarter
// more time, and the requests that are left then are not sent.
func (t *Traffic) send(rate int, d time.Duration) ([]time.Duration, error) {
	start := time.Now()
	flights := make([]*flight, len(t.Streams))
	var receivers sync.WaitGroup
	for i, st := range t.Streams {
		f := &flight{room: make(chan struct{}, t.Window), due: make(chan time.Time, t.Window)}
		f.err = st.Conn.SetDeadline(start.Add(d + time.Minute))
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
		machine.SleepUntil(due)
		f := flights[i%len(flights)]
		f.room <- struct{}{}
		if rate == 0 {
			due = time.Now()
		}
		if err = t.Streams[i%len(flights)].write(); err == nil {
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

func (f *flight) receive(st *Stream) {
	for due := range f.due {
		if f.err == nil {
			f.err = st.read()
		}
		f.took = append(f.took, time.Since(due))
		<-f.room
	}
}

// write sends the next request. Streams share their load, so only one goroutine may write.
func (st *Stream) write() error {
	f := &st.L.Frames[st.next%len(st.L.Frames)]
	st.next++
	st.Stamp(f)
	_, err := st.Conn.Write(f.Bytes)
	return err
}

func (st *Stream) read() error {
	frame, err := ReadFrame(st.In)
	if err != nil {
		return err
	}
	return produced(frame)
}

// Exchange sends the next request, and waits for its response.
func (st *Stream) Exchange() error {
	if err := st.write(); err != nil {
		return err
	}
	return st.read()
}

// ReadFrame reads a request or a response without its size.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}
