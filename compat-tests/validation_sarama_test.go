//go:build !nosarama

package compat

import (
	"errors"
	"strings"
	"testing"

	"github.com/IBM/sarama"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

func init() { numberSenders["sarama"] = saramaNumbers }

func saramaNumbers(t *testing.T, addr, topic string) (acknowledged []string) {
	needAll(t)
	c := sarama.NewConfig()
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Producer.Return.Successes, c.Net.MaxOpenRequests = true, sarama.WaitForAll, true, 1
	producer, err := sarama.NewSyncProducer([]string{addr}, c)
	harness.Must(t, err)
	defer producer.Close()
	for _, values := range numberRounds() {
		var messages []*sarama.ProducerMessage
		for _, value := range values {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		}
		failures, _ := errors.AsType[sarama.ProducerErrors](producer.SendMessages(messages))
		failed := map[*sarama.ProducerMessage]bool{}
		for _, f := range failures {
			failed[f.Msg] = true
		}
		for i, m := range messages {
			if !failed[m] {
				acknowledged = append(acknowledged, strings.TrimSpace(values[i]))
			}
		}
	}
	return acknowledged
}
