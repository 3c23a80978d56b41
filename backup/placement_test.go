package backup

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// volumes has the free bytes of each log directory.
type volumes struct {
	vfs.FS
	free map[string]int64
}

func (v volumes) Usage(dir string) (total, usable int64, _ error) { return 1 << 40, v.free[dir], nil }

func openVolumes(t *testing.T, a, b int64) *storage.Manager {
	logs, err := storage.Open(storage.Options{
		FS: volumes{vfs.NewMem(), map[string]int64{"/a": a, "/b": b}}, Dirs: []string{"/a", "/b"},
		Log: zerolog.Nop(), Now: time.Now, ClusterID: labCluster, NodeID: 1,
	})
	must(t, err)
	t.Cleanup(func() { logs.Close(context.Background()) })
	return logs
}

func TestLogsArePlacedByTheirBytesAndTheFreeSpace(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p := l.point()
		for want, c := range map[string]struct {
			a, b  int64
			sizes []int64
		}{
			"/a/a/b/b": {64, 64, []int64{36, 0, 36, 0}},
			"/b/b/a":   {20, 100, []int64{40, 40, 15}},
			"/a/b/a/b": {64, 64, []int64{0, 0, 0, 0}},
		} {
			builds, readings := map[*reading]*build{}, []*reading{}
			for n, size := range c.sizes {
				r := &reading{Cut: Cut{PartitionID: metadata.PartitionID{Partition: int32(n)}}, key: &metadata.Tier{Bytes: size << 30}}
				builds[r], readings = &build{reading: r}, append(readings, r)
			}
			must(t, p.place(t.Context(), l.bucket, builds, usableDirs(openVolumes(t, c.a<<30, c.b<<30), l.config.Cordoned)))
			var got strings.Builder
			for _, r := range readings {
				got.WriteString(builds[r].dir)
			}
			if got.String() != want {
				t.Errorf("the logs of %v GiB are in %s, want %s", c.sizes, &got, want)
			}
		}
	})
}

func TestTheRecordsInBundlesCountForThePlacement(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.produce(1, strings.Repeat("x", 1000))
		logs := openVolumes(t, 60<<30, 64<<30)
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		if small, large := logs.Logs()[0].Dir(), logs.Logs()[1].Dir(); small != "/a" || large != "/b" {
			t.Errorf("the small log is in %s, and the large one in %s", small, large)
		}
	})
}

func TestAnUndeleteThatWouldFillADirectoryIsRejected(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, strings.Repeat("x", 1000))
		p, logs := l.point(), openVolumes(t, 1<<30, 1<<30)
		for objectBytes, fits := range map[int64]bool{1 << 29: true, 1<<30 - 500: false} {
			b := p.newBuild(p.Cuts[0], logs, l.config, "/a")
			b.key = &metadata.Tier{Bytes: objectBytes}
			if err := new(buildSpace).reserve(t.Context(), p, l.bucket, map[*reading]*build{b.reading: b}, logs); (err == nil) != fits {
				t.Errorf("%d bytes in objects: %v", objectBytes, err)
			}
		}
	})
}

func TestUndeletesShareTheFreeSpace(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p, logs := l.point(), openVolumes(t, 1<<30, 10)
		var space buildSpace
		reserve := func() (map[*reading]*build, error) {
			b := p.newBuild(p.Cuts[0], logs, l.config, "/a")
			b.key = &metadata.Tier{Bytes: 600 << 20}
			builds := map[*reading]*build{b.reading: b}
			return builds, space.reserve(t.Context(), p, l.bucket, builds, logs)
		}
		first, err := reserve()
		must(t, err)
		if _, err = reserve(); err == nil {
			t.Error("two undeletes have got the same space")
		}
		space.release(first)
		_, err = reserve()
		must(t, err)
		if err := space.append(p.newBuild(p.Cuts[0], logs, l.config, "/b"), emptyBatch(0, 0)); err == nil || isDamage(err) {
			t.Errorf("an append to a nearly full directory ended with %v", err)
		}
	})
}

func TestAMoveAddsNoBuilder(t *testing.T) {
	p := &metadata.Partition{Replicas: []int32{1, 3, 2}, Adding: []int32{3}, Removing: []int32{2}}
	if all, fewer := builders(p, []int32{1, 2, 3}, 0), builders(p, []int32{4, 1, 3}, 0); !slices.Equal(all, []int32{1, 2}) || !slices.Equal(fewer, []int32{1, 3}) {
		t.Errorf("%v, and %v without broker 2", all, fewer)
	}
}
