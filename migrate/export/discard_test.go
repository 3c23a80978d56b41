package export

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage"
)

func (s *stopped) isMarked(n int) bool { return exists(s.path("%d/%s", n, node.ExportMarkerFile)) }

func TestDiscardRemovesAnExportAfterEachStep(t *testing.T) {
	s := newStopped(t, metadata.Partition{Leader: 1, ISR: []int32{1, 2}}, testLog{epochs: []int32{0}}, testLog{epochs: []int32{0}})
	if must(t, DryRun(t.Context(), s.options(1))); s.isMarked(1) {
		t.Fatal("a dry run has marked the node")
	}
	s.onAll(Prepare)
	must(t, Finish(t.Context(), s.options(1)))
	for n := 1; n <= 2; n++ {
		if !s.isMarked(n) || !exists(s.path("%d/%s", n, node.KafkaBarrier)) {
			t.Errorf("gregor or Kafka can start on the directory of node %d", n)
		}
		must(t, errors.Join(Discard(s.options(n)), Discard(s.options(n))))
		if s.isMarked(n) || exists(s.path("%d-kafka", n)) {
			t.Errorf("node %d still has its export", n)
		}
	}
	rejected(t, Finish(t.Context(), s.options(2)), "Run gregor export prepare again")
	s.onAll(Prepare)
	s.onAll(Finish)
}

func TestDiscardRejectsWhatMayBeTheLiveCluster(t *testing.T) {
	for name, c := range map[string]struct {
		change func(s *stopped) error
		want   string
	}{
		"Kafka runs": {func(s *stopped) error { return os.WriteFile(s.path("1-kafka/%s", lockFile), nil, 0o600) }, "gregor import"},
		"Kafka has run": {func(s *stopped) error {
			return os.WriteFile(s.path("1-kafka/%s", metaFile), []byte("node.id=1\n"), 0o600)
		}, "gregor import"},
		"moved": {func(s *stopped) error { return os.Rename(s.path("1-kafka"), s.path("live")) }, "no longer has this node's export"},
		"another export": {func(s *stopped) error {
			return os.WriteFile(s.path("1-kafka/%s", metaFile), []byte(metaHeader+"#Source 00\n"), 0o600)
		}, "no longer has this node's export"},
		"damaged marker": {func(s *stopped) error { return os.Truncate(s.path("1/%s", node.ExportMarkerFile), 3) }, "is damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingle(t)
			o := s.options(1)
			must(t, errors.Join(Single(t.Context(), o), c.change(s)))
			if rejected(t, Discard(o), c.want); !s.isMarked(1) {
				t.Error("the marker is gone")
			}
			must(t, RemoveMarker(o))
			if left, _ := filepath.Glob(s.path("*/%s", metaFile)); s.isMarked(1) || len(left) != 2 {
				t.Errorf("the marker is left, or more is gone: %v", left)
			}
		})
	}
}

func TestDiscardOnACopyLeavesTheOriginalsExport(t *testing.T) {
	for name, step := range map[string]func(context.Context, Options) error{"finished": Single, "prepared": Prepare} {
		t.Run(name, func(t *testing.T) {
			s := newSingle(t)
			must(t, step(t.Context(), s.options(1)))
			must(t, os.CopyFS(s.path("copy"), os.DirFS(s.path("1"))))
			copied := s.options(1, "log.dirs="+s.path("copy"))
			if rejected(t, Discard(copied), "was exported as "+realPath(s.path("1"))); !exists(s.path("copy/%s", node.ExportMarkerFile)) {
				t.Error("a directory that was only moved could start beside its export")
			}
			if must(t, RemoveMarker(copied)); !s.isMarked(1) || !exists(s.path("1-kafka")) {
				t.Fatal("the original has lost its marker or its export")
			}
			must(t, os.Symlink(s.path("1"), s.path("link")))
			if must(t, Discard(s.options(1, "log.dirs="+s.path("link")))); exists(s.path("1-kafka")) {
				t.Error("the export is left")
			}
		})
	}
}

