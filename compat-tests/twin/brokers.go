package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// pair is the two brokers, which all sequences share.
type pair struct {
	kafka, gregor broker
	versions      wire.Versions
	// settings are the keys that Kafka describes for each type of resource. Those of brokers are only dynamic numbers and switches.
	settings map[int][]setting
}

type setting = kmsg.DescribeConfigsResponseResourceConfig

// broker serves a super user at its usual address, and other users at saslAddr.
type broker struct {
	*harness.Broker
	saslAddr string
}

const password = "secret"

func userName(i int) string { return fmt.Sprint("u", i) }

// No response may depend on time, so there is no retention, no compaction and no delay of assignments.
var commonSettings = strings.Fields(`
	listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT sasl.enabled.mechanisms=PLAIN
	authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS
	offsets.topic.num.partitions=1 transaction.state.log.num.partitions=1 share.coordinator.state.topic.num.partitions=1
	group.initial.rebalance.delay.ms=0 group.consumer.assignment.interval.ms=0 group.share.assignment.interval.ms=0
	group.consumer.assignors=range,uniform max.incremental.fetch.session.cache.slots=20000
	log.retention.check.interval.ms=86400000 log.initial.task.delay.ms=86400000 log.cleaner.backoff.ms=86400000
	log.segment.delete.delay.ms=1000`)

// kafkaSettings only save time.
var kafkaSettings = []string{"controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0", "share.coordinator.append.linger.ms=0"}

func (p *pair) start(dir string, users int) error {
	binary, err := harness.BuildGregor(dir)
	if err != nil {
		return err
	}
	if err := p.gregor.start(filepath.Join(dir, "gregor-home"), users, func(home string) (*harness.Broker, error) {
		return harness.NewGregor(binary, home, "group.share.release.backoff.mode=off")
	}); err != nil {
		return err
	}
	if err := p.kafka.start(filepath.Join(dir, "kafka-home"), users, func(home string) (*harness.Broker, error) {
		return harness.NewKafka(home, []string{"-Xmx1500m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}, kafkaSettings...)
	}); err != nil {
		return err
	}
	if p.versions, err = wire.CommonVersions(p.kafka.Addr, p.gregor.Addr); err != nil {
		return err
	}
	p.versions[kmsg.Produce.Int16()] = [2]int16{3, p.versions[kmsg.Produce.Int16()][1]} // older versions are advertised, but refused
	return p.readSettings()
}

func (b *broker) start(home string, users int, prepare func(home string) (*harness.Broker, error)) error {
	port, err := harness.FreePort()
	if err := errors.Join(err, os.Mkdir(home, 0o755)); err != nil {
		return err
	}
	if b.Broker, err = prepare(home); err != nil {
		return err
	}
	b.saslAddr = fmt.Sprint("127.0.0.1:", port)
	logins := "listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required"
	for i := range users {
		logins += fmt.Sprintf(" user_%s=%q", userName(i), password)
	}
	listeners := "listeners=PLAINTEXT://" + b.Addr + ",SASL_PLAINTEXT://" + b.saslAddr
	own := []string{logins + ";", listeners + ",CONTROLLER://" + b.Controller, "advertised." + listeners}
	if err := b.Configure(append(own, commonSettings...)...); err != nil {
		return err
	}
	if err := b.Start(); err != nil {
		return err
	}
	if !until(3*time.Minute, b.coordinatorsServe) {
		return fmt.Errorf("the coordinators of %s do not start:\n%s", b.Name, b.Log())
	}
	return nil
}

func (b *broker) coordinatorsServe() bool {
	c := &conn{addr: b.Addr}
	defer c.close()
	for coordinatorType, key := range []string{"_", "_", "_:AAAAAAAAAAAAAAAAAAAAAg:0"} {
		r, err := c.call(build(kmsg.FindCoordinator, 6, M{"CoordinatorType": coordinatorType, "CoordinatorKeys": []string{key}}))
		if err != nil || r.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode != 0 {
			return false
		}
	}
	r, err := c.call(build(kmsg.InitProducerID, 1, M{"TransactionalID": "_", "TransactionTimeoutMillis": 1000}))
	if err != nil || r.(*kmsg.InitProducerIDResponse).ErrorCode != 0 {
		return false
	}
	r, err = c.call(build(kmsg.OffsetFetch, 5, M{"Group": "_"}))
	return err == nil && r.(*kmsg.OffsetFetchResponse).ErrorCode == 0
}

func (p *pair) readSettings() error {
	c := &conn{addr: p.kafka.Addr}
	defer c.close()
	p.settings = map[int][]setting{}
	for kind, name := range map[int]string{topicConfig: "__consumer_offsets", brokerConfig: "1", metricsConfig: "_", groupConfig: "_"} {
		r, err := c.call(build(kmsg.DescribeConfigs, 4, M{"Resources": []M{{"ResourceType": kind, "ResourceName": name}}}))
		if err != nil {
			return err
		}
		for _, s := range r.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
			simple := s.ConfigType == kmsg.ConfigTypeBoolean || s.ConfigType >= kmsg.ConfigTypeInt && s.ConfigType <= kmsg.ConfigTypeDouble
			if kind != brokerConfig || simple && !s.ReadOnly {
				p.settings[kind] = append(p.settings[kind], s)
			}
		}
		slices.SortFunc(p.settings[kind], func(a, b setting) int { return strings.Compare(a.Name, b.Name) })
	}
	return nil
}

func (p *pair) newest(key kmsg.Key) int { return int(p.versions[key.Int16()][1]) }

// alive returns an error if a broker has ended.
func (p *pair) alive() error {
	for _, b := range []broker{p.kafka, p.gregor} {
		select {
		case <-b.Exited():
			return fmt.Errorf("%s has ended:\n%s", b.Name, b.Log())
		default:
		}
	}
	return nil
}

func (p *pair) kill() {
	for _, b := range []broker{p.kafka, p.gregor} {
		if b.Broker != nil {
			b.Kill()
		}
	}
}
