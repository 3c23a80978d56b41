package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A released format is a pair of archives in testdata: a data directory as a broker of that
// time left it when it was killed, and when it was stopped. They are written with
//
//	go test ./cmd/gregor -run TestStoredData -write-format 8 -written-by path/to/gregor
var (
	writeFormat = flag.Int("write-format", 0, "write the archives of this format")
	writtenBy   = flag.String("written-by", "", "the gregor that does it")
)

// storedAt is the time of the first record.
var storedAt = time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)

// codecs are topics of 30 records in several segments.
var codecs = map[string]kgo.CompressionCodec{
	"plain": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func storedRecord(topic string, n int) *kgo.Record {
	return &kgo.Record{
		Topic: topic, Key: fmt.Appendf(nil, "key %d", n%7), Value: fmt.Appendf(nil, "%s %d %s", topic, n, strings.Repeat("-", 100)),
		Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, n)}}, Timestamp: storedAt.Add(time.Duration(n) * time.Second),
	}
}

// storedOverrides keep what time would take away: the archives grow old.
var storedOverrides = []string{
	"listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs=data", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	"offsets.retention.minutes=2147483647", "transactional.id.expiration.ms=2147483647", "metadata.etcd.wal.segment.bytes=65536",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms=100", "log.retention.ms=-1", "log.segment.delete.delay.ms=0",
	"log.flush.start.offset.checkpoint.interval.ms=100",
}

func storedArgs() []string {
	args := []string{"start"}
	for _, o := range storedOverrides {
		args = append(args, "--override", o)
	}
	return args
}

// fill stores something of every kind.
func fill(t *testing.T, addr string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cl := newClient(t, addr)
	admin := kadm.NewClient(cl)
	small, compact := "2000", "compact"
	for topic := range codecs {
		check(second(admin.CreateTopic(ctx, 1, 1, map[string]*string{"internal.segment.bytes": &small}, topic)))
	}
	check(second(admin.CreateTopic(ctx, 1, 1, map[string]*string{"internal.segment.bytes": &small, "cleanup.policy": &compact}, "compacted")))
	check(second(admin.CreateTopic(ctx, 3, 1, nil, "trimmed")))
	check(second(admin.CreateTopic(ctx, 1, 1, nil, "transactions")))
	write := func(topic string, opts ...kgo.Opt) {
		t.Helper()
		producer := newClient(t, addr, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		for n := 0; n < 30; n += 3 {
			check(producer.ProduceSync(ctx, storedRecord(topic, n), storedRecord(topic, n+1), storedRecord(topic, n+2)).FirstErr())
		}
		producer.Close()
	}
	for topic, codec := range codecs {
		write(topic, kgo.ProducerBatchCompression(codec))
	}
	write("compacted")
	write("trimmed")
	trim := kadm.Offsets{}
	trim.AddOffset("trimmed", 0, 10, -1)
	check(second(admin.DeleteRecords(ctx, trim)))

	for n, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		producer := newClient(t, addr, kgo.TransactionalID(fmt.Sprint("ended ", n)))
		check(producer.BeginTransaction())
		check(producer.ProduceSync(ctx, storedRecord("transactions", n)).FirstErr())
		check(producer.EndTransaction(ctx, end))
		producer.Close()
	}
	open := newClient(t, addr, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Second))
	check(open.BeginTransaction())
	check(open.ProduceSync(ctx, storedRecord("transactions", 2)).FirstErr())

	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "plain", At: 17, LeaderEpoch: -1, Metadata: "so far"})
	check(second(admin.CommitOffsets(ctx, "clerks", offsets)))
	user := "clerk"
	check(second(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 12345}},
	}})))
	check(second(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})))
}

func second[A any](_ A, err error) error { return err }

