package records

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// keyWhere returns a key whose partitions by Java and by librdkafka meet a condition.
func keyWhere(prefix string, partitions int32, meets func(java, librdkafka int32) bool) (key []byte, byJava, byLibrdkafka int32) {
	for i := 0; ; i++ {
		key = fmt.Append(nil, prefix, i)
		byJava, _ = Java.Of(key, partitions)
		if byLibrdkafka, _ = librdkafka.Of(key, partitions); meets(byJava, byLibrdkafka) {
			return key, byJava, byLibrdkafka
		}
	}
}

func differ(a, b int32) bool { return a != b }

// wantPlace takes -1 for a rejection.
func wantPlace(t *testing.T, what string, s *KeySample, isCompacted bool, key []byte, want int32) {
	t.Helper()
	w, err := s.ForWrite(isCompacted, nil)
	got, _ := w.Of(key, s.partitions)
	if err != nil || w.Check(key) != nil {
		got = -1
	}
	if got != want {
		t.Errorf("%s: %s goes to partition %d, want %d (%v)", what, key, got, want, err)
	}
}

func TestHowManyKeysProveAHash(t *testing.T) {
	for partitions, enough := range map[int32]int{2: 10, 3: 7, 6: 4, 32: 2} {
		for keys, want := range map[int]*Partitioner{enough - 1: nil, enough: librdkafka} {
			s := SampleOfNewTopic(partitions)
			for range 50 { // a repeated key proves nothing
				placed(librdkafka, keys, partitions, s.add)
			}
			if got := s.proven(); got != want {
				t.Errorf("%d keys in %d partitions prove %v", keys, partitions, got)
			}
		}
	}
}

func TestFewKeysStayWhereTheyAreAndChooseNoHash(t *testing.T) {
	probe, _, byHand := keyWhere("probe", 3, differ)
	other, byJava, _ := keyWhere("other", 3, differ)
	s, imported := SampleOfNewTopic(3), &ImportSample{}
	s.add(probe, byHand)
	for _, isCompacted := range []bool{false, true} {
		wantPlace(t, "the same key", s, isCompacted, probe, byHand)
		wantPlace(t, "another key", s, isCompacted, other, byJava)
	}
	if imported.Add(probe, byHand); imported.Partitioner(3) != Java {
		t.Error("an import of one key chooses the hash")
	}
	placed(sarama, 30, 3, func(key []byte, partition int32) { imported.Add(key, partition) })
	if w, err := s.ForWrite(true, func() *ImportSample { return imported }); w.Name != sarama.Name || err != nil {
		t.Errorf("an import after a single record takes %s: %v", w.Name, err)
	}
}

func TestStrayRecords(t *testing.T) {
	stray, byJava, byHash := keyWhere("stray", 3, differ)
	other, _, ofOther := keyWhere("other", 3, differ)
	s := SampleOfNewTopic(3)
	placed(librdkafka, 50, 3, s.add)
	s.add(stray, byJava)
	wantPlace(t, "not compacted", s, false, stray, byHash)
	wantPlace(t, "its only value", s, true, stray, byJava)
	s.whole = false
	wantPlace(t, "perhaps not its only value", s, true, stray, -1)
	wantPlace(t, "another key", s, true, other, ofOther)
	s.add(stray, byHash)
	wantPlace(t, "in both partitions", s, true, stray, byHash)
	placed(Java, 10, 3, s.add)
	wantPlace(t, "many strays", s, true, other, -1)
}

func TestSampleLooksBehindBusyKeys(t *testing.T) {
	quiet, byJava, byHash := keyWhere("quiet", 2, differ)
	busy, logs := make([][]string, 2), make([][]string, 2)
	placed(librdkafka, 50, 2, func(key []byte, partition int32) { logs[partition] = append(logs[partition], string(key)) })
	for partition := range int32(2) {
		key, _, _ := keyWhere(strings.Repeat("busy", 2000), 2, func(a, b int32) bool { return a == partition && b == partition })
		busy[partition] = slices.Repeat([]string{string(key)}, 1000)
	}
	sampleOf := func(a, b [][]string) (_ *KeySample, fetches int) {
		source := sourceOf(slices.Concat(a[0], b[0]), slices.Concat(a[1], b[1]))
		fetch := source.Fetch
		source.Fetch = func(id int32, offset int64) ([]byte, error) { fetches++; return fetch(id, offset) }
		s, err := SampleKeys(source)
		if err != nil {
			t.Fatal(err)
		}
		return s, fetches
	}
	s, _ := sampleOf(logs, busy)
	wantPlace(t, "older keys", s, true, quiet, byHash)
	if _, fetches := sampleOf(busy, logs); fetches != 2*sampledKeys {
		t.Errorf("%d records were read, although the newest decide", fetches)
	}
	s, fetches := sampleOf(busy, busy)
	if fetches > 5*sampledKeys {
		t.Errorf("%d records were read", fetches)
	}
	wantPlace(t, "beyond the bound", s, true, quiet, -1)
	wantPlace(t, "beyond the bound, not compacted", s, false, quiet, byJava)
	wantPlace(t, "a busy key", s, true, []byte(busy[1][0]), 1)
	s, _ = sampleOf([][]string{busy[0][:100], nil}, [][]string{busy[0][:50], nil})
	wantPlace(t, "read whole", s, true, quiet, byJava)
}

