package suite

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
)

// NewTopicProducer creates a topic, and returns a producer for it.
func (b *Bench) NewTopicProducer(s *brokers.Subject, sh clients.Shape, configs ...string) (*clients.Producer, error) {
	b.Topics++
	l, err := clients.NewLoad(fmt.Sprint("topic-", b.Topics), sh)
	if err != nil {
		return nil, err
	}
	if err := s.CreateTopic(l.Topic, int32(sh.Partitions), configs...); err != nil {
		return nil, err
	}
	return clients.NewProducer(s, l)
}

// ProduceOnce produces bytes of a load into a topic of its own and removes it.
func (b *Bench) ProduceOnce(s *brokers.Subject, sh clients.Shape, size int64, configs []string, timed func(int64, func() error) error) error {
	b.Topics++
	topic := fmt.Sprintf("produce-%d", b.Topics)
	l, err := clients.NewLoad(topic, sh)
	if err != nil {
		return err
	}
	if s.Broker != nil {
		if err := s.CreateTopic(topic, int32(sh.Partitions), configs...); err != nil {
			return err
		}
	}
	p, err := clients.NewProducer(s, l)
	if err != nil {
		return err
	}
	defer p.C.Close()
	if err := p.Run(8); err != nil { // files, buffers and windows are there
		return err
	}
	time.Sleep(b.Waits.Settle)
	n := max(int(size/l.PlainBytes), 1)
	if err := b.WarmMemory(int64(n) * l.WireBytes); err != nil {
		return err
	}
	if err := timed(int64(n)*l.PlainBytes, func() error { return p.Run(n) }); err != nil {
		return err
	}
	if s.Broker != nil {
		return s.DeleteTopic(topic)
	}
	return nil
}

func (b *Bench) Producing(line string, s *brokers.Subject, sh clients.Shape, size int64, configs ...string) Contender {
	return Contender{line, s, func(timed func(int64, func() error) error) error {
		return b.ProduceOnce(s, sh, size, configs, timed)
	}}
}

func (b *Bench) StartProducer(library string) (*clients.RealProducer, error) {
	switch library {
	case "Java":
		return clients.StartJavaProducer()
	case "librdkafka", "kafka-python":
		return clients.StartPythonProducer(library)
	}
	program, err := b.buildOnce("compat-tests", "./timedproducer")
	if err != nil {
		return nil, err
	}
	return clients.StartRealProducer(library, program, library)
}

// NewTransactors makes producers, and a topic for them, of which each has as
// many partitions as its shape says to itself.
func (b *Bench) NewTransactors(s *brokers.Subject, n int, sh clients.Shape, transactional bool) (ts []*clients.Transactor, undo func(), err error) {
	resume := b.Alone(s)
	b.Topics++
	topic := fmt.Sprintf("transactions-%d", b.Topics)
	undo = func() {
		for _, t := range ts {
			t.C.Close()
		}
		_ = s.DeleteTopic(topic) // nothing depends on it
		resume()
	}
	if err := s.CreateTopicPatiently(topic, int32(max(n, sh.Partitions))); err != nil {
		resume()
		return nil, nil, err
	}
	for i := range n {
		if transactional {
			sh.Transactional = fmt.Sprintf("%s-%d", topic, i)
		}
		if n > 1 {
			sh.FirstPartition = i
		}
		l, err := clients.NewLoad(topic, sh)
		if err != nil {
			undo()
			return nil, nil, err
		}
		t, err := clients.NewTransactor(s, l)
		if err != nil {
			undo()
			return nil, nil, err
		}
		ts = append(ts, t)
		if err := t.Write(0); err != nil {
			undo()
			return nil, nil, err
		}
		if transactional {
			if err := t.End(); err != nil {
				undo()
				return nil, nil, err
			}
		}
	}
	time.Sleep(b.Waits.Settle)
	return ts, undo, nil
}