func TestDiscardNamesAnExportWithoutAMarker(t *testing.T) {
	s := newSingle(t)
	o := s.options(1)
	must(t, Single(t.Context(), o))
	must(t, os.Remove(s.path("1/%s", node.ExportMarkerFile))) // as release 0.8.0 leaves it
	if rejected(t, Discard(o), "1-kafka has an export"); !exists(s.path("1-kafka/%s", metaFile)) {
		t.Error("the export is gone, although nothing proves that it is this node's")
	}
	rejected(t, Single(t.Context(), o), "remove the directory")
	must(t, os.RemoveAll(s.path("1-kafka")))
	must(t, Discard(o))
}

func TestDiscardRemovesAnUnfinishedExportWithoutAMarker(t *testing.T) {
	s := newSingle(t)
	o := s.options(1)
	must(t, os.WriteFile(s.path("1/%s", node.KafkaBarrier), nil, 0o600)) // ends the export before it marks the node
	rejected(t, Single(t.Context(), o), "the export is unfinished")

	must(t, os.Rename(s.path("1"), s.path("away")))
	if rejected(t, Discard(o), "does not exist"); !exists(s.path("1-kafka/orders-0")) {
		t.Fatal("what may be the only copy of the records is gone")
	}
	must(t, os.Rename(s.path("away"), s.path("1")))
	if must(t, Discard(o)); exists(s.path("1-kafka")) {
		t.Error("the export is left")
	}
}

func TestDiscardSaysThatItCannotSeeCopies(t *testing.T) {
	s := newSingle(t)
	must(t, Single(t.Context(), s.options(1)))
	if must(t, Discard(s.options(1))); !strings.Contains(s.out.String(), "Check that Kafka has not run on a copy") {
		t.Error(&s.out)
	}
}

func TestDiscardNeedsTheStoppedNode(t *testing.T) {
	s := newSingle(t)
	must(t, Single(t.Context(), s.options(1)))
	for _, discard := range []func(Options) error{Discard, RemoveMarker} {
		rejected(t, discard(s.options(1, "log.dirs="+s.path("elsewhere"))), "does not exist")
		s.open(1, func(*storage.Manager) { rejected(t, discard(s.options(1)), "is in use") })
	}
}

func TestANodeHasOneExport(t *testing.T) {
	s := newSingle(t)
	o := s.options(1)
	must(t, Single(t.Context(), o))
	o.To = []string{s.path("second")}
	for _, step := range []func(context.Context, Options) error{DryRun, Single, Prepare} {
		rejected(t, step(t.Context(), o), "already exported to "+s.path("1-kafka"))
	}
	must(t, os.RemoveAll(s.path("1-kafka")))
	must(t, Single(t.Context(), o))
	if must(t, Discard(o)); exists(s.path("second")) {
		t.Error("the second export is left")
	}
}

func TestKafkaCannotStartBesideAnUnmarkedNode(t *testing.T) {
	s := newSingle(t)
	must(t, os.WriteFile(s.path("1/%s", node.KafkaBarrier), nil, 0o600)) // fails the write, also for root
	o := s.options(1)
	if rejected(t, Single(t.Context(), o), "cannot mark"); exists(s.path("1-kafka/%s", metaFile)) {
		t.Error("Kafka can start")
	}
	if rejected(t, Prepare(t.Context(), o), "cannot mark"); exists(reportFile(o.Reports, 1)) {
		t.Error("other nodes can finish")
	}
	o.Force = true
	if must(t, Single(t.Context(), o)); !strings.Contains(s.out.String(), "make sure that gregor stays stopped") {
		t.Error(&s.out)
	}
}

func TestTheMetadataLogOfAFailedKafkaIsNoPartition(t *testing.T) {
	s := newSingle(t)
	must(t, os.CopyFS(s.path("1/%s", kraftDir), os.DirFS(s.path("1/orders-0"))))
	must(t, Single(t.Context(), s.options(1)))
}
