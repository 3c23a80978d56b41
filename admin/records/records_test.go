package records

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/protocol"
)

func TestJavasHashIsThatOfAClient(t *testing.T) {
	client := kgo.StickyKeyPartitioner(nil).ForTopic("t")
	for i := range 300 {
		key := []byte(strings.Repeat("é", i%7) + fmt.Sprint(i*i))
		if got, _ := Java.Of(key, 12); int(got) != client.Partition(&kgo.Record{Key: key}, 12) {
			t.Errorf("%q is in partition %d", key, got)
		}
	}
}

// placed calls add for some keys, with the partitions that a partitioner gives them.
func placed(by *Partitioner, keys int, partitions int32, add func(key []byte, partition int32)) {
	for i := range keys {
		key := fmt.Append(nil, "customer", i)
		partition, _ := by.Of(key, partitions)
		add(key, partition)
	}
}

func TestWriteTakesTheHashThatFits(t *testing.T) {
	sampleOf := func(writers ...*Partitioner) *KeySample {
		s := SampleOfNewTopic(3)
		for _, by := range writers {
			placed(by, 20, 3, s.add)
		}
		return s
	}
	for name, c := range map[string]struct {
		sample *KeySample
		want   *Partitioner
		// compacted is the error for a compacted topic.
		compacted error
	}{
		"empty":      {sampleOf(), Java, nil},
		"Java":       {sampleOf(Java), Java, nil},
		"librdkafka": {sampleOf(librdkafka), librdkafka, nil},
		"Sarama":     {sampleOf(sarama), sarama, nil},
		"mixed":      {sampleOf(librdkafka, sarama), Java, ErrNoHashFits},
		"unread":     {UnreadSample(), Java, ErrKeysUnread},
	} {
		if got, err := c.sample.ForWrite(false, nil); got.Partitioner != c.want || err != nil {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		if got, err := c.sample.ForWrite(true, nil); err != c.compacted || err == nil && got.Partitioner != c.want {
			t.Errorf("%s, compacted: %v, %v", name, got, err)
		}
	}
}

func TestImportShowsItsHashWhateverTheCounts(t *testing.T) {
	for _, by := range defaultPartitioners() {
		for _, source := range []int32{1, 2, 6, 1000} {
			for _, target := range []int32{2, 6, 7} {
				var all, first ImportSample // an export begins with the keys of one partition
				placed(by, 100, source, func(key []byte, partition int32) { all.Add(key, partition) })
				placed(by, 40*int(source), source, func(key []byte, partition int32) {
					if partition == 0 {
						first.Add(key, partition)
					}
				})
				want := by
				if source == 1 {
					want = Java
				}
				if a, b := all.Partitioner(target), first.Partitioner(target); a != want || b != want {
					t.Errorf("%s from %d to %d partitions: %s, and %s by one partition", by.Name, source, target, a.Name, b.Name)
				}
			}
		}
	}
}

// sourceOf serves one batch for each fetch. A log has a key for each offset, and "" for a gap.
func sourceOf(logs ...[]string) KeySource {
	source := KeySource{Partitions: int32(len(logs)), Each: func(ids []int32, read func(int, int32)) {
		for i, id := range ids {
			read(i, id)
		}
	}}
	source.Logs = func(ids []int32) map[int32]Span {
		spans := map[int32]Span{}
		for _, id := range ids {
			spans[id] = Span{End: int64(len(logs[id]))}
		}
		return spans
	}
	source.Fetch = func(id int32, offset int64) ([]byte, error) {
		for ; offset < int64(len(logs[id])); offset++ {
			if key := logs[id][offset]; key != "" {
				batch := protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Key: []byte(key)}})
				protocol.Batch(batch).SetBaseOffset(offset)
				return batch, nil
			}
		}
		return nil, nil
	}
	return source
}

func TestSampleHasTheNewestKeys(t *testing.T) {
	logs := make([][]string, 2)
	add := func(key []byte, partition int32) { logs[partition] = append(logs[partition], string(key)) }
	check := func(what string, source KeySource, want *Partitioner, wantErr error) {
		t.Helper()
		sample, _ := SampleKeys(source)
		if got, err := sample.proven(), sample.Doubt(); got != want || err != wantErr {
			t.Errorf("%s: %v, %v", what, got, err)
		}
	}
	placed(Java, 50, 2, add)
	placed(sarama, 300, 2, add)
	check("after a change of the library", sourceOf(logs...), sarama, nil)

	gap := make([]string, 2*sampledKeys)
	check("before a gap", sourceOf(slices.Concat(logs[0][len(logs[0])-30:], gap), gap), sarama, nil)

	source := sourceOf(logs...)
	source.Logs = func([]int32) map[int32]Span { return map[int32]Span{1: {End: int64(len(logs[1]))}} }
	check("with one leader", source, sarama, nil)
	source.Fetch = func(int32, int64) ([]byte, error) { return nil, errors.New("no leader") }
	check("without a leader", source, nil, ErrKeysUnread)
}

