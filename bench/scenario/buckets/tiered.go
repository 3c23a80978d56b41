package buckets

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/suite"
)

// ShortInterval is remote.backup.interval.ms where a scenario waits for restore points.
const ShortInterval = 2 * time.Second

var (
	// ColdShape has the batches of a Java producer with batch.size=65536.
	ColdShape = clients.Shape{Records: 63, ValueBytes: 1024, Batches: 1, Partitions: 1}
	// EagerTiering has a broker copy and delete at once what it would otherwise copy within 30 s and delete within 5 minutes.
	EagerTiering = []string{"remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"}
	// allCold are the settings of a topic that keeps no record on disk.
	allCold = []string{"remote.storage.enable=true", "local.retention.ms=1"}
)

// BucketThreads lets the bucket serve while the client's threads block in system calls.
const BucketThreads = 16

// startTiered starts a bucket, and a broker that uses it. stop ends both.
func startTiered(b *suite.Bench, dir string, settings ...string) (s *brokers.Subject, k *s3server.Bucket, stop func(), err error) {
	if k, err = s3server.NewBucket(b.Dir); err != nil {
		return nil, nil, nil, err
	}
	if s, err = b.Tools.With(settings...).With("remote.storage.url=" + k.URL).StartGregor(dir); err != nil {
		k.Close()
		return nil, nil, nil, err
	}
	undo := machine.ManyThreads(BucketThreads)
	return s, k, func() {
		s.Stop()
		k.Close()
		undo()
	}, nil
}

func enableTiering(s *brokers.Subject, topic string) error {
	return s.Configure(kmsg.ConfigResourceTypeTopic, topic, allCold...)
}

// MakeCold returns when a topic's records are only in the bucket.
func MakeCold(s *brokers.Subject, f clients.Filled) error {
	if err := enableTiering(s, f.Topic); err != nil {
		return err
	}
	return awaitCold(s, f)
}

// awaitCold also waits until the files are gone, so that their removal disturbs no measurement.
func awaitCold(s *brokers.Subject, f clients.Filled) error {
	if err := clients.AwaitOffset(s, f.Topic, f.Partitions, clients.EarliestLocal, f.End); err != nil {
		return err
	}
	return s.AwaitRemoval(f.Topic + "-*/*.deleted")
}

// restart empties the broker's caches of the bucket.
func restart(s *brokers.Subject, f clients.Filled) error {
	if err := s.Broker.Stop(); err != nil {
		return err
	}
	if err := s.Start(); err != nil {
		return err
	}
	return clients.AwaitOffset(s, f.Topic, f.Partitions, clients.EarliestLocal, f.End)
}
