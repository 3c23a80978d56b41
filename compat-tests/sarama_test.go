//go:build !nosarama

package compat

import (
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// `make test` leaves this file out, because sarama and its Kerberos libraries take long to compile.
func init() { securedClients["sarama"] = saramaLogin }

func saramaConfig(l *identity) *sarama.Config {
	c := sarama.NewConfig()
	c.Producer.Return.Successes = true
	if l.tls != nil {
		c.Net.TLS.Enable, c.Net.TLS.Config = true, l.tls
	}
	if l.Mechanism != "" {
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLMechanism(l.Mechanism)
		c.Net.SASL.User, c.Net.SASL.Password, c.Net.SASL.TokenProvider = l.User, l.Password, givenToken(l.Token)
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{mechanism: l.Mechanism} }
	}
	return c
}

func saramaLogin(t *testing.T, l *identity, topic, value string) (string, error) {
	t.Helper()
	c := saramaConfig(l)
	c.Version = sarama.V2_8_0_0
	client, err := sarama.NewClient([]string{l.Bootstrap}, c)
	if err != nil {
		return "", err
	}
	defer client.Close()
	producer, err := sarama.NewSyncProducerFromClient(client)
	if err != nil {
		return "", err
	}
	if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}); err != nil {
		return "", err
	}
	consumer, err := sarama.NewConsumerFromClient(client)
	if err != nil {
		return "", err
	}
	records, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return "", err
	}
	defer records.Close()
	for limit := time.After(time.Minute); ; {
		select {
		case m := <-records.Messages():
			if string(m.Value) == value {
				return value, nil
			}
		case <-limit:
			return "", errors.New("the record does not come back")
		}
	}
}

type givenToken string

// Token implements sarama.AccessTokenProvider.
func (g givenToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(g)}, nil
}

// saramaScram is the SCRAM that sarama leaves to its users, as its examples do it.
type saramaScram struct {
	mechanism string
	*scram.ClientConversation
}

// Begin implements sarama.SCRAMClient.
func (s *saramaScram) Begin(user, password, authzID string) error {
	hash := scram.SHA256
	if s.mechanism == "SCRAM-SHA-512" {
		hash = scram.SHA512
	}
	c, err := hash.NewClient(user, password, authzID)
	if err != nil {
		return err
	}
	s.ClientConversation = c.NewConversation()
	return nil
}