func TestSampleAsksForManyPartitionsOnlyIfFewHaveRecords(t *testing.T) {
	for keys, want := range map[int]int{10: 1000, 20_000: SampledPartitions} {
		logs, asked := make([][]string, 1000), 0
		placed(librdkafka, keys, 1000, func(key []byte, partition int32) { logs[partition] = append(logs[partition], string(key)) })
		source := sourceOf(logs...)
		spans := source.Logs
		source.Logs = func(ids []int32) map[int32]Span { asked += len(ids); return spans(ids) }
		sample, err := SampleKeys(source)
		if got := sample.proven(); got != librdkafka || asked != want || err != nil {
			t.Errorf("%d keys: %v after the offsets of %d partitions, %v", keys, got, asked, err)
		}
	}
}

func FuzzSampleKeys(f *testing.F) {
	f.Add(protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Key: []byte("a")}, {}}))
	f.Fuzz(func(t *testing.T, batches []byte) {
		source := sourceOf(make([]string, 5), nil)
		source.Fetch = func(int32, int64) ([]byte, error) { return batches, nil }
		if sample, err := SampleKeys(source); err != nil && sample.whole {
			t.Errorf("the topic counts as read after %v", err)
		}
	})
}

func TestWhenKeysAreEqual(t *testing.T) {
	for _, c := range []struct {
		typed, decoded string
		equal          bool
	}{
		{`{"id":7,"shop":"a"}`, `{"shop": "a", "id": 7, "region": null}`, true},
		{`{"id":{"n":1,"old":null}}`, `{"id":{"n":1}}`, true},
		{`ada`, `"ada"`, true},
		{`7`, `"7"`, true},
		{`9007199254740993`, `9007199254740992`, false},
		{`{"id":7}`, `{"id":7,"shop":"a"}`, false},
		{`null`, `null`, false},
		{``, ``, false},
	} {
		set := NewKeySet()
		set.Add(3, []byte(c.typed))
		if got := set.MatchDecoded([]byte(c.decoded)); slices.Equal(got, []int{3}) != c.equal {
			t.Errorf("%s and %s: %v", c.typed, c.decoded, got)
		}
		if set.MatchBytes([]byte(c.typed)) == nil || set.MatchBytes([]byte(c.typed+" ")) != nil || set.MatchBytes(nil) != nil {
			t.Errorf("the bytes of %s are not compared exactly", c.typed)
		}
	}
}

func FuzzCanonicalJSON(f *testing.F) {
	f.Add([]byte(`{"b": [1.0, null], "a": {"c": null}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if once := canonicalJSON(text); canonicalJSON([]byte(once)) != once {
			t.Errorf("%q is not canonical", once)
		}
	})
}

func TestWhatAnEmptyFetchProves(t *testing.T) {
	tp := protocol.TopicPartition{Topic: "t"}
	for name, c := range map[string]struct {
		fetch    EmptyFetch
		finished bool
	}{
		"compaction":           {EmptyFetch{Offset: 5, VisibleEnd: 10}, true},
		"a new leader":         {EmptyFetch{Offset: 5, VisibleEnd: 9}, false},
		"a load from a bucket": {EmptyFetch{Offset: 5, VisibleEnd: 10, LocalStart: 6}, false},
		"a full response":      {EmptyFetch{Offset: 5, VisibleEnd: 10, Limited: true}, false},
	} {
		if ends := (Ends{tp: 10}); ends.Reach(tp, c.fetch.Next()) != c.finished || (len(ends) == 0) != c.finished {
			t.Errorf("%s: the ends are %v", name, ends)
		}
	}
}

func TestWaitingRecordsAreNeitherPurgedNorNothing(t *testing.T) {
	tp, log := protocol.TopicPartition{Topic: "t"}, SpanOf(12, 30, 20)
	if log != (Span{Start: 12, End: 30, Waiting: 18}) || log.Count() != 18 {
		t.Errorf("the span is %+v", log)
	}
	if err := log.CheckPurge(tp, 12); err != nil {
		t.Error(err)
	}
	if err := log.CheckPurge(tp, 14); !strings.Contains(fmt.Sprint(err), "t-0 has 2 records") {
		t.Error(err)
	}
}

func TestSearchKeepsAListsCompleteness(t *testing.T) {
	isOdd := func(n int) bool { return n%2 == 1 }
	if got := Whole([]int{1, 2}).Without(isOdd); !got.Complete || !slices.Equal(got.Rows, []int{2}) {
		t.Errorf("%+v", got)
	}
	if (List[int]{}).Without(isOdd).Complete {
		t.Error("a list is complete by default")
	}
}
