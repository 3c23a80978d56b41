package clients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/protocol"
)

// TestLoad: what is replayed is what an idempotent producer sends.
func TestLoad(t *testing.T) {
	for _, codec := range []protocol.Codec{protocol.None, protocol.LZ4, protocol.Gzip, protocol.Snappy, protocol.Zstd} {
		l, err := NewLoad("topic", Shape{Records: 50, ValueBytes: 300, Batches: 4, Partitions: 6, Codec: codec})
		if err != nil {
			t.Fatal(err)
		}
		p := &Producer{L: l, ID: 42, Epoch: 3, Seq: make([]int32, 6)}
		next := map[int32]int32{}
		for i := range 20 {
			f := &l.Frames[i%len(l.Frames)]
			p.Stamp(f)
			_, body, err := protocol.ReadHeader(f.Bytes[4:])
			if err != nil {
				t.Fatal(err)
			}
			req := kmsg.ProduceRequest{Version: 12}
			if err := req.ReadFrom(body); err != nil {
				t.Fatal(err)
			}
			if len(req.Topics[0].Partitions) != 4 || req.Acks != -1 {
				t.Fatalf("%d partitions, acks %d", len(req.Topics[0].Partitions), req.Acks)
			}
			for _, part := range req.Topics[0].Partitions {
				b := protocol.Batch(part.Records)
				if !b.ValidCRC() || b.ProducerID() != 42 || b.ProducerEpoch() != 3 || b.Codec() != codec || b.Count() != 50 {
					t.Fatalf("codec %d: batch is wrong", codec)
				}
				if b.BaseSequence() != next[part.Partition] {
					t.Fatalf("partition %d: sequence %d, want %d", part.Partition, b.BaseSequence(), next[part.Partition])
				}
				next[part.Partition] += 50
			}
		}
		if codec != protocol.None && l.WireBytes*2 > l.PlainBytes {
			t.Errorf("codec %d: %d bytes became %d", codec, l.PlainBytes, l.WireBytes)
		}
	}
}

// serveOnce accepts one connection and lets f talk on it.
func serveOnce(t *testing.T, f func(net.Conn) error) *brokers.Subject {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			err = f(c)
			_ = c.Close()
		}
		done <- err
	}()
	t.Cleanup(func() {
		_ = l.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return &brokers.Subject{Name: "test", Addr: l.Addr().String()}
}

// TestConsumer: the consumer follows responses as kmsg encodes them, tags and
// cut batches included, and asks on from where whole batches ended.
func TestConsumer(t *testing.T) {
	l := &Load{Shape: Shape{Records: 10, Partitions: 2}, Topic: "topic", BatchBytes: 1000}
	s := serveOnce(t, func(c net.Conn) error {
		var offsets [2]int64
		for round := 0; offsets[0] < 50 || offsets[1] < 50; round++ {
			frame, err := ReadFrame(c)
			if err != nil {
				return err
			}
			_, body, err := protocol.ReadHeader(frame)
			if err != nil {
				return err
			}
			req := kmsg.FetchRequest{Version: 12}
			if err := req.ReadFrom(body); err != nil {
				return err
			}
			resp := kmsg.FetchResponse{Version: 12}
			rt := kmsg.NewFetchResponseTopic()
			rt.Topic = "topic"
			for i, p := range req.Topics[0].Partitions {
				if p.FetchOffset != offsets[i] || p.PartitionMaxBytes != 2500 {
					return fmt.Errorf("partition %d: offset %d of %d, at most %d", i, p.FetchOffset, offsets[i], p.PartitionMaxBytes)
				}
				rp := kmsg.NewFetchResponseTopicPartition()
				rp.Partition = int32(i)
				if left := int(50-offsets[i]) / 10 * 1000; left > 0 && (i+round)%3 != 2 {
					rp.RecordBatches = make([]byte, min(2500, left))
					offsets[i] += int64(len(rp.RecordBatches) / 1000 * 10)
				}
				if round == 1 {
					rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = 1, 1
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
			if _, err := c.Write(protocol.AppendResponse(nil, 7, &resp)); err != nil {
				return err
			}
		}
		return nil
	})
	c, err := NewConsumer(s, l, 50, 2500)
	if err != nil {
		t.Fatal(err)
	}
	defer c.C.Close()
	if err := c.Run(); err != nil {
		t.Fatal(err)
	}
}

// TestConsumerSeesErrors: a partition that fails is not taken for an empty one.
func TestConsumerSeesErrors(t *testing.T) {
	l := &Load{Shape: Shape{Records: 10, Partitions: 1}, Topic: "topic", BatchBytes: 1000}
	s := serveOnce(t, func(c net.Conn) error {
		if _, err := ReadFrame(c); err != nil {
			return err
		}
		resp := kmsg.FetchResponse{Version: 12}
		rt := kmsg.NewFetchResponseTopic()
		rt.Topic = "topic"
		rp := kmsg.NewFetchResponseTopicPartition()
		rp.ErrorCode = 6
		rt.Partitions = append(rt.Partitions, rp)
		resp.Topics = append(resp.Topics, rt)
		_, err := c.Write(protocol.AppendResponse(nil, 7, &resp))
		return err
	})
	c, err := NewConsumer(s, l, 50, 2500)
	if err != nil {
		t.Fatal(err)
	}
	defer c.C.Close()
	if err := c.Run(); err == nil || !strings.Contains(err.Error(), "error 6") {
		t.Fatalf("%v", err)
	}
}

// TestFloor: the floor does move the bytes.
func TestFloor(t *testing.T) {
	ts := brokers.Tools{Floor: filepath.Join(t.TempDir(), "floor")}
	build := exec.Command("go", "build", "-o", ts.Floor, "../floor")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s, err := ts.Prepare("floor", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	if err := s.Floor.Start(); err != nil {
		t.Fatal(err)
	}
	s.PID = s.Floor.Process.Pid
	if c, err := s.Connect(); err != nil {
		t.Fatal(err)
	} else {
		_ = c.Close()
	}
	l, err := NewLoad("topic", Shape{Records: 50, ValueBytes: 300, Batches: 2, Partitions: 2})
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewProducer(s, l)
	if err != nil {
		t.Fatal(err)
	}
	defer p.C.Close()
	before, err := machine.ProcessCPU(s.PID)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Run(100); err != nil {
		t.Fatal(err)
	}
	after, err := machine.ProcessCPU(s.PID)
	if err != nil || after <= before {
		t.Errorf("CPU clock went from %v to %v, %v", before, after, err)
	}
	var files []string
	for _, name := range []string{"0.log", "1.log"} {
		path := filepath.Join(s.Dir, name)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() < 100*50*300 {
			t.Errorf("%s has %d bytes", name, info.Size())
		}
		files = append(files, path)
	}
	if err := SendfileAll(s, 100_000, files, 2); err != nil {
		t.Fatal(err)
	}
}
