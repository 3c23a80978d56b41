package durability

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/grid"
	"github.com/gregor-broker/gregor/bench/machine"
)

// gridConsumers share the partitions of a point.
const gridConsumers = 2

// producer returns the process of a library, and starts it at its first use.
func (g *gridRun) producer(client string) (*clients.RealProducer, error) {
	if g.producers[client] == nil {
		start := func() (*clients.RealProducer, error) { return g.StartProducer(client) }
		if client == grid.Java { // it runs for long enough to be optimized, and could not offer the high rates otherwise
			start = func() (*clients.RealProducer, error) { return clients.StartJavaProducerWith("-XX:TieredStopAtLevel=4") }
		}
		p, err := start()
		if err != nil {
			return nil, err
		}
		g.producers[client] = p
	}
	return g.producers[client], nil
}

func (g *gridRun) stopProducers() {
	for _, p := range g.producers {
		p.Stop()
	}
}

// warmUpFor warms the producers and Kafka up. gregor gets no more than the producers need, because it must be fast right after its start.
func (g *gridRun) warmUpFor(groups []grid.Group, targets []*gridTarget) error {
	var libraries []string
	for _, group := range groups {
		if !slices.Contains(libraries, group.Client) {
			libraries = append(libraries, group.Client)
		}
	}
	t := targets[max(slices.IndexFunc(targets, (*gridTarget).isKafka), 0)]
	l := grid.Load{Rate: 5 / float64(groups[0].Brokers), Partitions: 50, RecordBytes: 500, Brokers: groups[0].Brokers, Acks: grid.AcksAll}
	if g.Tiny {
		l.Rate, l.Partitions = 0.1, 1
	}
	limit := g.Warmup * time.Duration(3+l.Brokers) / 2
	return g.withTopic(t, l, g.bytesOf(l, limit), func(topic string, _ *clients.TailGroup) error {
		step := func() error {
			for _, client := range libraries {
				p, err := g.producer(client)
				if err != nil {
					return err
				}
				// Without lingering, the code for a request runs often enough to be compiled within the limit.
				linger := " linger.ms=0"
				if client == grid.Franz {
					linger = " ProducerLinger=0"
				}
				run := clients.ProducerRun{Topic: topic, Settings: producerSettings(l) + linger, Rate: l.Records(), RecordBytes: l.RecordBytes, Length: 2 * g.lead(), Flush: true}
				if _, err := p.Run(t.Subject, run, machine.Sleeping(0)); err != nil {
					return err
				}
			}
			return nil
		}
		if err := step(); err != nil {
			return err
		}
		return g.WarmUp(t.Subject, limit, step)
	})
}

// writeToEach writes one record to each partition. The first write to a log costs more, and has a scenario of its own.
func writeToEach(addr, topic string, partitions int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := brokers.WithTimeout()
	defer cancel()
	records := make([]*kgo.Record, partitions)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: int32(i)}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}
