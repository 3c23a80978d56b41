package tier_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

var asConsumer = replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1}

func awaitSearch(t *testing.T, p *tiertest.Partition, ts int64) (found replication.ListedOffset, err error) {
	err = replication.Await(t.Context(), func() (err error) {
		found, err = p.ListOffset(ts, asConsumer)
		return err
	})
	return found, err
}

// offloadPairs moves the partition's first records into objects of two records each, and returns the names of the objects.
func offloadPairs(b *tiertest.Broker, p *tiertest.Partition, objects int64) (names []string) {
	p.Fill(int(2*objects), 10)
	b.Together(func() {
		for i := range objects {
			names = append(names, p.Copy(2*(i+1)))
		}
	})
	p.DeleteLocal(2 * objects)
	return names
}

func TestLostObjectCostsOnlyItsOwnRecords(t *testing.T) {
	const objects = object.GroupSize + 4
	var log bytes.Buffer
	withColdLog(t, tiertest.Options{Log: &log}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		names := offloadPairs(b, p, objects)
		for _, lost := range testutil.Size([]int64{object.GroupSize - 1, 0}, []int64{objects - 1, object.GroupSize - 1, object.GroupSize, 100, 0}) {
			content, err := remote.ReadAll(t.Context(), b.Objects, names[lost], 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Objects.Delete(t.Context(), names[lost]); err != nil {
				t.Fatal(err)
			}
			listings := b.Bucket.Count(remote.OpList)
			for _, i := range []int64{0, 99, 100, 101, object.GroupSize - 2, object.GroupSize - 1, object.GroupSize, objects - 2, objects - 1} {
				res, readErr := awaitRead(t, p, consumerAt(2*i))
				found, searchErr := awaitSearch(t, p, 1000+2*i+1)
				if i != lost {
					if got := offsetsIn(t, res.Slice.Mem); readErr != nil || searchErr != nil || len(got) != 2 || got[0] != 2*i || found.Offset != 2*i+1 {
						t.Errorf("without object %d, object %d: read %v, %v; found %d, %v", lost, i, got, readErr, found.Offset, searchErr)
					}
					continue
				}
				synctest.Wait()
				want := fmt.Sprintf("the offsets %d to %d are lost", 2*i, 2*i+1)
				for _, err := range []error{readErr, searchErr} {
					if !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), want) || !strings.Contains(log.String(), want) {
						t.Errorf("without object %d: %v, and the log has %s", lost, err, &log)
					}
				}
			}
			if listings = b.Bucket.Count(remote.OpList) - listings; listings > 1 {
				t.Errorf("without object %d: %d listings", lost, listings)
			}
			if err := b.Objects.Put(t.Context(), names[lost], bytes.NewReader(content), int64(len(content))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			consumeRange(t, p, 2*lost, 2*lost+2, 1<<20)
			time.Sleep(10 * time.Minute) // the cache empties
		}
	})
}

// A consumer checks the epoch of its position before it reads, and goes back if that epoch ends too early. Epoch 0 ends at offset 5.
func TestAnEpochNeverEndsTooEarly(t *testing.T) {
	for broken := range 6 {
		for _, lost := range []bool{true, false} {
			withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
				p.Fill(5, 10)
				p.Elect(1)
				p.Fill(5, 10)
				p.Elect(2)
				p.Fill(2, 10)
				names := offloadPairs(b, p, int64(max(broken+1, 3)))
				b.Bucket.SetRule(func(c remote.Call) remote.Fault {
					if !lost && c.Name == names[broken] {
						return remote.Unavailable
					}
					return remote.NoFault
				})
				if lost {
					if err := b.Objects.Delete(t.Context(), names[broken]); err != nil {
						t.Fatal(err)
					}
				}
				var end replication.EpochEnd
				err := replication.Await(t.Context(), func() (err error) {
					end, err = p.EpochEnd(-1, 0)
					return err
				})
				switch right := err == nil && end.Epoch == 0; {
				case broken != 2 && right && end.EndOffset == 5:
				case broken == 2 && lost && right && end.EndOffset == 6:
				case broken == 2 && !lost && errors.Is(err, kerr.KafkaStorageError):
				default:
					t.Errorf("object %d, lost: %v: %+v, %v", broken, lost, end, err)
				}
			})
		}
	}
}

