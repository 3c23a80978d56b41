package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// The rows for the modes that are not a broker's default.
const (
	cachingLine = "gregor with `log.write.caching=true`"
	syncingLine = "kafka with `" + flushConfig + "`"
)

// waitingClient sends something, and returns when it is acknowledged.
type waitingClient func() error

// closedLoop calls each client again and again for d, and returns the times of all calls.
func closedLoop(clients []waitingClient, d time.Duration) ([]time.Duration, error) {
	took, errs := make([][]time.Duration, len(clients)), make([]error, len(clients))
	var running sync.WaitGroup
	end := time.Now().Add(d)
	for i, send := range clients {
		running.Go(func() {
			for errs[i] == nil && (len(took[i]) == 0 || time.Now().Before(end)) {
				began := time.Now()
				errs[i] = send()
				took[i] = append(took[i], time.Since(began))
			}
		})
	}
	running.Wait()
	return slices.Concat(took...), errors.Join(errs...)
}

// waitingRows is a table whose rows are clients in a closed loop.
type waitingRows struct {
	b      *bench
	trials []trial
	undo   []func()
}

func (w *waitingRows) close() {
	for _, undo := range slices.Backward(w.undo) {
		undo()
	}
}

// add runs the clients for a while, because the first sync of a log costs more, and adds their row.
func (w *waitingRows) add(line string, s *subject, clients ...waitingClient) error {
	step := func() error {
		_, err := closedLoop(clients, w.b.latencyTime/4)
		return err
	}
	if err := step(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	w.trials = append(w.trials, trial{line, func() (sample, error) {
		var took []time.Duration
		m, err := s.timed(0, func() (err error) {
			took, err = closedLoop(clients, w.b.latencyTime)
			return err
		})
		m.amount = int64(len(took))
		m.setLatency(took)
		return m, err
	}})
	return w.b.warmUp(s, w.b.durableWarmup(s), step)
}

// addProducers adds a row of producers that send one record at a time to the partitions of a topic in turn.
func (w *waitingRows) addProducers(line string, s *subject, topic string, producers, partitions int) error {
	t := &traffic{s: s}
	w.undo = append(w.undo, func() {
		t.close()
		_ = s.deleteTopic(topic) // nothing depends on it
	})
	var clients []waitingClient
	for i := range producers {
		l, err := newLoad(topic, shape{records: 1, valueBytes: durableRecordBytes, batches: 1, partitions: partitions, requests: partitions})
		if err != nil {
			return err
		}
		if err := t.connect(1, route{l, plainly(s.addr)}); err != nil {
			return err
		}
		st := t.streams[i]
		st.next = i
		clients = append(clients, func() error {
			if err := st.write(); err != nil {
				return err
			}
			return st.read()
		})
	}
	return w.add(line, s, clients...)
}

func oneAtATimeScenario(number string, clients, partitions int, gain float64) scenario {
	return scenario{number: number, uses: diskBrokers, limit: 4 * time.Minute, run: func(b *bench) error {
		return b.oneAtATime(number, clients, partitions, gain)
	}}
}

// oneAtATime compares gregor with the brokers that sync too, and with itself when it does not.
func (b *bench) oneAtATime(number string, clients, partitions int, gain float64) error {
	what := fmt.Sprintf("one record at a time, clients: %d", clients)
	b.logf("scenario %s: %s", number, what)
	w := &waitingRows{b: b}
	defer w.close()
	add := func(line string, s *subject, configs ...string) error {
		topic := b.nextTopic("waiting")
		if err := s.createTopic(topic, int32(partitions), configs...); err != nil {
			return err
		}
		return w.addProducers(line, s, topic, clients, partitions)
	}
	for _, on := range b.onDisks {
		err := add(on.name, on.subject)
		if err == nil && on.name == "kafka" {
			err = add(syncingLine, on.subject, flushConfig)
		}
		if err != nil {
			return err
		}
	}
	// A broker of its own keeps this mode out of the profile.
	caching, err := b.startOnDisk(b.tools, "gregor")
	if err != nil {
		return err
	}
	w.undo = append(w.undo, caching.stop)
	if err := add(cachingLine, caching.subject); err != nil {
		return err
	}
	if !b.tiny {
		if err := w.addNATS(clients, partitions); err != nil {
			return fmt.Errorf("NATS: %w", err)
		}
	}
	rows, err := b.takeTurns(w.trials, b.slowReps())
	if err != nil {
		return err
	}
	b.report.gainAim("rate against Kafka with fsync, "+what, rows, "gregor", syncingLine, gain)
	if clients == 1 {
		b.report.ratioAim("CPU time against gregor with write caching, "+what, rows, "gregor", cachingLine, (*series).cpuEach, 4)
	} else {
		b.report.gainAim("rate against NATS with fsync, "+what, rows, "gregor", natsLine, 2)
	}
	return b.reportDurable(fmt.Sprintf("%s One record of %d B at a time; clients: %d, partitions or streams: %d", number, durableRecordBytes, clients, partitions),
		"record", rows, b.onDisks[0].disk)
}

func (b *bench) durableTransactions() error {
	b.logf("scenario 41.7: transactions in a closed loop")
	w := &waitingRows{b: b}
	defer w.close()
	for _, on := range b.onDisks {
		ts, undo, err := b.newTransactors(on.subject, 1, shape{records: 1, valueBytes: durableRecordBytes, batches: 2, partitions: 12}, true)
		if err != nil {
			return err
		}
		w.undo = append(w.undo, undo)
		next := 0
		if err := w.add(on.name, on.subject, func() error {
			next++
			if err := ts[0].write(next); err != nil {
				return err
			}
			return ts[0].end()
		}); err != nil {
			return err
		}
	}
	rows, err := b.takeTurns(w.trials, b.fewReps())
	if err != nil {
		return err
	}
	b.report.gainAim("transactions per second against Kafka without fsync", rows, "gregor", "kafka", 4)
	return b.reportDurable("41.7 Transactions of one producer in a closed loop, each with a record for 2 of 12 partitions", "transaction", rows, b.onDisks[0].disk)
}

// durableCluster measures one record at a time on three brokers, each with a disk of its own.
func (b *bench) durableCluster() error {
	b.logf("scenario 41.10: three brokers, one record at a time")
	w := &waitingRows{b: b}
	defer w.close()
	var disks []*disk
	for _, name := range names(b.brokers()) {
		for range clusterNodes {
			d, err := b.newDisk()
			if err != nil {
				return err
			}
			disks, w.undo = append(disks, d), append(w.undo, d.stop)
		}
		own := disks[len(disks)-clusterNodes:]
		c, err := b.tools.withDefaultDurability().newCluster(name, b.dir, func(c *cluster) error {
			return forEach(0, clusterNodes, 1, func(i int) error { return own[i].host(c.Nodes[i]) })
		})
		if err != nil {
			return fmt.Errorf("cluster of %s: %w", name, err)
		}
		w.undo = append(w.undo, c.stop)
		topic := b.nextTopic("waiting")
		if err := c.createTopic(topic, rotations[:1]); err != nil {
			return err
		}
		if err := w.addProducers(name, c.subject(), topic, 1, 1); err != nil {
			return err
		}
	}
	rows, err := b.takeTurns(w.trials, b.fewReps())
	if err != nil {
		return err
	}
	b.report.ratioAim("p50 against Kafka without fsync, three brokers, one record at a time", rows, "gregor", "kafka", (*series).p50, 0.5)
	return b.reportDurable(fmt.Sprintf("41.10 Three brokers, three replicas: one record of %d B at a time", durableRecordBytes), "record", rows, disks[0])
}
