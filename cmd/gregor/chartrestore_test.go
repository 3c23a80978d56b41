package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestChartRestoreWaitsForSilentControllers(t *testing.T) {
	silent := node.ClusterData{Others: etcd.Others{Silent: []string{"kafka-2:9093"}}}
	for want, last := range map[string]node.ClusterData{
		"":                                {},
		"another controller has metadata": {Others: etcd.Others{HaveData: true, Silent: silent.Silent}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			began := time.Now()
			empty, err := awaitEmptyCluster(t.Context(), &out, func() (node.ClusterData, error) {
				if time.Since(began) < time.Hour {
					return silent, nil
				}
				return last, nil
			})
			if err != nil || empty != (want == "") || time.Since(began) < time.Hour || strings.Count(out.String(), "kafka-2:9093") != 1 ||
				!strings.Contains(out.String(), want) {
				t.Errorf("%v after %v: %v\n%s", empty, time.Since(began), err, &out)
			}
		})
	}
}

func TestChartRestoreHappensOnce(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	dir, url := t.TempDir(), "file://"+filepath.ToSlash(t.TempDir())
	data := filepath.Join(dir, "data")
	settings := []string{
		"--override=node.id=1", "--override=log.dirs=" + data, "--override=listeners=PLAINTEXT://127.0.0.1:0", "--override=http.address=127.0.0.1:0",
		"--override=remote.storage.url=" + url, "--override=remote.backup.interval.ms=100",
	}
	bucket, err := remote.Open(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	// runNode runs the node until it has written a restore point after the one with a name, and then loses its volume.
	runNode := func(after string) *node.RestorePoint {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p := start(t, dir, nil, settings...)
		// The node is another process, and neither it nor the bucket announces a restore point, so the test has to poll.
		for point, err := node.ChooseRestorePoint(ctx, bucket, "", time.Time{}); err != nil || point.Name <= after; {
			if time.Sleep(20 * time.Millisecond); ctx.Err() != nil {
				t.Fatal("no restore point:", err, p.stop())
			}
			point, err = node.ChooseRestorePoint(ctx, bucket, "", time.Time{})
		}
		p.stop()
		point, err := node.ChooseRestorePoint(t.Context(), bucket, "", time.Time{})
		if err != nil || os.RemoveAll(data) != nil {
			t.Fatal(err)
		}
		return point
	}
	restore := func(at time.Time, want string, flags ...string) {
		t.Helper()
		var out strings.Builder
		cmd := newChartRestoreCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(append(append([]string{"--node=1", "--brokers=1", "--at=" + at.Format(time.RFC3339Nano)}, settings...), flags...))
		if err := cmd.ExecuteContext(t.Context()); (err != nil) != strings.HasPrefix(want, "Error") || !strings.Contains(out.String(), want) {
			t.Fatalf("%v: %v\n%s\nwant %q", flags, err, &out, want)
		}
	}

	first := runNode("")
	// A time selects whole seconds. It must have passed, so that it selects no restore point of the restored cluster.
	at := first.Time.Truncate(time.Second)
	time.Sleep(time.Until(at.Add(time.Second + 50*time.Millisecond)))
	restore(at, "node 0 does that", "--node=0")
	restore(at.Add(time.Hour), "Error: --at", "--take-over")
	restore(at, "Error: the newest restore point is only")
	restore(at, "Restored the metadata", "--take-over")
	restore(at, "this node has data", "--take-over", "--override=remote.storage.url=file:///missing")

	second := runNode(first.Name)
	restore(at, "Error: the restore point of "+timeOfPoint(at)+" was already restored", "--take-over")
	restore(at, "Restored the metadata", "--drill")
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	restore(second.Time, "Restored the metadata", "--take-over")
}
