package backup

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// slowRanges is an object of four ranges, each of which begins with its number. A request takes one second.
type slowRanges struct {
	content []byte
	// missing is the position of a range whose request fails, or -1.
	missing int64
}

func (s slowRanges) Get(ctx context.Context, _ string, offset, length int64) ([]byte, error) {
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if offset == s.missing {
		return nil, remote.ErrNotFound
	}
	return s.content[offset : offset+length], nil
}

func TestRangesAreLoadedAheadAndTakenInOrder(t *testing.T) {
	content := make([]byte, 4*rangeBytes)
	var chunks []object.Chunk
	for part := range slices.Chunk(content, rangeBytes) {
		part[0] = byte(len(chunks))
		crc := crc32.Checksum(part, crc32.MakeTable(crc32.Castagnoli))
		chunks = append(chunks, object.Chunk{Position: int64(len(chunks)) * rangeBytes, Bytes: rangeBytes, CRC: crc})
	}
	for name, c := range map[string]struct {
		// reserved is how much of the read-ahead other partitions have.
		reserved, roundTrips int
		missing              int64
		taken                []byte
		err                  error
	}{
		"alone":          {0, 1, -1, []byte{0, 1, 2, 3}, nil},
		"one place left": {rangesAhead - 1, 2, -1, []byte{0, 1, 2, 3}, nil},
		"no place left":  {rangesAhead, 4, -1, []byte{0, 1, 2, 3}, nil},
		"a range fails":  {0, 1, rangeBytes, []byte{0}, remote.ErrNotFound},
		"a footer fails": {0, 1, -1, []byte{0, 1, 2, 3}, errDamaged},
	} {
		synctest.Test(t, func(t *testing.T) {
			ahead, began := newReadAhead(), time.Now()
			for range c.reserved {
				ahead.reserve()
			}
			var taken []byte
			objects := func(yield func(objectChunks, error) bool) {
				if yield(objectChunks{"first", chunks[:1]}, nil) && yield(objectChunks{"second", chunks[1:]}, nil) && errors.Is(c.err, errDamaged) {
					yield(objectChunks{}, c.err)
				}
			}
			err := readChunks(t.Context(), slowRanges{content, c.missing}, ahead, objects, func(_ object.Chunk, batches []byte) error {
				taken = append(taken, batches[0])
				return nil
			})
			if !errors.Is(err, c.err) || !slices.Equal(taken, c.taken) {
				t.Errorf("%s: got the ranges %v and the error %v", name, taken, err)
			}
			if got := int(time.Since(began) / time.Second); got != c.roundTrips || len(ahead) != c.reserved {
				t.Errorf("%s: took %d round trips, and left %d places reserved", name, got, len(ahead))
			}
		})
	}
}
