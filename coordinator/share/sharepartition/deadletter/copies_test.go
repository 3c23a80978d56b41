package deadletter

import (
	"errors"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

func TestCopiesFitTheMemory(t *testing.T) {
	const size = 9 << 20
	batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.LZ4}, []protocol.Record{{Value: make([]byte, size)}})
	for memory, fits := range map[int64]bool{0: true, 128 << 20: true, 64 << 20: false} {
		c := copiesOf(t.Context(), nil, 0, memory)
		c.batches = batch
		if err := c.unpack(); (err == nil) != fits || errors.Is(err, protocol.ErrTooLarge) == fits {
			t.Errorf("with %d MiB: %v", memory>>20, err)
		}
	}
}
