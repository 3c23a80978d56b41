package format

import (
	"maps"
	"slices"
	"testing"
)

func FuzzCheckpoints(f *testing.F) {
	f.Add([]byte("0\n2\na 0 5\nb 1 7\n"))
	f.Add([]byte("0\n2\n1 5\n2 7\n"))
	f.Add([]byte("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAA\n"))
	f.Add([]byte(`{"version":0,"brokerEpoch":7}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if offsets, err := ParseOffsets("x", data); err == nil {
			again, err := ParseOffsets("y", EncodeOffsets(offsets))
			if err != nil || !maps.Equal(offsets, again) {
				t.Fatalf("%v became %v, %v", offsets, again, err)
			}
		}
		if entries, err := ParseEpochs("x", data); err == nil {
			again, err := ParseEpochs("y", EncodeEpochs(entries))
			if err != nil || !slices.Equal(entries, again) {
				t.Fatalf("%v became %v, %v", entries, again, err)
			}
		}
		if id, err := ParsePartitionMeta("x", data); err == nil {
			if again, err := ParsePartitionMeta("y", EncodePartitionMeta(id)); err != nil || again != id {
				t.Fatal(id, again, err)
			}
		}
		if marker, ok := ParseCleanShutdown(data); ok {
			again, ok := ParseCleanShutdown(EncodeCleanShutdown(marker))
			if !ok || again.BrokerEpoch != marker.BrokerEpoch || !slices.Equal(again.Directories, marker.Directories) {
				t.Fatal(marker, again)
			}
		}
	})
}
