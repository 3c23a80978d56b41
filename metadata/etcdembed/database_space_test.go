package etcdembed

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func openWithQuota(t *testing.T, dir string, quota int64) *Store {
	t.Helper()
	s, err := Open(t.Context(), Options{Dir: dir, QuotaBytes: quota, Log: zerolog.New(zerolog.NewTestWriter(t)).Level(zerolog.WarnLevel)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func put(t *testing.T, s *Store, key string, size int) error {
	t.Helper()
	_, err := s.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Key: key, Value: make([]byte, size)}}})
	return err
}

// TestHistoryTakesNoQuota: what was overwritten is forgotten before it fills the
// database. Without that the first 40 of these writes would.
func TestHistoryTakesNoQuota(t *testing.T) {
	testutil.OnlyInFull(t, "it writes 150 MB to etcd")
	s := openWithQuota(t, t.TempDir()+"/"+etcd.DirName, 40<<20)
	for i := range 300 {
		if err := put(t, s, "a", 500<<10); err != nil {
			t.Fatalf("write %d: %v, %+v", i, err, s.Space())
		}
		if i%5 == 0 {
			s.space.server.Backend().ForceCommit() // etcd learns its size only then, and else every 100 ms
			if err := s.space.make(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if space := s.Space(); space.Full || space.Used > 40<<20 || space.Quota != 40<<20 {
		t.Errorf("%+v", space)
	}
}

// TestFull: a full database says so. It takes changes again after a restart with a
// larger quota, and after something was deleted.
func TestFull(t *testing.T) {
	testutil.OnlyInFull(t, "fills the database of etcd")
	dir := t.TempDir() + "/" + etcd.DirName
	fill := func(s *Store, from string) int {
		t.Helper()
		for i := range 200 {
			s.space.server.Backend().ForceCommit() // or a fast machine writes far beyond the quota before etcd learns its size
			if err := put(t, s, fmt.Sprint(from, i), 1<<20-100); errors.Is(err, metadata.ErrNoSpace) {
				return i
			} else if err != nil {
				t.Fatal(err)
			}
		}
		t.Fatal("the database does not get full")
		return 0
	}
	writable := func(s *Store) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			err := put(t, s, "small", 10)
			if err == nil {
				break
			}
			if !errors.Is(err, metadata.ErrNoSpace) || time.Since(began) > time.Minute {
				t.Fatal(err)
			}
		}
		if space := s.Space(); space.Full {
			t.Errorf("%+v", space)
		}
	}
	s := openWithQuota(t, dir, 24<<20)
	n := fill(s, "a")
	if space := s.Space(); !space.Full || !space.Crowded() {
		t.Errorf("full after %d MiB: %+v", n, space)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	s = openWithQuota(t, dir, 60<<20)
	writable(s)
	fill(s, "b")
	if _, err := s.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Kind: metadata.OpDeletePrefix, Key: "b"}}}); err != nil {
		t.Fatal(err)
	}
	if err := s.space.make(t.Context()); err != nil {
		t.Fatal(err)
	}
	writable(s)
}
