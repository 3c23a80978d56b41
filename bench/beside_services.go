package main

import (
	"errors"
	"fmt"
	"time"
)

// Kafka needs a plug-in or an agent for the loads of this file, or lacks them, so only gregor is measured.

func (b *bench) besideBucketCopy() error {
	return b.besideBucket("26.7", "a copy to the bucket", func(s *subject, k *bucket) (bulkLoad, error) {
		return b.endless(func() (func() (float64, error), error) { return b.beginBacklog(s, k) }), nil
	})
}

func (b *bench) besideBucketReader() error {
	return b.besideBucket("26.8", "a reader of the bucket", func(s *subject, k *bucket) (bulkLoad, error) {
		f, err := s.fillTopic("cold", coldShape, b.size)
		if err == nil {
			err = s.makeCold(f)
		}
		k.set(bucketFaults{delay: farDelay})
		return b.endless((&steadyReader{s: s, f: f}).begin), err
	})
}

func (b *bench) besideBucket(number, what string, prepare func(*subject, *bucket) (bulkLoad, error)) error {
	k, err := newBucket(b.dir)
	if err != nil {
		return err
	}
	defer k.close()
	s, err := b.tools.onBothCPUs().with(eagerTiering...).with("remote.storage.url=" + k.url).startGregor(b.dir)
	if err != nil {
		return err
	}
	defer s.stop()
	load, err := prepare(s, k)
	if err = errors.Join(err, s.createTopic("steady", 1)); err != nil {
		return err
	}
	return b.compareBeside(number, what, offeredUnit, &besideRow{s: s, load: load})
}

func (b *bench) besideRestorePoints() error {
	const points = 2 // in a turn
	k, err := newBucket(b.dir)
	if err != nil {
		return err
	}
	defer k.close()
	s, err := b.tools.onBothCPUs().with(backupSettings(k, shortInterval)...).startGregor(b.memoryDir)
	if err != nil {
		return err
	}
	defer s.stop()
	if err := b.fillMany(s); err != nil {
		return err
	}
	// While the upload of a restore point hangs, the broker begins no other, so the small writes are alone.
	suspend := func() error {
		k.recount()
		k.set(bucketFaults{pointsHang: true})
		return await("a restore point to hang", func() (bool, error) { return k.counted().hung > 0, nil })
	}
	if err := errors.Join(k.awaitPoints(1), suspend()); err != nil {
		return err
	}
	load := func(measure measureFunc) (float64, error) {
		k.set(bucketFaults{delay: farDelay})
		if err := k.awaitPoints(2); err != nil { // the one that hung, and the one that is overdue
			return 0, err
		}
		took, err := measure(func() error { return k.awaitPoints(points) })
		return points / took.Minutes(), errors.Join(err, suspend())
	}
	return b.compareBeside("26.9", fmt.Sprintf("restore points of %d partitions", b.buckets.partitions),
		fmt.Sprintf("restore points a minute of %d scheduled", time.Minute/shortInterval), &besideRow{s: s, load: load})
}

func (b *bench) besideScrapes() error {
	t := b.tools.onBothCPUs()
	t.servesHTTP = true
	s, err := t.startGregor(b.memoryDir)
	if err != nil {
		return err
	}
	defer s.stop()
	if err := b.fillMany(s); err != nil {
		return err
	}
	load := func(measure measureFunc) (float64, error) {
		var millis []float64
		_, err := measure(func() error {
			_, err := repeatFor(b.latencyTime, time.Second/2, func() error {
				began := time.Now()
				_, err := get("http://" + s.http + "/metrics")
				millis = append(millis, time.Since(began).Seconds()*1e3)
				return err
			})
			return err
		})
		return spreadOf(millis).median, err
	}
	return b.compareBeside("26.10", fmt.Sprintf("two scrapes a second of %d partitions", b.buckets.partitions), "ms a scrape", &besideRow{s: s, load: load})
}

// fillMany gives a single broker many partitions with one record each, and the topic "steady".
func (b *bench) fillMany(s *subject) error {
	topics := numbered("many-", max(b.buckets.partitions/manyPerTopic, 1))
	for _, topic := range topics {
		if err := s.createTopic(topic, manyPerTopic); err != nil {
			return err
		}
	}
	return errors.Join(produceToEach(s.addr, topics, manyPerTopic), s.createTopic("steady", 1), s.awaitRest(b.waits.calm))
}
