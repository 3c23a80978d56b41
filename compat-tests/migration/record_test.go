package migration

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// checksums has a line for each partition with records. migrate/recorded_test.go makes the same ones.
func checksums(t *testing.T, addr string) (lines []string) {
	t.Helper()
	cl := client(t, addr)
	adm := kadm.NewClient(cl)
	starts, err := adm.ListStartOffsets(t.Context())
	must(t, err)
	ends, err := adm.ListEndOffsets(t.Context())
	must(t, err)
	records, err := clusterAt(addr).Read(t.Context(), harness.ReadOptions{Markers: true}, slices.Collect(maps.Keys(ends))...)
	must(t, err)
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := starts.Lookup(end.Topic, end.Partition)
		if at.Offset == end.Offset {
			return
		}
		sum, n := sha256.New(), 0
		for _, r := range records {
			if r.Topic == end.Topic && r.Partition == end.Partition {
				fmt.Fprintf(sum, "%d %d %d %q %q %q\n", r.Offset, r.LeaderEpoch, r.Timestamp.UnixMilli(), r.Key, r.Value, fmt.Sprint(r.Headers))
				n++
			}
		}
		lines = append(lines, fmt.Sprintf("%s-%d from %d to %d: %d records %x", end.Topic, end.Partition, at.Offset, end.Offset, n, sum.Sum(nil)))
	})
	slices.Sort(lines)
	return lines
}

// record writes what the tests of package migrate work with.
func record(t *testing.T, dir string, sums []string) {
	t.Helper()
	to := filepath.Join(filepath.Dir(harness.Root()), "migrate", "testdata")
	must(t, os.MkdirAll(to, 0o755))
	must(t, os.WriteFile(filepath.Join(to, "kafka.txt"), []byte(strings.Join(sums, "\n")+"\n"), 0o644))
	f, err := os.Create(filepath.Join(to, "kafka.tar.gz"))
	must(t, err)
	zip, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	must(t, err)
	archive := tar.NewWriter(zip)
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		index := strings.Contains(name, "__cluster_metadata") && strings.Contains(name, "index") // large, and nobody reads them
		if err != nil || e.IsDir() || !strings.HasPrefix(name, "disk") || index {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: info.Size(), ModTime: info.ModTime()}); err != nil {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = io.Copy(archive, file)
		return err
	}))
	must(t, archive.Close())
	must(t, zip.Close())
	must(t, f.Close())
}
