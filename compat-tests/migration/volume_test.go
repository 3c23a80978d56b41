package migration

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestVolume times the import of many records, and the first start after it.
func TestVolume(t *testing.T) {
	if *volumeFlag == 0 {
		t.Skip("needs -gigabytes")
	}
	bin := world.Gregor(t)
	s := newSingle(t, harness.KafkaVersion)
	kafka, err := harness.KafkaFrom(harness.KafkaVersion, s.file, s.addr)
	must(t, err)
	must(t, kafka.Start())
	t.Cleanup(func() { _ = kafka.Stop() })
	const partitions, size = 8, 512 << 10
	c := &contents{t: t, addr: s.addr, cl: client(t, s.addr), replicas: 1}
	c.adm = kadm.NewClient(c.cl)
	c.create("volume", partitions)
	cl := client(t, s.addr, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1<<20), kgo.MaxBufferedBytes(64<<20))
	value := make([]byte, size)
	_, _ = rand.Read(value)
	for n := range *volumeFlag << 30 / size {
		cl.Produce(t.Context(), &kgo.Record{Topic: "volume", Partition: int32(n % partitions), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	must(t, cl.Flush(t.Context()))
	must(t, kafka.Stop())

	began := time.Now()
	gregorImport(t, bin, s.file)
	t.Logf("import of %d GiB: %v", *volumeFlag, time.Since(began))
	gregor := harness.GregorFrom(bin, filepath.Join(s.logs[0]+"-gregor", "server.properties"), s.addr)
	began = time.Now()
	must(t, gregor.Start())
	t.Cleanup(func() { _ = gregor.Stop() })
	t.Logf("start of gregor: %v", time.Since(began))
	for n := range int32(partitions) {
		began := time.Now()
		must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "volume", Partition: n, Value: []byte("more")}).FirstErr())
		t.Logf("first record in partition %d: %v", n, time.Since(began))
	}
}

// TestExportVolume measures the export of 500 partitions with -gigabytes each, and of two million commits of their offsets.
// The partitions share their files, so that they fit on the disk.
func TestExportVolume(t *testing.T) {
	if *volumeFlag == 0 {
		t.Skip("needs -gigabytes")
	}
	const partitions, batchBytes, commits = 500, 16 << 10, 4000
	w := newWayBack(t, harness.KafkaVersion, oneNode, "log.cleaner.enable=false")
	must(t, w.CreateTopic(t.Context(), harness.Topic{Name: "volume", Partitions: partitions, Replicas: 1}))
	cl := client(t, w.addr(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(batchBytes))
	value, produced := make([]byte, batchBytes-200), kgo.AbortingFirstErrPromise(cl)
	for range *volumeFlag << 30 / batchBytes {
		cl.Produce(t.Context(), &kgo.Record{Topic: "volume", Value: value}, produced.Promise())
	}
	must(t, produced.Err())
	var offsets kadm.Offsets
	for n := range int32(partitions) {
		offsets.AddOffset("volume", n, 1, -1)
	}
	for range commits {
		must(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), "busy", offsets))
	}
	stopAll(t, w.Nodes)
	node := w.Nodes[0]
	files, err := filepath.Glob(filepath.Join(node.DataDir, "volume-0", "*"))
	must(t, err)
	for n := 1; n < partitions; n++ {
		for _, file := range files {
			name := filepath.Join(node.DataDir, fmt.Sprint("volume-", n), filepath.Base(file))
			must(t, errors.Join(os.RemoveAll(name), os.Link(file, name)))
		}
	}

	cmd, began := exec.Command(world.Gregor(t), "export", node.File()), time.Now()
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	must(t, err)
	used := cmd.ProcessState
	t.Logf("took %v, %v of CPU time, maxrss %d", time.Since(began), used.UserTime()+used.SystemTime(), used.SysUsage().(*syscall.Rusage).Maxrss)
	for n := range partitions {
		segment := fmt.Sprintf("/volume-%d/%020d.log", n, 0)
		old, err1 := os.Stat(node.DataDir + segment)
		exported, err2 := os.Stat(node.DataDir + "-kafka" + segment)
		must(t, errors.Join(err1, err2, harness.Unless(os.SameFile(old, exported), "%s was copied", segment)))
	}
}
