// Command member is a member of a consumer group that uses sarama or segmentio/kafka-go with their defaults. It runs in a process of its
// own, so that a client's panic does not end the test. It prints an event for each record: see harness/member.go.
//
//	member sarama|kafka-go BROKER TOPIC GROUP
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
)

func main() {
	clients := map[string]func(broker, topic, group string) error{"sarama": withSarama, "kafka-go": withKafkaGo}
	if len(os.Args) != 5 || clients[os.Args[1]] == nil {
		log.Fatal("usage: member sarama|kafka-go BROKER TOPIC GROUP")
	}
	log.Fatal(clients[os.Args[1]](os.Args[2], os.Args[3], os.Args[4]))
}

func sayConsumed(partition int, offset int64) {
	fmt.Printf(`{"name":"records_consumed","partitions":[{"partition":%d,"minOffset":%d,"maxOffset":%[2]d}]}`+"\n", partition, offset)
}

func withKafkaGo(broker, topic, group string) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker}, Topic: topic, GroupID: group, ErrorLogger: log.Default()})
	for {
		m, err := reader.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		sayConsumed(m.Partition, m.Offset)
	}
}

func withSarama(broker, topic, group string) error {
	member, err := sarama.NewConsumerGroup([]string{broker}, group, sarama.NewConfig())
	for err == nil {
		err = member.Consume(context.Background(), []string{topic}, saramaHandler{})
	}
	return err
}

type saramaHandler struct{}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		sayConsumed(int(m.Partition), m.Offset)
		session.MarkMessage(m, "")
	}
	return nil
}
