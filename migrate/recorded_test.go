package migrate

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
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

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/config"
	_ "github.com/gregor-broker/gregor/metadata/etcdembed" // where metadata lasts
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// recorded unpacks the two log directories of an Apache Kafka 4.4.0 that was stopped. compat-tests/migration wrote them.
func recorded(t *testing.T) []string {
	t.Helper()
	return testutil.Unpack(t, "testdata/kafka.tar.gz", t.TempDir(), "disk1/kafka", "disk2/kafka")
}

func configuration(t *testing.T, lines ...string) *config.Values {
	t.Helper()
	src := config.Source{Name: "server.properties"}
	for _, l := range append([]string{"node.id=1", "listeners=PLAINTEXT://127.0.0.1:0", "controller.quorum.voters=1@localhost:9093", "http.address="}, lines...) {
		key, value, _ := strings.Cut(l, "=")
		src.Lines = append(src.Lines, config.Line{Key: key, Value: value})
	}
	v, _, err := config.Build(src)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// look makes a plan for directories, which is closed when the test ends.
func look(t *testing.T, o Options) (*Plan, error) {
	t.Helper()
	p, err := Look(o)
	if err == nil {
		t.Cleanup(func() { _ = p.Close() })
	}
	return p, err
}

// files has a line for each file below some directories.
func files(t *testing.T, dirs ...string) (lines []string) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			var data []byte
			if info.Mode().Perm() != 0 { // of a file that a test has made unreadable, only the time is compared
				data, err = os.ReadFile(path)
			}
			lines = append(lines, fmt.Sprintf("%s %v %x", path, info.ModTime(), sha256.Sum256(data)))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return lines
}

// TestRecorded takes over what a real Kafka left, serves every record of it, goes on writing, and leaves Kafka's files alone.
func TestRecorded(t *testing.T) {
	dirs := recorded(t)
	before := files(t, dirs...)
	plan, err := look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))})
	if err != nil {
		t.Fatal(err)
	}
	target := Target{
		Config: configuration(t, "log.dirs="+plan.Moves[0].To+","+plan.Moves[1].To, "authorizer.class.name="),
		File:   filepath.Join(plan.Moves[0].To, "server.properties"), Mode: 0o600,
	}
	if err := plan.Carry(t.Context(), target, func(int64) {}); err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/kafka.txt")
	if err != nil {
		t.Fatal(err)
	}
	for round := range 2 { // the second finds what gregor itself left
		n, err := node.Start(t.Context(), node.Options{Config: target.Config, Log: zerolog.New(zerolog.NewTestWriter(t))})
		if err != nil {
			t.Fatal(err)
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(strings.TrimPrefix(n.Listening()[0], "PLAINTEXT://")), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		got := checksums(t, cl)
		if round == 0 && got != string(want) {
			t.Errorf("records differ:\n%s\nwant\n%s", got, want)
		}
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "segments", Partition: 1, Value: []byte("more")}, &kgo.Record{Topic: "codecs", Value: []byte("more")}).FirstErr(); err != nil {
			t.Error(err)
		}
		cl.Close()
		if err := n.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if !slices.Equal(files(t, dirs...), before) {
		t.Error("Kafka's files have changed")
	}
	if _, err := look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))}); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("a second import: %v", err)
	}
}

