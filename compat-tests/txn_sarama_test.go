//go:build !nosarama

package compat

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
)

func init() {
	linkedTransactors["sarama"] = func(addr string) harness.Client {
		return &saramaTransactor{addr, map[string]sarama.SyncProducer{}}
	}
}

// TestSaramaEndsTransactionsWithoutRecords: the producer goes on after each such transaction.
func TestSaramaEndsTransactionsWithoutRecords(t *testing.T) {
	needAll(t)
	onAll(t, func(t *testing.T, b *harness.Broker) {
		x := &transactor{t, b, client(t, b, "sarama"), createTopic(t, b, 1, "max.message.bytes", "1000")}
		group := x.topic + "-group"
		x.do("open", "p", x.topic+"-id", "60000")
		defer x.do("close", "p")
		for _, end := range []string{"abort", "commit"} {
			x.do("begin", "p")
			x.do(end, "p")
		}

		x.do("begin", "p")
		x.do("sendoffsets", "p", group, x.topic, "0", "5")
		x.do("commit", "p")
		x.do("begin", "p")
		x.do("sendoffsets", "p", group, x.topic, "0", "9")
		x.do("abort", "p")
		x.offset(group, 5)

		// The partition is added to the transaction, and then rejects the record.
		for _, triesToCommit := range []bool{false, true} {
			x.do("begin", "p")
			if err := x.trySend("p", 0, strings.Repeat("x", 2000)); harness.Code(err) != int16(sarama.ErrMessageSizeTooLarge) {
				t.Fatalf("a record that is too large: %v", err)
			}
			if triesToCommit && x.try("commit", "p") == nil {
				t.Fatal("a transaction without its record was committed")
			}
			x.do("abort", "p")
		}

		x.do("begin", "p")
		x.send("p", 0, "a")
		x.do("commit", "p")
		x.committed("a")
	})
}

// saramaTransactor is a harness.Client that has only the commands of transactions.
type saramaTransactor struct {
	addr      string
	producers map[string]sarama.SyncProducer
}

// Name implements harness.Client.
func (*saramaTransactor) Name() string { return "sarama" }

// Codecs implements harness.Client.
func (*saramaTransactor) Codecs() []string { return nil }

// Close implements harness.Client.
func (s *saramaTransactor) Close() (err error) {
	for _, p := range s.producers {
		err = errors.Join(err, p.Close())
	}
	return err
}

// Do implements harness.Client.
func (s *saramaTransactor) Do(command string, args ...string) ([][]string, error) {
	rows, err := s.do(command, args[0], args[1:])
	if code, ok := errors.AsType[sarama.KError](err); ok {
		err = &harness.CodeError{Code: int16(code), Message: err.Error()}
	}
	return rows, err
}

func (s *saramaTransactor) do(command, name string, args []string) ([][]string, error) {
	p := s.producers[name]
	switch {
	case command == "open":
		return nil, s.open(name, args[0], args[1])
	case p == nil:
		return nil, fmt.Errorf("no producer %s", name)
	}
	switch command {
	case "begin":
		return nil, p.BeginTxn()
	case "send":
		partition, badPartition := strconv.ParseInt(args[1], 10, 32)
		value, badValue := base64.StdEncoding.DecodeString(args[2])
		if err := errors.Join(badPartition, badValue); err != nil {
			return nil, err
		}
		_, offset, err := p.SendMessage(&sarama.ProducerMessage{Topic: args[0], Partition: int32(partition), Value: sarama.ByteEncoder(value)})
		return [][]string{{fmt.Sprint(offset)}}, err
	case "sendoffsets":
		var at sarama.PartitionOffsetMetadata
		if _, err := fmt.Sscan(args[2]+" "+args[3], &at.Partition, &at.Offset); err != nil {
			return nil, err
		}
		return nil, p.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{args[1]: {&at}}, args[0])
	case "commit":
		return nil, p.CommitTxn()
	case "abort":
		return nil, p.AbortTxn()
	case "close":
		delete(s.producers, name)
		return nil, p.Close()
	}
	return nil, fmt.Errorf("no command %s", command)
}

func (s *saramaTransactor) open(name, id, timeoutMillis string) (err error) {
	var as identity
	if l := login.Current(); l != nil {
		as = identity{Mechanism: login.Mechanism, User: l.User, Password: l.Password}
		if as.tls, err = login.TLS(); err != nil {
			return err
		}
	}
	c := saramaConfig(&as)
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	c.Producer.Partitioner, c.Producer.Transaction.ID = sarama.NewManualPartitioner, id
	if c.Producer.Transaction.Timeout, err = time.ParseDuration(timeoutMillis + "ms"); err != nil {
		return err
	}
	p, err := sarama.NewSyncProducer([]string{s.addr}, c)
	if err == nil {
		s.producers[name] = p
	}
	return err
}
