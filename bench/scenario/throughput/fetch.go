package throughput

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// WarmFetch reads a log that is in the page cache.
func WarmFetch(b *suite.Bench) error {
	b.Logf("scenario 4: warm catch-up fetch")
	const topic = "fetched"
	sh := clients.BulkShapes[1].Shape
	l, err := clients.NewLoad(topic, sh)
	if err != nil {
		return err
	}
	n := max(int(b.Size/l.PlainBytes), 8)
	end := int64(n * sh.Records)
	for _, s := range b.Brokers() {
		if err := clients.Fill(s, l, n); err != nil {
			return err
		}
		defer s.DeleteTopic(topic) //nolint:errcheck // nothing depends on it
	}
	for _, v := range []struct{ max, consumers int }{{machine.Megabyte, 1}, {8 * machine.Megabyte, 1}, {machine.Megabyte, 4}} {
		err := b.WarmUp(b.Kafka, b.Warmup/5, func() error {
			_, err := clients.FetchAll(b.Kafka, l, end, v.max, v.consumers)
			return err
		})
		if err != nil {
			return err
		}
		all, err := b.Interleave(b.Contenders(func(s *brokers.Subject) suite.Contender {
			return suite.Contender{Line: s.Name, S: s, Run: func(timed func(int64, func() error) error) error {
				time.Sleep(b.Waits.Settle)
				if s.Broker == nil {
					files, err := b.Gregor.LogFiles(topic, sh.Partitions)
					if err != nil {
						return err
					}
					chunk := v.max / l.BatchBytes * l.BatchBytes
					return timed(int64(v.consumers)*int64(n)*l.WireBytes, func() error { return clients.SendfileAll(s, chunk, files, v.consumers) })
				}
				return timed(int64(v.consumers)*int64(n)*l.WireBytes, func() error {
					_, err := clients.FetchAll(s, l, end, v.max, v.consumers)
					return err
				})
			}}
		}), b.FewReps(), b.Calls)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%d MiB of each of 6 partitions, %d consumers", v.max/machine.Megabyte, v.consumers)
		b.Report.Table("4. Catch-up fetch, warm page cache: "+name, "GB", all)
		b.Report.RatioAim("warm fetch against plain sendfile, "+name, all, "gregor", "floor", (*stats.Series).CPUPerGB, 1.15)
		b.Report.RatioAim("the same with the client's CPU", all, "gregor", "floor", (*stats.Series).BothPerGB, 1.15)
	}
	return nil
}
