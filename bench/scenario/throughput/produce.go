package throughput

import (
	"fmt"
	"os"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/protocol"
)

// warmForShape gives the JVM the work that it is about to be measured with.
func warmForShape(b *suite.Bench, sh clients.Shape, size int64, limit time.Duration) error {
	return b.WarmUp(b.Kafka, limit, func() error { return b.ProduceOnce(b.Kafka, sh, size, nil, suite.Untimed) })
}

func BulkProduce(b *suite.Bench) error {
	for i, bulk := range clients.BulkShapes {
		b.Logf("scenario 1: bulk produce, %s", bulk.Name)
		warm := b.Warmup
		if i > 0 {
			warm /= 2
		}
		if err := warmForShape(b, bulk.Shape, 2*b.Size, warm); err != nil {
			return err
		}
		all, err := b.Interleave(b.Contenders(func(s *brokers.Subject) suite.Contender {
			return b.Producing(s.Name, s, bulk.Shape, b.Size)
		}), b.Reps, b.Calls)
		if err != nil {
			return err
		}
		b.Report.Table("1. Bulk produce, uncompressed: "+bulk.Name, "GB", all)
		if b.Tools.Durable { // the floor does not sync
			b.Report.RatioAim("bulk produce against Kafka, "+bulk.Name, all, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.75)
			b.Report.CompareRates("bulk produce without a final sync, "+bulk.Name, all)
			b.Report.CompareTimes("a GB of bulk produce, "+bulk.Name, "%.2f s of CPU time", all, (*stats.Series).CPUPerGB)
			continue
		}
		b.Report.RatioAim("bulk produce against Kafka, "+bulk.Name, all, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.5)
		b.Report.RatioAim("bulk produce against the floor, "+bulk.Name, all, "gregor", "floor", (*stats.Series).CPUPerGB, 1.5)
	}
	return nil
}

func CompressedScenario(number string, codec protocol.Codec, records int) suite.Scenario {
	return suite.Scenario{Number: number, Limit: 2 * time.Minute, Run: func(b *suite.Bench) error { return compressedProduce(b, number, codec, records) }}
}

func compressedProduce(b *suite.Bench, number string, codec protocol.Codec, records int) error {
	records = min(records, int(b.Size>>16)) // a tiny run would spend its time on encoding the requests
	size, warmup := b.Size/2, b.Warmup/4
	if b.Topics == 0 { // Kafka has had no load yet
		warmup = b.Warmup
	}
	sh := clients.Shape{Records: records, ValueBytes: 1024, Batches: 6, Partitions: 6, Codec: codec}
	probe, err := clients.NewLoad("probe", sh)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s, batches of %d KiB", clients.CodecName(codec), records)
	b.Logf("scenario %s: compressed produce, %s, %.1f to 1", number, name, float64(probe.PlainBytes)/float64(probe.WireBytes))
	if err := warmForShape(b, sh, b.Size, warmup); err != nil {
		return err
	}
	var cs []suite.Contender
	for _, s := range b.Subjects() {
		cs = append(cs, b.Producing(s.Name, s, sh, size))
		if s.Name == "gregor" {
			cs = append(cs, b.Producing("gregor relaxed", s, sh, size, "batch.validation=relaxed"))
		}
	}
	cs = append(cs, decoderAlone(probe, size))
	all, err := b.Interleave(cs, b.Reps, false)
	if err != nil {
		return err
	}
	all, alone := all[:len(all)-1], all[len(all)-1].CPUPerGB()
	b.Report.Table(fmt.Sprintf("%s Compressed produce: %s, %.1f to 1", number, name,
		float64(probe.PlainBytes)/float64(probe.WireBytes)), "uncompressed GB", all)
	b.Report.Note("Unpacking these batches, and nothing else, takes %s CPU-s per GB with the decoder that gregor uses.", alone.Format("%.3f"))
	least := report.Find(all, "floor").CPUPerGB().Median + alone.Median
	b.Report.Aim("compressed produce against the floor and the decoder, "+name, report.Find(all, "gregor").CPUPerGB().Median/least, 1.15)
	if codec == protocol.LZ4 || codec == protocol.Snappy {
		b.Report.RatioAim("compressed produce against Kafka, "+name, all, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.6)
	}
	if codec == protocol.Gzip {
		b.Report.RatioAim("compressed produce against Kafka, "+name, all, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.5)
	}
	b.Report.RatioAim("compressed produce of trusted producers against Kafka, "+name, all, "gregor relaxed", "kafka", (*stats.Series).CPUPerGB, 0.3)
	return nil
}

// decoderAlone decompresses some bytes of the load's records in this process. It takes turns with the brokers and uses their CPU, because
// the speed of a virtual CPU changes within seconds.
func decoderAlone(l *clients.Load, amount int64) suite.Contender {
	self := &brokers.Subject{Name: "decoder", PID: os.Getpid()}
	rounds := max(amount/(l.PlainBytes*int64(len(l.Frames))), 1)
	return suite.Contender{Line: self.Name, S: self, Run: func(timed func(int64, func() error) error) error {
		return machine.OnBrokerCPU(func() error {
			return timed(rounds*int64(len(l.Frames))*l.PlainBytes, func() error { return decompress(l, rounds) })
		})
	}}
}

// decompress decompresses each batch of the load in each round.
func decompress(l *clients.Load, rounds int64) error {
	buffer := make([]byte, 0, 2*l.PlainBytes/int64(l.Shape.Batches))
	for range rounds {
		for _, f := range l.Frames {
			for _, b := range f.Batches {
				if _, err := protocol.Decompress(buffer, b.Codec(), b.Payload(), cap(buffer)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
