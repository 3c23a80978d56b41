package tier

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// startWithObjects gives the empty partition objects of one record each, a second apart from a time on, and returns the newest footer.
// To save memory, only the footers whose lists are read have lists.
func (l *copyLab) startWithObjects(objects, firstMs int64) (newest *object.Footer) {
	l.wait(3 * scanEvery)
	l.must(l.copier.o.Bucket.Mark(l.t.Context()))
	key, list := l.key(), new(object.Footer)
	l.elect(metadata.NoLeader)
	for offset := range objects {
		batch := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: firstMs + 1000*offset}, []protocol.Record{{}}))
		batch.SetBaseOffset(offset)
		b, place := object.NewBuilder(offset, key.Epoch), object.Place{Name: object.Name{Series: key.Series}}
		l.must(b.Add(batch))
		if n := offset % object.GroupSize; n == 0 || n == object.GroupSize-1 || offset >= objects-2 {
			place.Previous = list
		}
		f, err := b.Finish(place)
		l.must(err)
		if list.Objects = append(list.Objects, f.Self()); place.Previous != nil {
			list = &object.Footer{Groups: f.Groups, Objects: f.Objects}
		}
		l.must(l.memory.Put(l.t.Context(), l.folder()+f.Self().Name.String(), remote.Bytes(batch, f.Encode()), f.Self().Size()))
		key, newest = with(key, f.Self()), f
	}
	l.setKey(key)
	l.wait(scanEvery)
	l.elect(1)
	l.wait(10 * scanEvery) // the leader reads its producers
	return newest
}

// Reads and searches take a fixed number of requests. A repair and retention take one for each page of a listing, and for each group.
func TestTheCostsOfAPartitionWithManyObjects(t *testing.T) {
	objects := testutil.Size[int64](4*object.GroupSize+10, 100_000)
	groups, pages := int(objects/object.GroupSize), int(objects/remote.MaxList)+1
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		firstMs := time.Now().UnixMilli() - 1000*objects
		newest := l.startWithObjects(objects, firstMs)
		costs := func(what string, most int, do func()) {
			t.Helper()
			requests := func() int { return l.store.Count(remote.OpGet) + l.store.Count(remote.OpList) }
			before := requests()
			if do(); requests()-before > most {
				t.Errorf("%s took %d requests, and may take %d", what, requests()-before, most)
			}
		}
		r, cold := l.reader()
		costs("a search", 4, func() {
			l.must(replication.Await(t.Context(), func() error {
				found, err := r.OffsetForTime(cold, firstMs+1000*(objects/2))
				if err == nil && found.Offset != objects/2 {
					t.Errorf("found %+v", found)
				}
				return err
			}))
		})
		costs("a read and its read-ahead", 5, func() {
			l.must(replication.Await(t.Context(), func() error {
				slice, _, err := r.Read(cold, 7, 1, objects, true)
				slice.Release()
				return err
			}))
			l.wait(time.Second)
		})
		costs("a repair", 2*groups+pages+40, func() {
			l.lose(newest)
			l.produce(15)
			if l.wait(2 * time.Minute); l.key().End != objects+15 || l.key().Damaged {
				t.Errorf("the key is %+v", l.key())
			}
		})
		costs("retention", groups/2+10, func() {
			l.configure(fmt.Sprint("retention.bytes=", l.key().Bytes-objects/2*newest.Self().Bytes))
			if l.wait(5 * time.Minute); l.key().Start != objects/2 {
				t.Errorf("the key is %+v", l.key())
			}
		})
	})
}