// A dead node of the store has the footers, or the records, of all partitions but one.
func TestObjectsThatHangDelayOtherReadsBySeconds(t *testing.T) {
	const hanging = 80
	for _, onlyRecords := range []bool{false, true} {
		withColdLog(t, tiertest.Options{Partitions: hanging + 1}, func(t *testing.T, b *tiertest.Broker, healthy *tiertest.Partition) {
			name := offloadPairs(b, healthy, 1)[0]
			for i := range int32(hanging) {
				offloadPairs(b, b.Partition(i+1), 1)
			}
			b.Bucket.SetRule(func(c remote.Call) remote.Fault {
				if c.Name != name && c.Name != tiertest.IDObject && (c.Offset == 0 || !onlyRecords) {
					return remote.NoAnswer
				}
				return remote.NoFault
			})
			for i := range int32(hanging) {
				if _, err := b.Partition(i + 1).Read(consumerAt(0)); !replication.IsPending(err) {
					t.Fatal(err)
				}
			}
			time.Sleep(10 * requestLatency)
			began := time.Now()
			if consumeRange(t, healthy, 0, 2, 1<<20); time.Since(began) > 6*time.Second {
				t.Errorf("only records hang: %v; the read took %v", onlyRecords, time.Since(began))
			}
		})
	}
}

func TestMissingMountIsNoLostObject(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		names := offloadPairs(b, p, 3)
		consumeRange(t, p, 4, 6, 1<<20)
		for _, name := range append(names, tiertest.IDObject) {
			if err := b.Objects.Delete(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		// The reader misses a footer, then a chunk whose footer is cached, and then the newest footer.
		for _, offset := range []int64{0, 4, 4} {
			if _, err := awaitRead(t, p, consumerAt(offset)); !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), "is not mounted") {
				t.Errorf("offset %d: %v", offset, err)
			}
			time.Sleep(4 * time.Minute)
		}
		if stats := b.Reader.Stats(nil); stats.Damaged > 0 {
			t.Errorf("%d objects count as damaged", stats.Damaged)
		}
	})
}

// The searches take 300 requests, of which the store fails 2 %.
func TestSearchesSurviveAStoreThatSometimesFails(t *testing.T) {
	const partitions = 100
	withColdLog(t, tiertest.Options{Partitions: partitions}, func(t *testing.T, b *tiertest.Broker, _ *tiertest.Partition) {
		for i := range int32(partitions) {
			offloadPairs(b, b.Partition(i), 2)
		}
		for i := range int32(partitions) {
			if found, err := awaitSearch(t, b.Partition(i), 1001); err != nil || found.Offset != 1 {
				t.Errorf("partition %d: offset %d, %v", i, found.Offset, err)
			}
		}
	})
}

// TestDiskServesWithoutTheBucket compares a tiered partition, whose bucket also has the records of the disk, with a plain one.
func TestDiskServesWithoutTheBucket(t *testing.T) {
	const localStart, end = 10, 30
	withColdLog(t, tiertest.Options{Partitions: 2}, func(t *testing.T, b *tiertest.Broker, tiered *tiertest.Partition) {
		plain := b.Partition(1)
		for epoch := range int32(end / 5) {
			for _, p := range []*tiertest.Partition{tiered, plain} {
				p.Fill(5, 10)
				p.Elect(epoch + 1)
			}
			tiered.Copy(tiered.End())
		}
		tiered.DeleteLocal(localStart)
		b.Bucket.Fail(remote.Unavailable)
		same := func(what string, ask func(*tiertest.Partition) (any, error)) {
			t.Helper()
			got, err := ask(tiered)
			if want, wantErr := ask(plain); got != want || err != nil || wantErr != nil {
				t.Errorf("%s: %+v, %v; without tiering %+v, %v", what, got, err, want, wantErr)
			}
		}
		times := []int64{replication.TimestampLatest, replication.TimestampMax, 1000 + end}
		for offset := int64(localStart); offset < end; offset++ {
			times = append(times, 1000+offset)
			epoch := int32((offset - 1) / 5) // of the record before
			same(fmt.Sprint("the end of epoch ", epoch), func(p *tiertest.Partition) (any, error) { return p.EpochEnd(-1, epoch) })
			for isolation := range int8(2) {
				same(fmt.Sprint("a read at ", offset), func(p *tiertest.Partition) (any, error) {
					o := consumerAt(offset)
					o.Isolation, o.LastFetchedEpoch = isolation, epoch
					res, err := p.Read(o)
					res.Slice.Release()
					return fmt.Sprint(res.Slice.Start, res.Slice.Len, res.HighWatermark, res.LogStartOffset, res.Diverging), err
				})
			}
		}
		for _, ts := range times {
			same(fmt.Sprint("time ", ts), func(p *tiertest.Partition) (any, error) { return p.ListOffset(ts, asConsumer) })
		}
		if synctest.Wait(); b.Bucket.Count(remote.OpGet) > 0 {
			t.Errorf("%d requests to the bucket", b.Bucket.Count(remote.OpGet))
		}
	})
}
