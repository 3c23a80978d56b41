package tier

import (
	"testing"

	"github.com/gregor-broker/gregor/replication/tier/object"
)

// A chunk that is loaded and not found would be loaded again and again.
func TestAChunkIsFoundBehindOneOfAReplacedObject(t *testing.T) {
	r, p := new(Reader), new(coldPartition)
	add := func(start, end int64) *chunk {
		return r.add(p, &layout{Footer: object.Footer{Start: start, End: end, Chunks: []object.Chunk{{Offset: start, End: end}}}}, 0, asked)
	}
	replaced, replacement := add(80, 120), add(50, 150)
	for offset, want := range map[int64]*chunk{49: nil, 50: replacement, 80: replaced, 120: replacement, 150: nil} {
		if got, _ := p.find(offset); got != want {
			t.Errorf("offset %d is read from %+v", offset, got)
		}
	}
}
