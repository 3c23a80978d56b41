package backup

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Each topic has two partitions with oldRecords each. The groups have a lag in partition 0, and none in partition 1.
const (
	oldRecords = 100
	lag        = 5
)

var clients = []string{"java", "librdkafka", "franz-go", "sarama", "kafka-go", "kafkajs"}

// offsets has the offsets of some records, by partition.
type offsets [2][]int64

func TestClientsContinue(t *testing.T) {
	must(t, harness.Run(harness.Root(), "go", "build", "-o", filepath.Join(world.Dir, "member"), "./backup/member"))
	term := openTerminal(t, pageBucket, "remote.backup.interval.ms=2000", "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0")
	term.play(turnOn).awaitReady(3)
	c := &cluster{term, harness.At(term.address("9092"))}
	for _, topic := range []string{"restored", "undeleted"} {
		c.create(topic, 2)
		unread := offsets{c.writeToBoth(topic, oldRecords)[0][oldRecords-lag:]}
		c.commitForClients(topic)
		c.run("gregor tier backup -b localhost:9092")
		if topic == "restored" {
			c.destroy()
			c.restore("")
		} else {
			c.run("gregor topic delete undeleted -b localhost:9092\ngregor topic undelete undeleted -b localhost:9092")
		}
		members := c.startClients(topic, "before")
		c.wantConsumed(members, unread)
		for partition, written := range c.writeToBoth(topic, 300) {
			unread[partition] = append(unread[partition], written...)
		}
		members = append(members, c.startClients(topic, "after")...)
		c.wantConsumed(members, unread)
		for _, m := range members {
			m.kill()
		}
	}
}

// writeToBoth writes to each partition with a new idempotent producer. KafkaJS cannot read Snappy, which is the default of franz-go.
func (c *cluster) writeToBoth(topic string, count int) (written offsets) {
	var records []*kgo.Record
	for i := range 2 * count {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 2), Value: []byte("value")})
	}
	must(c.t, c.With(kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.NoCompression())).Produce(limited(c.t), records...))
	for _, r := range records {
		written[r.Partition] = append(written[r.Partition], r.Offset)
	}
	return written
}

// groupOf names the group of a client that starts before or after the topic's new records.
func groupOf(topic, client, when string) string { return topic + "-" + client + "-" + when }

func (c *cluster) commitForClients(topic string) {
	admin, committed := kadm.NewClient(c.client()), kadm.Offsets{}
	defer admin.Close()
	committed.AddOffset(topic, 0, oldRecords-lag, -1)
	committed.AddOffset(topic, 1, oldRecords, -1)
	await(c.t, "the commits", func(ctx context.Context) error {
		for _, client := range clients {
			for _, when := range []string{"before", "after"} {
				if err := admin.CommitAllOffsets(ctx, groupOf(topic, client, when), committed); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func memberCommand(client, broker, topic, group string) (harness.MemberCommand, error) {
	switch client {
	case "java":
		return harness.JavaMember("--bootstrap-server", broker, "--topic", topic, "--group-id", group, "--reset-policy", "earliest")
	case "librdkafka":
		return harness.PythonMember("librdkafka_member.py", broker, topic, group)
	case "franz-go":
		return harness.FranzMember(broker, topic, group, "cooperative-sticky")
	case "kafkajs":
		return harness.NodeMember(client, broker, topic, group)
	}
	return harness.MemberCommand{Program: filepath.Join(world.Dir, "member"), Args: []string{client, broker, topic, group}}, nil
}

// member is a client in a group of its own.
type member struct {
	*harness.Member
	mu sync.Mutex
	// consumed has the first and the last offset of each poll.
	consumed []harness.EventPartition
}

func (c *cluster) startClients(topic, when string) (members []*member) {
	for _, client := range clients {
		m, group := &member{}, groupOf(topic, client, when)
		command, err := memberCommand(client, c.Addrs()[0], topic, group)
		must(c.t, err)
		m.Member, err = harness.StartMember(group, m.hear, command)
		must(c.t, err)
		c.t.Cleanup(m.kill)
		members = append(members, m)
	}
	return members
}

func (m *member) hear(_ *harness.Member, e harness.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.Name == "records_consumed" {
		m.consumed = append(m.consumed, e.Partitions...)
	}
}

func (m *member) kill() {
	m.Signal(syscall.SIGKILL)
	<-m.Done()
}

// lacks counts the records that the member has yet to consume. It ends the test if the member has exited, or has got any other record.
func (m *member) lacks(t *testing.T, left offsets) int {
	select {
	case <-m.Done():
		t.Fatalf("%s has exited:\n%s", m.Name, m.Stderr())
	default:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.consumed {
		last := slices.Index(left[p.Partition], p.MaxOffset)
		if last < 0 || left[p.Partition][0] != p.MinOffset {
			t.Fatalf("%s got %+v in the place of the offsets %v", m.Name, p, left[p.Partition])
		}
		left[p.Partition] = left[p.Partition][last+1:]
	}
	return len(left[0]) + len(left[1])
}

// wantConsumed checks that each member gets exactly these records, once and in order.
func (c *cluster) wantConsumed(members []*member, want offsets) {
	for _, m := range members {
		await(c.t, "the records of "+m.Name, func(context.Context) error {
			count := m.lacks(c.t, want)
			return unless(count == 0, "%d are missing:\n%s", count, m.Stderr())
		})
	}
	time.Sleep(12 * time.Second) // no event shows that a client does not go back, and kafka-go's fetch waits for up to ten seconds
	for _, m := range members {
		m.lacks(c.t, want)
	}
}
