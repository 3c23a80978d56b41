package backup

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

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
		reserved, roundTrips int64
		missing              int64
		taken                []byte
		err                  error
	}{
		"alone":          {0, 1, -1, []byte{0, 1, 2, 3}, nil},
		"room for one":   {object.MaxBytes - rangeBytes, 2, -1, []byte{0, 1, 2, 3}, nil},
		"no room":        {object.MaxBytes - 1, 4, -1, []byte{0, 1, 2, 3}, nil},
		"a range fails":  {0, 1, rangeBytes, []byte{0}, remote.ErrNotFound},
		"a footer fails": {0, 1, -1, []byte{0, 1, 2, 3}, errDamaged},
	} {
		synctest.Test(t, func(t *testing.T) {
			ahead, began := semaphore.NewWeighted(object.MaxBytes-c.reserved), time.Now()
			var taken []byte
			objects := func(yield func(objectChunks, error) bool) {
				if yield(objectChunks{"first", chunks[:1]}, nil) && yield(objectChunks{"second", chunks[1:]}, nil) && errors.Is(c.err, errDamaged) {
					yield(objectChunks{}, c.err)
				}
			}
			err := readChunks(t.Context(), slowRanges{content, c.missing}, rangeLimits{rangeBytes, ahead}, objects, func(_ object.Chunk, batches []byte, why error) error {
				if why == nil {
					taken = append(taken, batches[0])
				}
				return why
			})
			if !errors.Is(err, c.err) || !slices.Equal(taken, c.taken) {
				t.Errorf("%s: got the ranges %v and the error %v", name, taken, err)
			}
			if got := int64(time.Since(began) / time.Second); got != c.roundTrips || !ahead.TryAcquire(object.MaxBytes-c.reserved) {
				t.Errorf("%s: took %d round trips, or did not release the whole budget", name, got)
			}
		})
	}
}

func TestSmallObjectsAreReadManyAtATime(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const objects = 2 * footersAhead
		for range objects {
			l.produce(0, "a")
			l.copyOut(0, 0)
		}
		p := l.point()
		l.bucket.SetLatency(time.Second)
		began := time.Now()
		if findings, err := p.Check(t.Context(), l.bucket, "", false); len(findings) > 0 || err != nil || time.Since(began) > 4*time.Second {
			t.Errorf("the check took %v, and found %q, %v", time.Since(began), findings, err)
		}
		began = time.Now()
		if l.wantRestored(p, strings.Repeat("a", objects)+"|"); time.Since(began) > 8*time.Second {
			t.Errorf("the restore took %v", time.Since(began))
		}
	})
}

func TestAWalkThatEndsEarlyReleasesItsPlaces(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		for range 4 {
			l.produce(0, "a")
			l.copyOut(0, 0)
		}
		chain := object.Chain{Store: l.bucket, Folder: object.Folder(labCluster, labTopic, 0), Key: l.Image().Tier(labTopic, 0)}
		for last := int64(1); last <= 4; last++ {
			ahead, end := semaphore.NewWeighted(2), int64(0)
			for item, err := range walkFooters(t.Context(), chain, 0, ahead) {
				if must(t, errors.Join(err, item.err)); item.footer.Start != end {
					t.Errorf("the object from offset %d on follows offset %d", item.footer.Start, end)
				}
				if end = item.footer.End; end == last {
					break
				}
			}
			if end != last || !ahead.TryAcquire(2) {
				t.Errorf("the walk up to offset %d ends at %d, or did not release the whole budget", last, end)
			}
		}
	})
}
