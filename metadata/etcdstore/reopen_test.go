package etcdstore_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

// TestReopenedWatchContinues: a watch that is told to leave its server loses no event and repeats none, also no deletion.
func TestReopenedWatchContinues(t *testing.T) {
	t.Parallel()
	lines := make(warningLines, 16)
	s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
		Options: etcdstore.Options{Log: zerolog.New(lines).Level(zerolog.InfoLevel)}, Endpoints: []string{startServer(t)},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	w := s.Watch(t.Context(), "", 1)
	defer w.Close()
	var written, heard []int64
	write := func(kind metadata.OpKind) {
		t.Helper()
		result, err := s.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Kind: kind, Key: "k"}}})
		if err != nil {
			t.Fatal(err)
		}
		written = append(written, result.Revision)
	}
	hear := func() {
		t.Helper()
		for !slices.Contains(heard, written[len(written)-1]) {
			<-w.Ready()
			events, err := w.Take()
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range events {
				heard = append(heard, e.ModRevision)
			}
		}
	}
	for range 3 {
		write(metadata.OpPut)
		hear()
		w.(interface{ Reopen() }).Reopen()
		write(metadata.OpDelete)
	}
	hear()
	if !slices.Equal(heard, written) {
		t.Errorf("heard the revisions %v, want %v", heard, written)
	}
	for line := range lines {
		if strings.Contains(line, "behind that of other nodes") {
			break
		}
	}
}