// checksums has a line for each partition with records, as the recorder wrote them.
func checksums(t *testing.T, cl *kgo.Client) string {
	t.Helper()
	adm := kadm.NewClient(cl)
	starts, err := adm.ListStartOffsets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ends, err := adm.ListEndOffsets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := starts.Lookup(end.Topic, end.Partition)
		if at.Offset == end.Offset {
			return
		}
		reader, err := kgo.NewClient(append(cl.Opts(), kgo.KeepControlRecords(),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{end.Topic: {end.Partition: kgo.NewOffset().At(at.Offset)}}))...)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		sum, n := sha256.New(), 0
		for next := at.Offset; next < end.Offset; {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				fmt.Fprintf(sum, "%d %d %d %q %q %q\n", r.Offset, r.LeaderEpoch, r.Timestamp.UnixMilli(), r.Key, r.Value, fmt.Sprint(r.Headers))
				next, n = r.Offset+1, n+1
			})
		}
		lines = append(lines, fmt.Sprintf("%s-%d from %d to %d: %d records %x\n", end.Topic, end.Partition, at.Offset, end.Offset, n, sum.Sum(nil)))
	})
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// TestRefused: what cannot be taken over is refused with the reason, and nothing is written.
func TestRefused(t *testing.T) {
	remove := func(name string) func(*testing.T, []string) {
		return func(t *testing.T, dirs []string) {
			if err := os.RemoveAll(filepath.Join(dirs[0], name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	write := func(name, text string) func(*testing.T, []string) {
		return func(t *testing.T, dirs []string) {
			if err := os.WriteFile(filepath.Join(dirs[0], name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	for want, change := range map[string]func(*testing.T, []string){
		"was not closed in order":              remove(".kafka_cleanshutdown"),
		"metadata of the cluster is not there": remove("__cluster_metadata-0"),
		"has no meta.properties":               remove("meta.properties"),
		"is of a Kafka with ZooKeeper":         write("meta.properties", "version=0\nbroker.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n"),
		"belongs to node 7":                    write("meta.properties", "version=1\nnode.id=7\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n"),
		"format of before Kafka 0.11":          oldFormat,
		"is in use":                            holdLock,
		"metadata record of type 99":           appendMetadata(protocol.Record{Value: []byte{1, 99, 0}}),
		"still on its way from ZooKeeper":      appendMetadata(protocol.Record{Value: []byte{1, 21, 0, 1, 0}}),
		"cannot read: codecs": appendMetadata(protocol.Record{
			Value: []byte("\x01\x04\x00\x02\x07codecs\x16remote.storage.enable\x05true\x00"),
		}),
		"as the user to whom Kafka's files belong": func(t *testing.T, dirs []string) {
			if os.Geteuid() == 0 {
				t.Skip("root may read everything; compat-tests/migration has this with another user")
			}
			if err := os.Chmod(filepath.Join(dirs[0], "codecs-0", "00000000000000000000.timeindex"), 0); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			dirs := recorded(t)
			change(t, dirs)
			before := files(t, filepath.Dir(filepath.Dir(dirs[0])))
			_, err := look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %s", err, want)
			}
			if !slices.Equal(files(t, filepath.Dir(filepath.Dir(dirs[0]))), before) {
				t.Error("something was written")
			}
		})
	}
}

// TestAfterZooKeeper: a cluster that has left ZooKeeper keeps the old version in meta.properties.
func TestAfterZooKeeper(t *testing.T) {
	dirs := recorded(t)
	for _, dir := range dirs {
		if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("version=0\nbroker.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := look(t, Options{Config: configuration(t, "process.roles=broker,controller", "log.dirs="+strings.Join(dirs, ","))}); err != nil {
		t.Error(err)
	}
}

// appendMetadata puts a record behind those that the controller wrote.
func appendMetadata(r protocol.Record) func(*testing.T, []string) {
	return func(t *testing.T, dirs []string) {
		logs, err := filepath.Glob(filepath.Join(dirs[0], "__cluster_metadata-0", "*.log"))
		if err != nil || len(logs) != 1 {
			t.Fatal(logs, err)
		}
		data, err := os.ReadFile(logs[0])
		if err != nil {
			t.Fatal(err)
		}
		var last protocol.Batch
		for rest := data; len(rest) > 0; rest = rest[len(last):] {
			if last, _, err = protocol.NextBatch(rest); err != nil {
				t.Fatal(err)
			}
		}
		data = protocol.AppendBatch(data, protocol.BatchParams{BaseOffset: last.LastOffset() + 1, LeaderEpoch: last.LeaderEpoch()}, []protocol.Record{r})
		if err := os.WriteFile(logs[0], data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// oldFormat makes the first batch of a log one of format v1.
func oldFormat(t *testing.T, dirs []string) {
	logs, err := filepath.Glob(filepath.Join(dirs[0], "codecs-0", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatal(logs, err)
	}
	f, err := os.OpenFile(logs[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{1}, 16); err != nil {
		t.Fatal(err)
	}
}

const lockedFile = "GREGOR_TEST_LOCK"

// holdLock locks the first directory in another process, as a Kafka that runs does.
func holdLock(t *testing.T, dirs []string) {
	name := filepath.Join(dirs[0], ".lock")
	if err := os.WriteFile(name, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestHoldLock$") //nolint:gosec // this very program
	cmd.Env = append(os.Environ(), lockedFile+"="+name)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = stdin.Close(), cmd.Wait() })
	if line, err := bufio.NewReader(stdout).ReadString('\n'); err != nil || line != "locked\n" {
		t.Fatal(line, err)
	}
}

// TestHoldLock is that process. It ends with its input.
func TestHoldLock(t *testing.T) {
	name := os.Getenv(lockedFile)
	if name == "" {
		t.Skip("only for other tests")
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		t.Fatal(err)
	}
	fmt.Println("locked")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// TestInterrupted: an import that ended early is no directory for gregor, and the next import begins anew.
func TestInterrupted(t *testing.T) {
	dirs := recorded(t)
	o := Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))}
	plan, err := look(t, o)
	if err != nil {
		t.Fatal(err)
	}
	target := Target{
		Config: configuration(t, "log.dirs="+plan.Moves[0].To+","+plan.Moves[1].To), File: filepath.Join(plan.Moves[0].To, "server.properties"), Mode: 0o600,
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := plan.Carry(ctx, target, func(copied int64) {
		if copied > 10000 {
			cancel()
		}
	}); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted: %v", err)
	}
	_, err = node.Start(t.Context(), node.Options{Config: target.Config, Log: zerolog.Nop()})
	if err == nil || !strings.Contains(err.Error(), "holds an import that did not come to its end") {
		t.Errorf("a start after it: %v", err)
	}
	if plan, err = look(t, o); err != nil {
		t.Fatal(err)
	}
	if err := plan.Carry(t.Context(), target, func(int64) {}); err != nil {
		t.Error(err)
	}
}

// TestOtherFileSystem: where files cannot get a second name they are copied, which is told.
func TestOtherFileSystem(t *testing.T) {
	dirs := recorded(t)
	elsewhere, err := os.MkdirTemp("/dev/shm", "gregor-import-") //nolint:usetesting // t.TempDir is where everything else is
	if err != nil {
		t.Skipf("needs Linux's /dev/shm as a second file system: %v", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(elsewhere) })
	plan, err := look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ",")), To: []string{elsewhere}})
	if err != nil {
		t.Fatal(err)
	}
	if plan.Moves[0].links {
		t.Skip("/dev/shm is on the same file system")
	}
	target := Target{
		Config: configuration(t, "log.dirs="+plan.Moves[0].To+","+plan.Moves[1].To), File: filepath.Join(plan.Moves[0].To, "server.properties"), Mode: 0o600,
	}
	told := int64(0)
	if err := plan.Carry(t.Context(), target, func(copied int64) { told = copied }); err != nil {
		t.Fatal(err)
	}
	if want := plan.Moves[0].Copied + plan.Moves[1].Copied; told != want || plan.Moves[0].Linked != 0 {
		t.Errorf("%d bytes copied, want %d", told, want)
	}
}
