package fullsegments

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// fullLoadRate is the records per second of each producer in scenario 31.5.
	fullLoadRate = 5000
	// fullLoadTurns times the usual length of a repetition is more than a minute, so the load includes the broker's periodic work.
	fullLoadTurns = 25
)

// UnderLoad has a full broker serve producers and a backlog, kills the broker, and looks for each acknowledged record.
// It measures only gregor, because a recovery that reads whole segments cuts the sparse ones.
func UnderLoad(b *suite.Bench) error {
	b.Logf("scenario 31.5: %d full partitions under load, and a kill", b.Full.Partitions)
	defer machine.ManyThreads(4)()
	s, err := startOwn(b, "gregor")
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := makeFull(b, s, b.Full.Partitions); err != nil {
		return err
	}
	libraries, length := []string{"Java", "librdkafka"}, fullLoadTurns*b.LatencyTime
	if b.Tiny {
		libraries, length = nil, b.LatencyTime
	}
	acked := &acknowledged{keys: map[recordPlace]string{}}
	peak, err := loadAndKill(b, s, libraries, length, acked)
	if err != nil {
		return err
	}
	b.Report.LimitAim("peak private memory of a full broker under load, MB", peak, 256)
	r, err := startKilled(s, b.Full.Partitions, 0)
	if err != nil {
		return err
	}
	total := acked.count()
	if err := acked.removeStored(s, b.Template.End); err != nil {
		return err
	}
	b.Report.Section(fmt.Sprintf("31.5 A broker with %d full partitions under load, and its start after a kill", b.Full.Partitions),
		append([]string{"", "acknowledged records", "lost", "peak private memory, MB"}, recoveryColumns...),
		append([]string{s.Name, fmt.Sprint(total)}, figures(fmt.Sprint(acked.count()), "%.1f", peak, r.megabytes, r.seconds, r.cpu)...))
	b.Report.Note("For %s, Java, librdkafka and franz-go each offer %d records/s of %d B with acks=all, and consumers read up to %d MB/s from all "+
		"sealed segments. Memory is read every 50 ms. franz-go still writes at the kill, and each of its records must return at its offset. "+
		"The records of the other producers are counted.", length, fullLoadRate, clients.RealRecordBytes, clients.BesideRate/1_000_000)
	b.Report.LimitAim("read at the start of a full broker after a kill, MB", r.megabytes, 5000)
	b.Report.LimitAim("start of a full broker after a kill, s", r.seconds, 20)
	if acked.count() > 0 {
		return fmt.Errorf("%d of %d acknowledged records are lost", acked.count(), total)
	}
	return nil
}

// loadAndKill returns the broker's peak of private memory in MB.
func loadAndKill(b *suite.Bench, s *brokers.Subject, libraries []string, length time.Duration, acked *acknowledged) (peak float64, err error) {
	stop, err := acked.startKeyedProducer(s)
	if err != nil {
		return 0, err
	}
	defer stop()
	defer s.Broker.Kill()
	ended := make(chan error, 1+len(libraries))
	for _, library := range libraries {
		p, err := b.StartProducer(library)
		if err != nil {
			return 0, err
		}
		defer p.Stop()
		go func() {
			took, err := p.Run(s, clients.ProducerRun{Topic: fullTopic, Rate: fullLoadRate, Length: length, Flush: true}, machine.Sleeping(0))
			acked.mu.Lock()
			defer acked.mu.Unlock()
			acked.withoutKey += len(took) + b.Full.Partitions // a producer begins with one record for each partition
			ended <- err
		}()
	}
	go func() { ended <- readBacklogFor(b, s, length) }()
	s.Profiler.Begin(s.HTTP)
	for running := cap(ended); running > 0 && err == nil; {
		select {
		case err = <-ended:
			running--
		case <-time.After(50 * time.Millisecond):
			var now float64
			now, err = privateMegabytes(s)
			peak = max(peak, now)
		}
	}
	return peak, err
}

func readBacklogFor(b *suite.Bench, s *brokers.Subject, length time.Duration) error {
	t, offset := b.Template, int64(0)
	_, err := machine.RepeatFor(length, time.Duration(b.Full.Partitions)*machine.Megabyte*(time.Second/clients.BesideRate), func() error {
		offset = (offset + int64(machine.Megabyte/t.BatchBytes*t.Records)) % t.SealedEnd
		return readBacklog(t, s, b.Full.Partitions, offset, 1)
	})
	return err
}

type recordPlace struct {
	partition int32
	offset    int64
}

// acknowledged are the records that must survive the kill.
type acknowledged struct {
	mu         sync.Mutex
	keys       map[recordPlace]string
	withoutKey int
}

func (a *acknowledged) count() int { return len(a.keys) + max(a.withoutKey, 0) }

// startKeyedProducer writes records with distinct keys. It returns after the first acknowledgement.
func (a *acknowledged) startKeyedProducer(s *brokers.Subject) (stop func(), err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.DefaultProduceTopic(fullTopic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	note := func(r *kgo.Record, err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if err == nil {
			a.keys[recordPlace{r.Partition, r.Offset}] = string(r.Key)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var sender, pending sync.WaitGroup
	stop = func() {
		cancel()
		sender.Wait()
		cl.Close()
		pending.Wait()
	}
	first, err := cl.ProduceSync(ctx, kgo.KeyStringRecord("first", "")).First()
	if note(first, err); err != nil {
		stop()
		return nil, err
	}
	sender.Go(func() {
		value, began := make([]byte, clients.RealRecordBytes), time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			time.Sleep(time.Duration(i)*time.Second/fullLoadRate - time.Since(began))
			pending.Add(1)
			cl.Produce(ctx, kgo.KeySliceRecord([]byte(strconv.Itoa(i)), value), func(r *kgo.Record, err error) {
				note(r, err)
				pending.Done()
			})
		}
	})
	return stop, nil
}

// removeStored reads all partitions from an offset on, and leaves in a only the records that the broker has lost.
func (a *acknowledged) removeStored(s *brokers.Subject, from int64) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.ConsumeTopics(fullTopic), kgo.ConsumeResetOffset(kgo.NewOffset().At(from)))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), brokers.ManyLimit)
	defer cancel()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, fullTopic)
	err = errors.Join(err, ends.Error())
	left := int64(0)
	for _, end := range ends[fullTopic] {
		if left += end.Offset - from; err == nil && end.Offset < from {
			return fmt.Errorf("recovery has cut partition %d at offset %d, in the sparse part of its active segment", end.Partition, end.Offset)
		}
	}
	for err == nil && left > 0 {
		fetches := cl.PollFetches(ctx)
		left, err = left-int64(fetches.NumRecords()), fetches.Err()
		fetches.EachRecord(func(r *kgo.Record) {
			if at := (recordPlace{r.Partition, r.Offset}); r.Key == nil {
				a.withoutKey--
			} else if a.keys[at] == string(r.Key) {
				delete(a.keys, at)
			}
		})
	}
	return err
}
