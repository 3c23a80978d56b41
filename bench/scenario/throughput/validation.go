package throughput

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/orders"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/protocol"
)

// ValidationScenario measures schema validation against the same load without validation. aim is for the level record.
func ValidationScenario(number string, format orders.Format, aim float64) suite.Scenario {
	return suite.Scenario{Number: number, Uses: suite.OwnBrokers, Limit: 3 * time.Minute, Run: func(b *suite.Bench) error { return validation(b, number, format, aim) }}
}

func validation(b *suite.Bench, number string, format orders.Format, aim float64) error {
	b.Logf("scenario %s: schema validation of %s", number, format.Name)
	s, registry, err := b.StartWithRegistry()
	if err != nil {
		return err
	}
	defer s.Stop()
	id, err := orders.RegisterSchema(registry, "orders", format)
	if err != nil {
		return err
	}

	withID, size := orderBatches(format, binary.BigEndian.AppendUint32([]byte{0}, uint32(id))), b.Size/4
	validated := func(level string, sh clients.Shape) suite.Contender {
		return b.Producing("gregor "+level, s, sh, size, "value.schema.validation="+level, "value.schema.subjects=orders")
	}
	contenders := []suite.Contender{b.Producing("gregor", s, withID, size), validated("id", withID), validated("record", withID)}
	if format.SchemaType == "JSON" {
		contenders = append(contenders, validated("json", orderBatches(format, nil)))
	}
	if b.Tools.Baseline != "" {
		baseline, err := b.Tools.Start("baseline", b.Dir)
		if err != nil {
			return err
		}
		defer baseline.Stop()
		contenders = append(contenders, b.Producing("baseline", baseline, withID, size))
	}
	all, err := b.Interleave(contenders, b.Reps, false)
	if err != nil {
		return err
	}
	if strings.Contains(s.Broker.Log(), "SCHEMA_VALIDATION") {
		return fmt.Errorf("the broker has not checked all records:\n%s", s.Broker.Log())
	}

	b.Report.Table(fmt.Sprintf("%s Schema validation: %s, records of %d bytes, a batch of %d in each request", number, format.Name, withID.ValueBytes, withID.Records), "GB", all)
	b.Report.RatioAim("a topic without validation against the baseline, "+format.Name, all, "gregor", "baseline", (*stats.Series).CPUPerGB, 1.05)
	b.Report.RatioAim("validation of ids against none, "+format.Name, all, "gregor id", "gregor", (*stats.Series).CPUPerGB, 1.1)
	b.Report.RatioAim("validation of records against none, "+format.Name, all, "gregor record", "gregor", (*stats.Series).CPUPerGB, aim)
	b.Report.RatioAim("validation of plain JSON against none", all, "gregor json", "gregor", (*stats.Series).CPUPerGB, aim)
	return nil
}

// orderBatches is what a producer with Kafka's default batch.size sends to one partition.
func orderBatches(format orders.Format, prefix []byte) clients.Shape {
	sh := clients.Shape{Records: 15, Batches: 1, Partitions: 1, Requests: 64}
	rng := rand.New(rand.NewPCG(1, 2))
	total := 0
	for range sh.Requests {
		records := make([]protocol.Record, sh.Records)
		for i := range records {
			value := format.Encode(append([]byte{}, prefix...), orders.Random(rng, format.Lines))
			records[i] = protocol.Record{OffsetDelta: int32(i), Value: value}
			total += len(value)
		}
		params := protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), LeaderEpoch: -1, Producer: &protocol.Producer{}}
		sh.Recorded = append(sh.Recorded, protocol.AppendBatch(nil, params, records))
	}
	sh.ValueBytes = total / (sh.Requests * sh.Records)
	return sh
}
