package volume

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// One write-back of a segment fails, and the disk works from then on. The restarted broker finds the records in the page cache, and must
// not take them for durable. A slow consumer's socket keeps those pages from being evicted.
func TestWriteErrorLosesNoAcknowledgedRecord(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, bin string, fs FileSystem) {
		t.Run("alone", func(t *testing.T) { failOneWrite(t, bin, fs, false) })
		t.Run("beside a slow consumer", func(t *testing.T) { failOneWrite(t, bin, fs, true) })
	})
}

func failOneWrite(t *testing.T, bin string, fs FileSystem, slowConsumer bool) {
	const orders = 60
	home := t.TempDir()
	disk, image := newFallible(t, fs, home)
	cluster := startBroker(t, bin, home)
	broker := cluster.Nodes[0]
	harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: "orders", Partitions: 1, Replicas: 1}))
	// The first record is flushed, and is small enough for btrfs to store the segment inline. The others go through the journal.
	order := func(n int) []byte { return fmt.Appendf(nil, "order %02d %s", n, strings.Repeat("x", 1490)) }
	producer := cluster.Client(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	for n := range orders {
		harness.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: order(n)}).FirstErr())
	}
	producer.Close()
	hangUp := func() {}
	if slowConsumer {
		hangUp = fetchWithoutReading(t, broker.Addr, "orders")
	}
	image.doomed.Store(new(order(orders / 2)[:20]))
	_ = broker.Stop() // the stop flushes the segment, and fails
	if image.doomed.Load() != nil || !strings.Contains(broker.Log(), "input/output error") {
		t.Fatalf("the broker has met no write error:\n%s", broker.Log())
	}

	restart := func(when string) {
		t.Helper()
		harness.Must(t, broker.Start())
		harness.Must(t, cluster.AwaitISR(t.Context(), "orders"))
		records, err := cluster.Read(t.Context(), harness.ReadOptions{}, "orders")
		if err != nil || len(records) != orders {
			t.Fatalf("%s, the broker has %d of %d records: %v", when, len(records), orders, err)
		}
		for n, r := range records {
			if !bytes.Equal(r.Value, order(n)) {
				t.Fatalf("%s, record %d is %.20q", when, n, r.Value)
			}
		}
		harness.Must(t, broker.Stop())
	}
	restart("after a restart")
	hangUp()
	harness.Must(t, disk.Restore())
	restart("after a new mount")
}

// fetchWithoutReading leaves a response in a socket. The response is large enough for sendfile, so the socket has the segment's own pages.
func fetchWithoutReading(t *testing.T, addr, topic string) (hangUp func()) {
	conn, err := net.Dial("tcp", addr)
	harness.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MinBytes = 4, 1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 1))
	harness.Must(t, err)
	raw, err := conn.(*net.TCPConn).SyscallConn()
	harness.Must(t, errors.Join(err, conn.SetReadDeadline(time.Now().Add(time.Minute))))
	begin := make([]byte, 30_000)
	harness.Must(t, raw.Read(func(fd uintptr) bool {
		n, _, _ := syscall.Recvfrom(int(fd), begin, syscall.MSG_PEEK)
		return n == len(begin)
	}))
	return func() { conn.Close() }
}

// fallibleImage is a FUSE file system that consists of one file, a disk's image in memory.
type fallibleImage struct {
	fuse.RawFileSystem
	data []byte
	// doomed fails the next write that has these bytes, and is then nil. The loop device takes a short write for a success, so the bytes must
	// be in the first 128 KiB of a request to the disk.
	doomed atomic.Pointer[[]byte]
}

// newFallible mounts a volume at home/data. This process serves the image, so it must not use the volume: if it were killed meanwhile, it
// would wait for its own response for ever.
func newFallible(t *testing.T, fs FileSystem, home string) (*Volume, *fallibleImage) {
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skip(err) // make test-root says so
	}
	data, err := syscall.Mmap(-1, 0, 1<<30, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANONYMOUS|syscall.MAP_NORESERVE)
	harness.Must(t, err)
	image := &fallibleImage{RawFileSystem: fuse.NewDefaultRawFileSystem(), data: data}
	v := &Volume{fs: fs, image: filepath.Join(home, "image"), dir: filepath.Join(home, "data")}
	harness.Must(t, os.WriteFile(v.image, nil, 0o600))
	server, err := fuse.NewServer(image, v.image, &fuse.MountOptions{Name: "gregor-test", DirectMountStrict: true, MaxWrite: 128 << 10})
	harness.Must(t, err)
	go server.Serve()
	t.Cleanup(func() {
		harness.Must(t, run("umount", "--lazy", v.image)) // the loop device lets go of the image in the background
		server.Wait()
		harness.Must(t, syscall.Munmap(data))
	})
	if err := v.format(); err != nil {
		t.Skip(err) // a container without loop devices, or a kernel without this file system
	}
	t.Cleanup(func() { harness.Must(t, run("umount", v.dir)) })
	return v, image
}

func (m *fallibleImage) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Attr = fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Mode: fuse.S_IFREG | 0o600, Nlink: 1, Size: uint64(len(m.data))}
	out.SetTimeout(time.Hour)
	return fuse.OK
}

func (m *fallibleImage) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	out.Bsize = 512
	return fuse.OK
}

func (m *fallibleImage) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (m *fallibleImage) Read(_ <-chan struct{}, in *fuse.ReadIn, _ []byte) (fuse.ReadResult, fuse.Status) {
	return fuse.ReadResultData(m.part(in.Offset, in.Size)), fuse.OK
}

func (m *fallibleImage) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if doomed := m.doomed.Load(); doomed != nil && bytes.Contains(data, *doomed) && m.doomed.CompareAndSwap(doomed, nil) {
		return 0, fuse.EIO
	}
	return uint32(copy(m.part(in.Offset, in.Size), data)), fuse.OK
}

// part ends early at the end of the image.
func (m *fallibleImage) part(offset uint64, size uint32) []byte {
	end := uint64(len(m.data))
	return m.data[min(offset, end):min(offset+uint64(size), end)]
}
