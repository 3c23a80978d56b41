package metadata_test

import (
	"testing"
	"unicode/utf16"

	"github.com/gregor-broker/gregor/metadata"
)

// The partitions are those in which Apache Kafka 4.4.0 keeps these groups, and those in which gregor does.
func TestShardOf(t *testing.T) {
	kafkas, ours := inherited(t, inheritance()), metadata.Empty()
	for group, want := range map[string]struct{ kafka, gregor int32 }{
		"consumer": {2, 1}, "classic": {2, 2}, "running-consumer": {3, 3}, "running-classic": {1, 1}, "by-hand": {4, 4},
		"polygenelubricants": {0, 0}, // its hash is the least number
	} {
		if got := kafkas.ShardOf(group, 5); got != want.kafka {
			t.Errorf("%s is in partition %d after an import, want %d", group, got, want.kafka)
		}
		if got := ours.ShardOf(group, 5); got != want.gregor {
			t.Errorf("%s is in partition %d, want %d", group, got, want.gregor)
		}
	}
}

func TestKeyHashCountsUTF16Units(t *testing.T) {
	for _, key := range []string{"", "orders", "Zürich", "\uffff", "\U00010000", "a😀b\U0010ffff", "a\xffb", "\xed\xa0\x80"} {
		var want int32
		for _, unit := range utf16.Encode([]rune(key)) {
			want = 31*want + int32(unit)
		}
		if got := metadata.KeyHash(key); got != want {
			t.Errorf("%q has the hash %d, want %d", key, got, want)
		}
	}
}
