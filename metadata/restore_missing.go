package metadata

import (
	"fmt"
	"slices"
	"strings"
)

// MissingPrefix begins the keys that list the MissingOffsets of a restore. They stay until the next restore.
const MissingPrefix = prefixRestore + "missing/"

// MissingOffsets are offsets that the bucket has lost, from From to To, exclusive, and that the operator has given up. The list is made
// once, so that all replicas leave out the same records.
type MissingOffsets struct {
	PartitionID
	From, To int64
}

type missingRecord struct {
	V       int              `json:"v"`
	Missing []MissingOffsets `json:"missing"`
}

func (r missingRecord) version() int { return r.V }

// PutMissing returns the writes of the list.
func PutMissing(missing []MissingOffsets) (ops []Op) {
	for some := range slices.Chunk(missing, logsPerValue) {
		ops = append(ops, Op{Key: fmt.Sprint(MissingPrefix, len(ops)), Value: encode(missingRecord{V: 1, Missing: some})})
	}
	return ops
}

// ReadMissing returns the offsets in a listing of MissingPrefix or more, in any order.
func ReadMissing(kvs []KV) (missing []MissingOffsets, _ error) {
	for _, kv := range kvs {
		if !strings.HasPrefix(kv.Key, MissingPrefix) {
			continue
		}
		r, err := decode[missingRecord](kv)
		if err != nil {
			return nil, err
		}
		missing = append(missing, r.Missing...)
	}
	return missing, nil
}

// LostGaps returns the gaps for those missing offsets that the logs would read from the bucket, according to the tier keys of an image.
func LostGaps(img *Image, missing []MissingOffsets) (gaps []Gap) {
	for _, m := range missing {
		if key := img.Tier(m.Topic, m.Partition); key.IsTiered() && m.From < key.End {
			gaps = append(gaps, Gap{PartitionID: m.PartitionID, From: m.From, To: min(m.To, key.End), Lost: true})
		}
	}
	return gaps
}
