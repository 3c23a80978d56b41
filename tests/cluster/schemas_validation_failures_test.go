package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestValidationWithoutTheRegistry(t *testing.T) {
	testutil.OnlyInFull(t, "runs a cluster for more than a minute")
	withValidation(t, func(t *testing.T, c *clustertest.Cluster, v validating) {
		v.create("warm", validatesRecords)
		v.create("cold", validatesRecords)
		v.create("watched", validatesRecords, onlyReports)
		v.create("plain")
		s := v.register("warm-value", "AVRO", `{"type":"fixed","name":"F","size":2}`)
		v.register("cold-value", "AVRO", `{"type":"fixed","name":"F","size":2}`)
		bystander := validatingAt(t, v.leader, "bystander")
		bystander.expect("warm", s.value("ok"), "")
		v.expect("plain", "text", "")
		time.Sleep(time.Minute)
		bystander.expect("warm", s.value("ok"), "") // keeps the topic busy; the next test has a quiet one
		c.Kill(3)

		const roundTrips = 100 * time.Millisecond
		began, done := time.Now(), make(chan struct{})
		go func() {
			defer close(done)
			for range 3 {
				if got := v.send("cold", protocol.Record{Value: []byte(s.value("ok"))}); got.ErrorCode != kerr.NotEnoughReplicas.Code {
					t.Errorf("a topic without a snapshot: %+v", got)
				}
				v.expect("plain", "text", "")
			}
		}()
		time.Sleep(roundTrips)
		bystander.expect("warm", s.value("ok"), "")
		bystander.expect("warm", s.value("x"), "is cut off")
		bystander.expect("watched", s.value("ok"), "")
		if took := time.Since(began); took > 2*roundTrips {
			t.Errorf("another producer has waited %v", took)
		}
		if <-done; time.Since(began) > time.Second+roundTrips {
			t.Errorf("the producer's other topic has waited %v", time.Since(began))
		}

		var want []string
		for i := range 20 {
			want = append(want, s.value(fmt.Sprintf("%02d", i)))
			v.client.Produce(t.Context(), &kgo.Record{Topic: "cold", Value: []byte(want[i])}, nil)
			time.Sleep(roundTrips)
		}
		c.Start(3)
		v.leader.WantValues("cold", want...)
	})
}

func TestValidationOfAQuietTopicWithoutTheRegistry(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const roundTrips = 100 * time.Millisecond
	for name, c := range map[string]struct {
		reports                bool
		outageBefore, mostWait time.Duration
	}{
		"reject, as the outage begins": {mostWait: time.Second},
		"reject, late in the outage":   {outageBefore: time.Minute, mostWait: time.Second},
		"report":                       {reports: true},
	} {
		t.Run(name, func(t *testing.T) {
			withValidation(t, func(t *testing.T, cluster *clustertest.Cluster, v validating) {
				settings, reason, incident := []string{validatesRecords}, "is cut off", "SCHEMA_VALIDATION_REJECTED.*is cut off"
				if c.reports {
					settings, reason, incident = append(settings, onlyReports), "", "SCHEMA_VALIDATION_REPORTED.*is cut off"
				}
				v.create("quiet", settings...)
				known := v.register("quiet-value", "AVRO", `{"type":"fixed","name":"F","size":2}`)
				v.expect("quiet", known.value("ok"), "")
				time.Sleep(time.Minute) // simulated time, in which the topic is quiet
				unseen := v.register("quiet-value", "AVRO", `{"type":"fixed","name":"F","size":2,"aliases":["G"]}`)
				cluster.Kill(3)
				time.Sleep(c.outageBefore) // the length of the outage is the subject

				began := time.Now()
				v.expect("quiet", known.value("ok"), "")
				v.expect("quiet", known.value("x"), reason)
				got := v.send("quiet", protocol.Record{Value: []byte(unseen.value("ok"))})
				if want := map[bool]int16{false: kerr.NotEnoughReplicas.Code}[c.reports]; got.ErrorCode != want {
					t.Errorf("a version that the broker has not seen: %+v", got)
				}
				if took := time.Since(began); took > c.mostWait+roundTrips {
					t.Errorf("the batches have waited %v", took)
				}
				cluster.AwaitLine(incident)

				cluster.Start(3)
				if err := v.client.ProduceSync(t.Context(), &kgo.Record{Topic: "quiet", Value: []byte(unseen.value("ok"))}).FirstErr(); err != nil {
					t.Errorf("after the outage: %v", err)
				}
			})
		})
	}
}

