package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// A broker with default settings loses power while it takes small records, which go through the journal, large ones, which are synced in
// their segments, and transactions over two topics. The segments are small, so that cuts also meet rolls.
func TestPowerCutsUnderLoad(t *testing.T) { onEachFileSystem(t, cutPowerUnderLoad) }

func onEachFileSystem(t *testing.T, test func(t *testing.T, bin string, fs FileSystem)) {
	if err := Supported(); err != nil {
		t.Skip(err) // make test-root runs this test
	}
	bin, err := harness.BuildGregor(t.TempDir())
	harness.Must(t, err)
	for _, fs := range []FileSystem{Ext4, XFS, Btrfs} {
		t.Run(string(fs), func(t *testing.T) {
			if _, err := exec.LookPath("mkfs." + string(fs)); err != nil {
				t.Skip(err) // make test-root says so
			}
			test(t, bin, fs)
		})
	}
}

// newVolume mounts a volume at home/data.
func newVolume(t *testing.T, fs FileSystem, home string, size int64) *Volume {
	disk, err := NewWith(fs, filepath.Join(home, "image"), filepath.Join(home, "data"), size)
	if err != nil {
		t.Skip(err) // a container without loop devices, or a kernel without this file system
	}
	t.Cleanup(func() { harness.Must(t, disk.Close()) })
	return disk
}

// startBroker starts a single broker with its logs in home/data.
func startBroker(t *testing.T, bin, home string, settings ...string) harness.Cluster {
	broker, err := harness.NewGregor(bin, home, settings...)
	harness.Must(t, err)
	cluster := harness.Cluster{Nodes: []*harness.Broker{broker}}
	cluster.StartFor(t)
	return cluster
}

// cutPower cuts the power of a single broker, calls whileDown, and starts the broker again.
func cutPower(t *testing.T, cluster harness.Cluster, disk *Volume, whileDown func()) {
	broker := cluster.Nodes[0]
	harness.Must(t, syscall.Kill(broker.Pid(), syscall.SIGSTOP)) // a machine without power acknowledges nothing
	harness.Must(t, disk.Fail())
	broker.Kill()
	whileDown()
	harness.Must(t, disk.Restore())
	harness.Must(t, broker.Start())
}

func cutPowerUnderLoad(t *testing.T, bin string, fs FileSystem) {
	home := t.TempDir()
	disk := newVolume(t, fs, home, 2<<30)
	cluster := startBroker(t, bin, home, "log.segment.bytes=4194304", "transaction.state.log.num.partitions=3")
	topics := []string{"small", "large", "debit", "credit"}
	for _, name := range topics {
		harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: name, Partitions: 3, Replicas: 1}))
	}

	var acknowledged, aborted sync.Map
	for cut := range 3 {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		l := &load{t: t, ctx: ctx, cluster: cluster, cut: cut, acknowledged: &acknowledged, aborted: &aborted}
		l.write("small", 10, 200)
		l.write("large", 100<<10, 50)
		l.transfer(20)
		l.busy.Wait()
		cutPower(t, cluster, disk, func() {
			stop()
			l.clients.Wait()
		})
		harness.Must(t, cluster.AwaitISR(t.Context(), topics...))
	}
	// A new epoch of the transactional id ends the transaction that the last cut has left open.
	_, _, err := cluster.Client(t, kgo.TransactionalID("bank")).ProducerID(t.Context())
	harness.Must(t, err)

	records, err := cluster.Read(t.Context(), harness.ReadOptions{Committed: true}, topics...)
	harness.Must(t, err)
	found := map[written]int{}
	for _, r := range records {
		found[written{r.Topic, string(r.Key)}]++
	}
	var wrong []string
	for key := range acknowledged.Range {
		if w := key.(written); found[w] == 0 {
			wrong = append(wrong, fmt.Sprint(w, " is lost"))
		}
	}
	for w, n := range found {
		_, wasAborted := aborted.Load(w.key)
		torn := found[written{"debit", w.key}] != found[written{"credit", w.key}]
		if n > 1 || wasAborted || torn {
			wrong = append(wrong, fmt.Sprintf("%v is there %d times; aborted: %t, torn: %t", w, n, wasAborted, torn))
		}
	}
	if len(wrong) > 0 {
		t.Errorf("%d records are wrong, such as %s", len(wrong), wrong[0])
	}
}

type written struct{ topic, key string }

// load runs clients until ctx ends. busy is done when each has had some acknowledgements, and clients when all have ended.
type load struct {
	t                     *testing.T
	ctx                   context.Context //nolint:containedctx // it is the lifetime of the load
	cluster               harness.Cluster
	cut                   int
	acknowledged, aborted *sync.Map
	busy, clients         sync.WaitGroup
}

// repeat calls step with a new key until it fails, which it may do only after least calls.
func (l *load) repeat(name string, least int, step func(cl *kgo.Client, key string, n int) error, opts ...kgo.Opt) {
	cl := l.cluster.Client(l.t, opts...)
	context.AfterFunc(l.ctx, cl.Close)
	l.busy.Add(1)
	l.clients.Go(func() {
		for n := 0; ; n++ {
			if n == least {
				l.busy.Done()
			}
			if err := step(cl, fmt.Sprint(name, " ", l.cut, " ", n), n); err != nil {
				if n < least {
					l.t.Errorf("%s before cut %d: %v", name, l.cut, err)
					l.busy.Done()
				}
				return
			}
		}
	})
}

func (l *load) write(topic string, size, least int) {
	value := make([]byte, size)
	l.repeat(topic, least, func(cl *kgo.Client, key string, _ int) error {
		err := cl.ProduceSync(l.ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: value}).FirstErr()
		if err == nil {
			l.acknowledged.Store(written{topic, key}, true)
		}
		return err
	}, kgo.ProducerBatchCompression(kgo.NoCompression()))
}

func (l *load) transfer(least int) {
	l.repeat("transfer", least, func(cl *kgo.Client, key string, n int) error {
		if err := cl.BeginTransaction(); err != nil {
			return err
		}
		debit, credit := &kgo.Record{Topic: "debit", Key: []byte(key)}, &kgo.Record{Topic: "credit", Key: []byte(key)}
		if err := cl.ProduceSync(l.ctx, debit, credit).FirstErr(); err != nil {
			return err
		}
		if n%4 == 0 {
			l.aborted.Store(key, true)
			return cl.EndTransaction(l.ctx, kgo.TryAbort)
		}
		err := cl.EndTransaction(l.ctx, kgo.TryCommit)
		if err == nil {
			l.acknowledged.Store(written{"debit", key}, true)
		}
		return err
	}, kgo.TransactionalID("bank"))
}

// The tests of power cuts prove nothing on a file system whose cut keeps all writes.
func TestPowerCutLosesWhatWasNotSynced(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, _ string, fs FileSystem) {
		disk := newVolume(t, fs, t.TempDir(), 512<<20)
		name := filepath.Join(disk.dir, "file")
		f, err := os.Create(name)
		harness.Must(t, err)
		defer f.Close()
		_, err = f.WriteString("kept")
		harness.Must(t, errors.Join(err, f.Sync()))
		_, err = f.WriteString(" and lost")
		harness.Must(t, errors.Join(err, disk.Fail()))
		if f.Sync() == nil {
			t.Error("a sync succeeds without power")
		}
		f.Close()
		harness.Must(t, disk.Restore())
		if got, err := os.ReadFile(name); err != nil || string(got) != "kept" {
			t.Errorf("the file has %q, %v", got, err)
		}
	})
}
