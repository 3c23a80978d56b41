package backup

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

func TestAChunkThatARepairHasReplacedIsNotRead(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		key := metadata.Tier{Folder: labTopic, Series: 1, End: 2, OldestEnd: 1}
		chain := object.Chain{Store: l.bucket, Folder: object.Folder(labCluster, labTopic, 0), Key: &key}
		must(t, putChecked(t.Context(), l.bucket, object.IDName(labCluster), []byte(labCluster)))
		// The first object has both offsets and a damaged second chunk. The repair has the second offset.
		for from, change := range []byte{1, 0} {
			var data []byte
			builder := object.NewBuilder(int64(from), 0)
			for offset := int64(from); offset < key.End; offset++ {
				b := protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: offset}, []protocol.Record{{Value: make([]byte, object.ChunkBytes-200)}})
				must(t, builder.Add(b))
				data = append(data, b...)
			}
			list, err := chain.Before(t.Context(), int64(from))
			must(t, err)
			f, err := builder.Finish(object.Place{Name: object.Name{Series: 1, Random: uint64(from)}, Previous: list})
			must(t, err)
			data[len(data)-1] ^= change
			must(t, putChecked(t.Context(), l.bucket, chain.Folder+f.Self().Name.String(), data, f.Encode()))
			key.Object = f.Self().InKey()
		}
		chunks := 0
		r := &reading{Cut: Cut{End: key.End}, key: &key, take: func([]byte) error { chunks++; return nil }}
		if err := r.readObjects(t.Context(), l.bucket, rangeLimits{bytes: rangeBytes}, nil, labCluster); err != nil || r.damage != nil || chunks != 2 {
			t.Errorf("%d chunks: %v, %v", chunks, err, r.damage)
		}
	})
}