func TestValidRecordsSurviveRestartsAndAKill(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("_schemas", [][]int32{{1, 2, 3}}, "cleanup.policy=compact")
		c.CreateTopicOn("t", [][]int32{{1, 3, 2}}, validatesRecords, "min.insync.replicas=2")
		producer := c.Client(kgo.DefaultProduceTopic("t"))
		var want []string
		during := func(id int32, end func(int32)) {
			s := validating{t: t, leader: c.Node(id)}.register("t-value", "JSON", fmt.Sprintf(`{"type":"integer","title":"%d"}`, len(want)))
			done := make(chan struct{})
			go func() {
				defer close(done)
				for range 50 {
					want = append(want, s.value(fmt.Sprint(len(want))))
					producer.Produce(t.Context(), kgo.StringRecord(want[len(want)-1]), nil)
					time.Sleep(20 * time.Millisecond)
				}
			}()
			end(id)
			<-done
			c.Start(id)
			c.AwaitISR("t", 3)
			c.AwaitISR("_schemas", 3)
		}
		during(1, c.Kill)
		for _, id := range []int32{3, 2, 1} {
			during(id, c.Stop)
		}
		c.Node(1).WantValues("t", want...)
		if lines := c.Logged("SCHEMA_VALIDATION"); lines != nil {
			t.Errorf("valid records were flagged: %q", lines)
		}
	})
}

func TestValidationAcceptsTheRetryOfAStoredBatch(t *testing.T) {
	withValidation(t, func(t *testing.T, _ *clustertest.Cluster, v validating) {
		v.create("t", validatesRecords, onlyReports)
		v.producer = &protocol.Producer{ID: 7}
		v.expect("t", "stored", "")
		v.expect("t", "stored", "")
		v.leader.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
			Resource: metadata.ConfigResource{Type: metadata.ConfigTopic, Name: "t"},
			Ops:      []metadata.ConfigOp{{Key: "schema.validation.action", Value: new("reject")}},
		}}, false)
		v.expect("t", "stored", "")
		v.producer.BaseSequence++
		v.expect("t", "new", "no schema id")
		v.leader.WantValues("t", "stored")
		v.leader.AwaitPage("/metrics/kafka", `"reported",reason="no_schema_id",topic="t"} 1`, `"rejected",reason="no_schema_id",topic="t"} 1`)
	})
}

func TestDeadLetterWritesAreNotValidated(t *testing.T) {
	withValidation(t, func(t *testing.T, c *clustertest.Cluster, v validating) {
		v.create("dlq.jobs", validatesRecords, "errors.deadletterqueue.group.enable=true")
		v.create("ordinary", validatesRecords)
		v.expect("dlq.jobs", "from a client", "no schema id")
		validatingAt(t, v.leader, "node-1").expect("ordinary", "from a client with the name of a node", "no schema id")

		c.CreateTopicOn("jobs", [][]int32{{1}})
		c.Produce("jobs", "poison")
		groupConfig(t, v.client, "workers", "share.auto.offset.reset", "earliest")
		groupConfig(t, v.client, "workers", "errors.deadletterqueue.topic.name", "dlq.jobs")
		groupConfig(t, v.client, "workers", "errors.deadletterqueue.copy.record.enable", "true")
		worker := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		defer worker.Close()
		poll(t, worker, 1)["poison"].Ack(kgo.AckReject)
		if err := worker.FlushAcks(t.Context()); err != nil {
			t.Fatal(err)
		}
		v.leader.WantValues("dlq.jobs", "poison")
	})
}
