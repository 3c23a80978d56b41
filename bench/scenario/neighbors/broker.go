package neighbors

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/scenario/buckets"
	"github.com/gregor-broker/gregor/bench/scenario/lifecycle"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/protocol"
)

var offeredUnit = fmt.Sprintf("MB/s of %d offered", clients.BesideRate/1_000_000)

func Compressed(b *suite.Bench) error {
	records := int(min(4000, b.Size>>12))
	sh := clients.Shape{Records: records, ValueBytes: 1000, Batches: 1, Partitions: 1, Requests: 1, Codec: protocol.Gzip}
	return besideProduce(b, "26.3", fmt.Sprintf("gzip batches of %.1f MB", float64(records*sh.ValueBytes)/1e6), sh)
}

// OrdinaryCompressed sends requests that are just too small to count as bulk work.
func OrdinaryCompressed(b *suite.Bench) error {
	sh := clients.Shape{Records: 58, ValueBytes: 1000, Batches: 4, Partitions: 4, Requests: 1, Codec: protocol.Zstd}
	return besideProduce(b, "26.11", "requests with four zstd batches of 58 KB", sh)
}

func besideProduce(b *suite.Bench, number, name string, sh clients.Shape) error {
	l, err := clients.NewLoad(b.NextTopic("compressed"), sh)
	if err != nil {
		return err
	}
	var rows []*BesideRow
	for _, s := range b.Unpinned {
		if err := s.CreateTopic(l.Topic, int32(sh.Partitions)); err != nil {
			return err
		}
		defer s.DeleteTopic(l.Topic) //nolint:errcheck // nothing depends on it
		p, err := clients.NewProducer(s.Subject, l)
		if err != nil {
			return err
		}
		defer p.C.Close()
		rows = append(rows, &BesideRow{S: s.Subject, load: func(measure MeasureFunc) (float64, error) {
			if err := b.WarmMemory(buckets.BesideSize(b) * l.WireBytes / l.PlainBytes); err != nil {
				return 0, err
			}
			var batches int
			took, err := measure(func() (err error) {
				batches, err = machine.RepeatFor(b.LatencyTime, time.Duration(l.PlainBytes)*(time.Second/clients.BesideRate), func() error { return p.Run(1) })
				return err
			})
			return float64(batches) * float64(l.PlainBytes) / 1e6 / took.Seconds(), err
		}})
	}
	return compareBeside(b, number, name, "uncompressed "+offeredUnit, rows...)
}

func TLS(b *suite.Bench) error {
	var rows []*BesideRow
	for _, s := range b.Unpinned {
		f, err := clients.FillTopic(s.Subject, "encrypted", buckets.ColdShape, b.Size/4)
		if err != nil {
			return err
		}
		defer s.DeleteTopic(f.Topic) //nolint:errcheck // nothing depends on it
		if err := clients.SyncTopic(s.Subject, f); err != nil {
			return err
		}
		relay, err := clients.Decrypt(s.TLSAddr)
		if err != nil {
			return err
		}
		defer relay.Close()
		reader := &buckets.SteadyReader{S: &brokers.Subject{Addr: relay.Addr().String()}, F: f}
		rows = append(rows, &BesideRow{S: s.Subject, load: endless(b, reader.Begin)})
	}
	return compareBeside(b, "26.4", "a TLS consumer", offeredUnit, rows...)
}

func ColdCache(b *suite.Bench) error {
	var rows []*BesideRow
	for _, s := range b.Unpinned {
		f, err := clients.FillTopic(s.Subject, "uncached", buckets.ColdShape, buckets.BesideSize(b))
		if err != nil {
			return err
		}
		defer s.DeleteTopic(f.Topic) //nolint:errcheck // nothing depends on it
		if err := clients.SyncTopic(s.Subject, f); err != nil {
			return err
		}
		rows = append(rows, &BesideRow{S: s.Subject, load: endless(b, func() (func() (float64, error), error) {
			if err := evict(s.Subject, f.Topic); err != nil {
				return nil, err
			}
			return (&buckets.SteadyReader{S: s.Subject, F: f}).Begin()
		})})
	}
	return compareBeside(b, "26.5", "a consumer with a cold page cache", offeredUnit, rows...)
}

// evict drops a topic's only segment from the page cache. The segment must have been synced.
func evict(s *brokers.Subject, topic string) error {
	f, err := s.OpenSegment(topic)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

func Compaction(b *suite.Bench) error {
	keys := b.Keys / 2
	var rows []*BesideRow
	for _, s := range b.Unpinned {
		rows = append(rows, &BesideRow{S: s.Subject, deletes: true, load: func(measure MeasureFunc) (float64, error) {
			m, err := lifecycle.CompactOnce(b, s.Subject, keys, func(records int64, work func() error) (stats.Sample, error) {
				took, err := measure(work)
				return stats.Sample{Amount: records, Wall: took}, err
			})
			return m.PerSecond() / 1e3, err
		}})
	}
	return compareBeside(b, "26.6", fmt.Sprintf("the compaction of %d keys", keys), "thousand records/s", rows...)
}
