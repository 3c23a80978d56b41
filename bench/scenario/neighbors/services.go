package neighbors

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/scenario/buckets"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// Kafka needs a plug-in or an agent for the loads of this file, or lacks them, so only gregor is measured.

func BucketCopy(b *suite.Bench) error {
	return besideBucket(b, "26.7", "a copy to the bucket", func(s *brokers.Subject, k *s3server.Bucket) (bulkLoad, error) {
		return endless(b, func() (func() (float64, error), error) { return buckets.BeginBacklog(b, s, k) }), nil
	})
}

func BucketReader(b *suite.Bench) error {
	return besideBucket(b, "26.8", "a reader of the bucket", func(s *brokers.Subject, k *s3server.Bucket) (bulkLoad, error) {
		f, err := clients.FillTopic(s, "cold", buckets.ColdShape, b.Size)
		if err == nil {
			err = buckets.MakeCold(s, f)
		}
		k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
		return endless(b, (&buckets.SteadyReader{S: s, F: f}).Begin), err
	})
}

func besideBucket(b *suite.Bench, number, what string, prepare func(*brokers.Subject, *s3server.Bucket) (bulkLoad, error)) error {
	k, err := s3server.NewBucket(b.Dir)
	if err != nil {
		return err
	}
	defer k.Close()
	s, err := b.Tools.OnBothCPUs().With(buckets.EagerTiering...).With("remote.storage.url=" + k.URL).StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	load, err := prepare(s, k)
	if err = errors.Join(err, s.CreateTopic("steady", 1)); err != nil {
		return err
	}
	return compareBeside(b, number, what, offeredUnit, &BesideRow{S: s, load: load})
}

func RestorePoints(b *suite.Bench) error {
	const points = 2 // in a turn
	k, err := s3server.NewBucket(b.Dir)
	if err != nil {
		return err
	}
	defer k.Close()
	s, err := b.Tools.OnBothCPUs().With(buckets.BackupSettings(k, buckets.ShortInterval)...).StartGregor(b.MemoryDir)
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := fillMany(b, s); err != nil {
		return err
	}
	// While the upload of a restore point hangs, the broker begins no other, so the small writes are alone.
	suspend := func() error {
		k.Recount()
		k.Set(s3server.BucketFaults{PointsHang: true})
		return machine.Await("a restore point to hang", func() (bool, error) { return k.Counted().Hung > 0, nil })
	}
	if err := errors.Join(k.AwaitPoints(1), suspend()); err != nil {
		return err
	}
	load := func(measure MeasureFunc) (float64, error) {
		k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
		if err := k.AwaitPoints(2); err != nil { // the one that hung, and the one that is overdue
			return 0, err
		}
		took, err := measure(func() error { return k.AwaitPoints(points) })
		return points / took.Minutes(), errors.Join(err, suspend())
	}
	return compareBeside(b, "26.9", fmt.Sprintf("restore points of %d partitions", b.Buckets.Partitions),
		fmt.Sprintf("restore points a minute of %d scheduled", time.Minute/buckets.ShortInterval), &BesideRow{S: s, load: load})
}

func Scrapes(b *suite.Bench) error {
	t := b.Tools.OnBothCPUs()
	t.ServesHTTP = true
	s, err := t.StartGregor(b.MemoryDir)
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := fillMany(b, s); err != nil {
		return err
	}
	load := func(measure MeasureFunc) (float64, error) {
		var millis []float64
		_, err := measure(func() error {
			_, err := machine.RepeatFor(b.LatencyTime, time.Second/2, func() error {
				began := time.Now()
				_, err := brokers.Get("http://" + s.HTTP + "/metrics")
				millis = append(millis, time.Since(began).Seconds()*1e3)
				return err
			})
			return err
		})
		return stats.SpreadOf(millis).Median, err
	}
	return compareBeside(b, "26.10", fmt.Sprintf("two scrapes a second of %d partitions", b.Buckets.Partitions), "ms a scrape", &BesideRow{S: s, load: load})
}

// fillMany gives a single broker many partitions with one record each, and the topic "steady".
func fillMany(b *suite.Bench, s *brokers.Subject) error {
	topics := brokers.Numbered("many-", max(b.Buckets.Partitions/brokers.ManyPerTopic, 1))
	for _, topic := range topics {
		if err := s.CreateTopic(topic, brokers.ManyPerTopic); err != nil {
			return err
		}
	}
	return errors.Join(clients.ProduceToEach(s.Addr, topics, brokers.ManyPerTopic), s.CreateTopic("steady", 1), s.AwaitRest(b.Waits.Calm))
}