func TestWriteImportAndCopyAgreeOnFewKeys(t *testing.T) {
	for _, c := range []struct {
		keys       int
		partitions int32
		by         *Partitioner
	}{{5, 3, librdkafka}, {6, 3, librdkafka}, {8, 2, librdkafka}, {3, 6, librdkafka}, {5, 3, sarama}, {3, 3, Java}} {
		s, imported := SampleOfNewTopic(c.partitions), &ImportSample{}
		placed(c.by, c.keys, c.partitions, func(key []byte, partition int32) { s.add(key, partition); imported.Add(key, partition) })
		what := fmt.Sprintf("%d keys of %s in %d partitions", c.keys, c.by.Name, c.partitions)
		if w, err := s.ForWrite(true, nil); w.Partitioner != c.by || err != nil {
			t.Errorf("%s: a write takes %s, %v", what, w.Name, err)
		}
		if got := imported.Partitioner(c.partitions); got != c.by {
			t.Errorf("%s: an import takes %s", what, got.Name)
		}
		if got, err := NewCopyPlacement(SampleOfNewTopic(1), s).Partitioner([]byte("new"), 0, false); got != c.by {
			t.Errorf("%s: a replay takes %v, %v", what, got, err)
		}
	}
}

func TestReplayFindsItsKeyWhereverOneHashIsBest(t *testing.T) {
	for i := range 1000 {
		by, partitions, target := defaultPartitioners()[i%3], int32(2+i%5), SampleOfNewTopic(int32(2+i%5))
		var key []byte
		var want int32
		for k := range 1 + i%7 {
			key = fmt.Append(nil, "tenant", i, "-", k)
			want, _ = by.Of(key, partitions)
			target.add(key, want)
		}
		isOpen := slices.ContainsFunc(defaultPartitioners(), func(p *Partitioner) bool { return p != by && target.misses[p] == 0 })
		found, err := NewCopyPlacement(SampleOfNewTopic(1), target).Partitioner(key, 0, false)
		if (err != nil) != isOpen || err == nil && !found.puts(key, want, partitions) {
			t.Fatalf("%s of %s: %v, %v", key, by.Name, found, err)
		}
	}
}

func TestChanceDoesNotDisplaceJavasHash(t *testing.T) {
	byHand, single := SampleOfNewTopic(3), &ImportSample{}
	for _, prefix := range []string{"a", "b", "c"} {
		key, _, _ := keyWhere(prefix, 3, func(java, librdkafka int32) bool { return java != 0 && (librdkafka == 0) != (prefix == "c") })
		byHand.add(key, 0)
		if prefix != "c" {
			single.Add(key, 0)
		}
	}
	if w, err := byHand.ForWrite(false, nil); w.Name != Java.Name || err != nil {
		t.Errorf("two of three keys choose %s, %v", w.Name, err)
	}
	if got := single.Partitioner(3); got != Java {
		t.Errorf("the export of a topic with one partition shows %s", got.Name)
	}
}

func TestCopyDoesNotGuessBetweenJavasHashAndOneThatFitsFewKeysBetter(t *testing.T) {
	const partitions = 3
	target := SampleOfNewTopic(partitions)
	agreed, agreedPartition, _ := keyWhere("a", partitions, func(java, librdkafka int32) bool { return java == librdkafka })
	stray, _, strayPartition := keyWhere("b", partitions, func(java, librdkafka int32) bool { return java != librdkafka })
	target.add(agreed, agreedPartition)
	target.add(stray, strayPartition)
	placement := NewCopyPlacement(SampleOfNewTopic(1), target)
	if found, err := placement.Partitioner(stray, 0, false); err != nil || !found.puts(stray, strayPartition, partitions) {
		t.Errorf("a key that the target has: %v, %v", found, err)
	}
	disputed, _, _ := keyWhere("new", partitions, func(java, librdkafka int32) bool { return java != librdkafka })
	if found, err := placement.Partitioner(disputed, 0, false); !errors.Is(err, ErrSeveralHashesFit) {
		t.Errorf("a new key: %v, %v", found, err)
	}
}

func TestCopyFollowsTheOnlyHashThatExplainsItsTargetOrStops(t *testing.T) {
	for i := range 3000 {
		by, ofSource, partitions := defaultPartitioners()[i%3], defaultPartitioners()[i/3%3], int32(2+i%5)
		source, target := SampleOfNewTopic([]int32{1, partitions, 7}[i/9%3]), SampleOfNewTopic(partitions)
		for k := range 1 + i/27%4 {
			key := fmt.Append(nil, "old", i, "-", k)
			partition, _ := by.Of(key, partitions)
			target.add(key, partition)
		}
		if slices.ContainsFunc(defaultPartitioners(), func(p *Partitioner) bool { return p != by && target.misses[p] == 0 }) {
			continue
		}
		placement := NewCopyPlacement(source, target)
		for k := range 5 {
			key := fmt.Append(nil, "new", i, "-", k)
			partition, _ := ofSource.Of(key, source.partitions)
			found, err := placement.Partitioner(key, partition, false)
			if err != nil {
				break
			} else if found != nil {
				partition, _ = found.Of(key, partitions)
			}
			if !by.puts(key, partition, partitions) {
				t.Fatalf("%s goes to partition %d, although only %s explains the target's %d keys", key, partition, by.Name, target.places)
			}
		}
	}
}