// checkStored reads back what fill stored, and writes on.
func checkStored(t *testing.T, addr string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := newClient(t, addr)
	admin := kadm.NewClient(cl)
	read := func(topic string, from int64, n int, opts ...kgo.Opt) (got []*kgo.Record) {
		t.Helper()
		consumer := newClient(t, addr, append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))...)
		defer consumer.Close()
		for len(got) < n {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("%s: %v after %d records", topic, err, len(got))
			}
			got = append(got, fetches.Records()...)
		}
		if got[0].Offset != from {
			t.Errorf("%s begins at %d, want %d", topic, got[0].Offset, from)
		}
		return got
	}
	same := func(got *kgo.Record, topic string, n int) {
		t.Helper()
		want := storedRecord(topic, n)
		if string(got.Key) != string(want.Key) || string(got.Value) != string(want.Value) || !got.Timestamp.Equal(want.Timestamp) ||
			len(got.Headers) != 1 || string(got.Headers[0].Value) != string(want.Headers[0].Value) {
			t.Errorf("%s, offset %d: %s %s %v %v", topic, got.Offset, got.Key, got.Value, got.Headers, got.Timestamp)
		}
	}
	for topic := range codecs {
		for n, r := range read(topic, 0, 30) {
			same(r, topic, n)
		}
	}
	for n, r := range read("trimmed", 10, 20) {
		same(r, "trimmed", 10+n)
	}
	last := map[string]*kgo.Record{}
	for _, r := range read("compacted", read("compacted", 0, 1)[0].Offset, 7) {
		last[string(r.Key)] = r
	}
	for n := 23; n < 30; n++ {
		if r := last[fmt.Sprint("key ", n%7)]; r == nil {
			t.Errorf("compacted: no key %d", n%7)
		} else {
			same(r, "compacted", n)
		}
	}

	// The open transaction is aborted when its time is up, and readers pass it.
	after := storedRecord("transactions", 3)
	if err := cl.ProduceSync(ctx, after).FirstErr(); err != nil {
		t.Fatal(err)
	}
	committed := read("transactions", 0, 2, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	same(committed[0], "transactions", 0)
	same(committed[1], "transactions", 3)
	for n, r := range read("transactions", 0, 4) {
		same(r, "transactions", n)
	}

	offsets, err := admin.FetchOffsets(ctx, "clerks")
	if o, ok := offsets.Lookup("plain", 0); err != nil || !ok || o.At != 17 || o.Metadata != "so far" {
		t.Errorf("committed offset %+v, %v", o, err)
	}
	configs, err := admin.DescribeTopicConfigs(ctx, "compacted")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for _, c := range configs[0].Configs {
		set[c.Key] = c.MaybeValue()
	}
	if set["cleanup.policy"] != "compact" {
		t.Errorf("configuration %v", set)
	}
	quotas, err := admin.DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchType: kmsg.QuotasMatchTypeAny}})
	if err != nil || len(quotas) != 1 || quotas[0].Values[0].Value != 12345 {
		t.Errorf("quotas %+v, %v", quotas, err)
	}
	users, err := admin.DescribeUserSCRAMs(ctx)
	if u := users["clerk"]; err != nil || len(u.CredInfos) != 1 || u.CredInfos[0].Iterations != 4096 {
		t.Errorf("users %+v, %v", users, err)
	}

	for topic := range codecs {
		r := storedRecord(topic, 30)
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil || r.Offset != 30 {
			t.Errorf("%s: the next record is at %d: %v", topic, r.Offset, err)
		}
	}
}

// TestStoredData: what any released format stored opens whole, after a clean stop and after
// a crash.
func TestStoredData(t *testing.T) {
	if *writeFormat > 0 {
		writeStored(t, *writeFormat, *writtenBy)
	}
	archives, err := filepath.Glob("testdata/format-*.tar.gz")
	if err != nil || len(archives) < 2 {
		t.Fatal(archives, err)
	}
	for _, archive := range testutil.Size([]string{archives[0], archives[len(archives)-1]}, archives) {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, archive, dir)
			p := start(t, dir, nil, storedArgs()[1:]...)
			checkStored(t, p.addr)
			p.stop()
			strays, err := filepath.Glob(filepath.Join(dir, "data", "*-stray"))
			if err != nil || len(strays) > 0 {
				t.Errorf("set aside: %q, %v", strays, err)
			}
		})
	}
}

// writeStored has a gregor write the archives of a format.
func writeStored(t *testing.T, format int, binary string) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func() *process {
		cmd := exec.Command(binary, storedArgs()...)
		cmd.Dir = dir
		return startProcess(t, cmd)
	}
	p := run()
	fill(t, p.addr)
	for checkpoint := ""; !strings.Contains(checkpoint, "trimmed 0 10\n"); time.Sleep(10 * time.Millisecond) {
		data, err := os.ReadFile(filepath.Join(dir, "data", "log-start-offset-checkpoint"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		checkpoint = string(data)
	}
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = p.cmd.Wait() // says that it was killed
	loseJournaledBatch(t, filepath.Join(dir, "data"))
	pack(t, dir, fmt.Sprintf("testdata/format-%d-killed.tar.gz", format))
	run().stop()
	pack(t, dir, fmt.Sprintf("testdata/format-%d-stopped.tar.gz", format))
}

// loseJournaledBatch takes the last batch of a partition from its segment, as a power cut can, so that only the journal has the batch.
func loseJournaledBatch(t *testing.T, dir string) {
	t.Helper()
	if has, err := journal.NeedsReplay(vfs.OS{}, dir); err != nil || !has {
		t.Fatal("there is no journal: ", err)
	}
	segment := filepath.Join(dir, "trimmed-0", "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	batches := slices.Collect(protocol.Batches(data))
	if err := os.Truncate(segment, int64(len(data)-len(batches[len(batches)-1]))); err != nil {
		t.Fatal(err)
	}
}

func pack(t *testing.T, dir, archive string) {
	t.Helper()
	reserve := filepath.Join(dir, "data", ".reserve") // it has only zeros, which each test would unpack
	err := errors.Join(os.MkdirAll(filepath.Dir(archive), 0o755), os.RemoveAll(reserve))
	f, err2 := os.Create(archive)
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	zipped, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	w := tar.NewWriter(zipped)
	err = errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), zipped.Close(), f.Close())
	if err != nil {
		t.Fatal(err)
	}
}

func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(zipped)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(name, h.FileInfo().Mode().Perm())
		} else {
			var data []byte
			if data, err = io.ReadAll(r); err == nil {
				err = errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, data, h.FileInfo().Mode().Perm()))
			}
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			t.Fatal(err)
		}
	}
}
