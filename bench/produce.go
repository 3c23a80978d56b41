package main

import (
	"fmt"
	"os"
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

const megabyte = 1 << 20

// produceOnce produces bytes of a load into a topic of its own and removes it.
func (b *bench) produceOnce(s *subject, sh shape, size int64, configs []string, timed func(int64, func() error) error) error {
	b.topics++
	topic := fmt.Sprintf("produce-%d", b.topics)
	l, err := newLoad(topic, sh)
	if err != nil {
		return err
	}
	if s.broker != nil {
		if err := s.createTopic(topic, int32(sh.partitions), configs...); err != nil {
			return err
		}
	}
	p, err := newProducer(s, l)
	if err != nil {
		return err
	}
	defer p.c.close()
	if err := p.run(8); err != nil { // files, buffers and windows are there
		return err
	}
	time.Sleep(b.waits.settle)
	n := max(int(size/l.plainBytes), 1)
	if err := b.warmMemory(int64(n) * l.wireBytes); err != nil {
		return err
	}
	if err := timed(int64(n)*l.plainBytes, func() error { return p.run(n) }); err != nil {
		return err
	}
	if s.broker != nil {
		return s.deleteTopic(topic)
	}
	return nil
}

func (b *bench) producing(line string, s *subject, sh shape, size int64, configs ...string) contender {
	return contender{line, s, func(timed func(int64, func() error) error) error {
		return b.produceOnce(s, sh, size, configs, timed)
	}}
}

// warm gives the JVM the work that it is about to be measured with.
func (b *bench) warm(sh shape, size int64, limit time.Duration) error {
	return b.warmUp(b.kafka, limit, func() error { return b.produceOnce(b.kafka, sh, size, nil, untimed) })
}

func codecName(c protocol.Codec) string {
	return []string{"none", "gzip", "snappy", "lz4", "zstd"}[c]
}

// bulkShapes are scenario 1: one large batch in a request, and what a Java
// producer with batch.size=65536 sends.
var bulkShapes = []struct {
	name string
	shape
}{
	{"1 MiB requests, one batch each", shape{records: 1000, valueBytes: 1024, batches: 1, partitions: 6}},
	{"384 KiB requests, a batch of 64 KiB for each of 6 partitions", shape{records: 63, valueBytes: 1024, batches: 6, partitions: 6}},
}

func (b *bench) bulkProduce() error {
	for i, bulk := range bulkShapes {
		b.logf("scenario 1: bulk produce, %s", bulk.name)
		warm := b.warmup
		if i > 0 {
			warm /= 2
		}
		if err := b.warm(bulk.shape, 2*b.size, warm); err != nil {
			return err
		}
		all, err := b.interleave(b.contenders(func(s *subject) contender {
			return b.producing(s.name, s, bulk.shape, b.size)
		}), b.reps, b.calls)
		if err != nil {
			return err
		}
		b.report.table("1. Bulk produce, uncompressed: "+bulk.name, "GB", all)
		if b.tools.durable { // the floor does not sync
			b.report.ratioAim("bulk produce against Kafka, "+bulk.name, all, "gregor", "kafka", (*series).cpuPerGB, 0.75)
			b.report.compareRates("bulk produce without a final sync, "+bulk.name, all)
			b.report.compareTimes("a GB of bulk produce, "+bulk.name, "%.2f s of CPU time", all, (*series).cpuPerGB)
			continue
		}
		b.report.ratioAim("bulk produce against Kafka, "+bulk.name, all, "gregor", "kafka", (*series).cpuPerGB, 0.5)
		b.report.ratioAim("bulk produce against the floor, "+bulk.name, all, "gregor", "floor", (*series).cpuPerGB, 1.5)
	}
	return nil
}

func compressedScenario(number string, codec protocol.Codec, records int) scenario {
	return scenario{number: number, limit: 2 * time.Minute, run: func(b *bench) error { return b.compressedProduce(number, codec, records) }}
}

func (b *bench) compressedProduce(number string, codec protocol.Codec, records int) error {
	records = min(records, int(b.size>>16)) // a tiny run would spend its time on encoding the requests
	size, warmup := b.size/2, b.warmup/4
	if b.topics == 0 { // Kafka has had no load yet
		warmup = b.warmup
	}
	sh := shape{records: records, valueBytes: 1024, batches: 6, partitions: 6, codec: codec}
	probe, err := newLoad("probe", sh)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s, batches of %d KiB", codecName(codec), records)
	b.logf("scenario %s: compressed produce, %s, %.1f to 1", number, name, float64(probe.plainBytes)/float64(probe.wireBytes))
	if err := b.warm(sh, b.size, warmup); err != nil {
		return err
	}
	var cs []contender
	for _, s := range b.subjects() {
		cs = append(cs, b.producing(s.name, s, sh, size))
		if s.name == "gregor" {
			cs = append(cs, b.producing("gregor relaxed", s, sh, size, "batch.validation=relaxed"))
		}
	}
	cs = append(cs, probe.decoderAlone(size))
	all, err := b.interleave(cs, b.reps, false)
	if err != nil {
		return err
	}
	all, alone := all[:len(all)-1], all[len(all)-1].cpuPerGB()
	b.report.table(fmt.Sprintf("%s Compressed produce: %s, %.1f to 1", number, name,
		float64(probe.plainBytes)/float64(probe.wireBytes)), "uncompressed GB", all)
	b.report.note("Unpacking these batches, and nothing else, takes %s CPU-s per GB with the decoder that gregor uses.", alone.format("%.3f"))
	least := find(all, "floor").cpuPerGB().median + alone.median
	b.report.aim("compressed produce against the floor and the decoder, "+name, find(all, "gregor").cpuPerGB().median/least, 1.15)
	if codec == protocol.LZ4 || codec == protocol.Snappy {
		b.report.ratioAim("compressed produce against Kafka, "+name, all, "gregor", "kafka", (*series).cpuPerGB, 0.6)
	}
	if codec == protocol.Gzip {
		b.report.ratioAim("compressed produce against Kafka, "+name, all, "gregor", "kafka", (*series).cpuPerGB, 0.5)
	}
	b.report.ratioAim("compressed produce of trusted producers against Kafka, "+name, all, "gregor relaxed", "kafka", (*series).cpuPerGB, 0.3)
	return nil
}

// decoderAlone decompresses some bytes of the load's records in this process. It takes turns with the brokers and uses their CPU, because
// the speed of a virtual CPU changes within seconds.
func (l *load) decoderAlone(amount int64) contender {
	self := &subject{name: "decoder", pid: os.Getpid()}
	rounds := max(amount/(l.plainBytes*int64(len(l.frames))), 1)
	return contender{self.name, self, func(timed func(int64, func() error) error) error {
		return onBrokerCPU(func() error {
			return timed(rounds*int64(len(l.frames))*l.plainBytes, func() error { return l.decompress(rounds) })
		})
	}}
}

// decompress decompresses each batch of the load in each round.
func (l *load) decompress(rounds int64) error {
	buffer := make([]byte, 0, 2*l.plainBytes/int64(l.shape.batches))
	for range rounds {
		for _, f := range l.frames {
			for _, b := range f.batches {
				if _, err := protocol.Decompress(buffer, b.Codec(), b.Payload(), cap(buffer)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
