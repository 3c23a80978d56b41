package cluster

import (
	"io/fs"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/memnet"
)

// windowsFS refuses to rename a directory that contains an open file.
type windowsFS struct {
	vfs.FS
	open sync.Map // the name of each *windowsFile
}

type windowsFile struct {
	vfs.File
	fs *windowsFS
}

func (*windowsFS) OpenFilesBlockRenames() {}

func (w *windowsFS) Create(name string) (vfs.File, error) { return w.track(w.FS.Create, name) }

func (w *windowsFS) Open(name string) (vfs.File, error) { return w.track(w.FS.Open, name) }

func (w *windowsFS) OpenOrCreate(name string) (vfs.File, error) {
	return w.track(w.FS.OpenOrCreate, name)
}

func (w *windowsFS) track(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	tracked := &windowsFile{f, w}
	w.open.Store(tracked, name)
	return tracked, nil
}

func (f *windowsFile) Close() error {
	f.fs.open.Delete(f)
	return f.File.Close()
}

func (w *windowsFS) Rename(from, to string) error {
	for _, name := range w.open.Range {
		if strings.HasPrefix(name.(string), from+"/") {
			return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrPermission}
		}
	}
	return w.FS.Rename(from, to)
}

func startOnWindowsFS(c *clustertest.Cluster) (*clustertest.Node, *windowsFS) {
	disk := &windowsFS{FS: vfs.NewMem()}
	n := c.StandaloneWith(node.Options{Store: memstore.New(), FS: disk}, "log.dirs=/logs")
	n.CreateTopic("orders", 1, 1)
	return n, disk
}

func deleteOrders(t *testing.T, n *clustertest.Node) {
	t.Helper()
	if _, err := kadm.NewClient(n.Client()).DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if err := n.Logs.DirErr("/logs"); err != nil {
		t.Fatal(err)
	}
}

func TestDeletionOnWindowsBesideAnUnreadResponse(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, _ := startOnWindowsFS(c)
		consumer := &wire{t: t, Conn: n.Dial(n.Addr(""))}
		batch := batchOf(protocol.BatchParams{}, 1, memnet.BufferBytes/2)
		const batches = 6
		for range batches {
			expect(t, "producing", consumer.produce("orders", batch), nil)
		}
		fetch := fetchOf("orders", 0, 0)
		fetch.MaxBytes = 50 << 20
		fetch.Topics[0].Partitions[0].PartitionMaxBytes = fetch.MaxBytes
		if err := consumer.send(fetch); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // until the socket is full

		deleteOrders(t, n)
		n.CreateTopic("orders", 1, 1)
		n.Produce("orders", "new")
		n.WantValues("orders", "new")

		resp, err := consumer.receive(fetch)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches); got != batches*len(batch) {
			t.Errorf("the response has %d bytes of records, want %d", got, batches*len(batch))
		}
	})
}

func TestDeletionOnWindowsWaitsForAnotherProgram(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, disk := startOnWindowsFS(c)
		openSegment := func() vfs.File {
			f, err := disk.Open("/logs/orders-0/00000000000000000000.log")
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		n.Produce("orders", "old")
		scanned := openSegment()
		deleteOrders(t, n)
		n.CreateTopic("orders", 1, 1)
		scanned.Close()
		n.Produce("orders", "new")
		n.WantValues("orders", "new")

		defer openSegment().Close()
		deleteOrders(t, n)
		n.Stop() // fails the test if the shutdown waits for the file
	})
}
