package main

import (
	"fmt"
	"slices"
	"time"
)

// cachingLine is the row of the mode that is not the default.
const cachingLine = "gregor with `log.write.caching=true`"

// waitingClient sends something, and returns when it is acknowledged.
type waitingClient func() error

// closedLoop calls a client again and again for d, and returns the times of all calls.
func closedLoop(send waitingClient, d time.Duration) (took []time.Duration, err error) {
	for end := time.Now().Add(d); err == nil && (len(took) == 0 || time.Now().Before(end)); {
		began := time.Now()
		err = send()
		took = append(took, time.Since(began))
	}
	return took, err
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

// add runs the client for a while, because the first sync of a log costs more, and adds its row.
func (w *waitingRows) add(line string, s *subject, client waitingClient) error {
	step := func() error {
		_, err := closedLoop(client, w.b.latencyTime/4)
		return err
	}
	if err := step(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	w.trials = append(w.trials, trial{line, func() (sample, error) {
		var took []time.Duration
		m, err := s.timed(0, func() (err error) {
			took, err = closedLoop(client, w.b.latencyTime)
			return err
		})
		m.amount = int64(len(took))
		m.setLatency(took)
		return m, err
	}})
	return w.b.warmUp(s, w.b.durableWarmup(s), step)
}

// addProducer adds a row for a producer that sends one record at a time to a new topic.
func (w *waitingRows) addProducer(line string, s *subject) error {
	topic := w.b.nextTopic("waiting")
	if err := s.createTopic(topic, 1); err != nil {
		return err
	}
	t := &traffic{s: s}
	w.undo = append(w.undo, func() {
		t.close()
		_ = s.deleteTopic(topic) // nothing depends on it
	})
	l, err := newLoad(topic, shape{records: 1, valueBytes: durableRecordBytes, batches: 1, partitions: 1, requests: 1})
	if err != nil {
		return err
	}
	if err := t.connect(1, route{l, plainly(s.addr)}); err != nil {
		return err
	}
	return w.add(line, s, t.streams[0].exchange)
}

// measure lets the rows take turns, and reports them with an aim for gregor's p50 in W.
func (w *waitingRows) measure(number, what, unit string, mostW float64) ([]*series, error) {
	b := w.b
	rows, err := b.takeTurns(w.trials, b.slowReps())
	if err != nil {
		return nil, err
	}
	write, err := durableWrite(b.onDisks[0].broker.DataDir)
	if err != nil {
		return nil, err
	}
	b.report.costs(number+" The time of "+what, unit, rows, latencyColumns...)
	b.report.note("W was %.2f ms.", write)
	b.report.aim("p50 in W of "+what, find(rows, "gregor").p50().median/write, mostW)
	b.report.compareTimes("the p50 of "+what+" on the modelled disk", "%.2f ms", rows, (*series).p50)
	return rows, nil
}

// oneAtATime compares gregor with one write of its disk, and with itself when it does not sync.
func (b *bench) oneAtATime() error {
	b.logf("scenario 41.2: one record at a time")
	w := &waitingRows{b: b}
	defer w.close()
	for _, on := range b.onDisks {
		if err := w.addProducer(on.name, on.subject); err != nil {
			return err
		}
	}
	// A broker of its own keeps this mode out of the profile.
	caching, err := b.startOnDisk(b.tools.withWriteCaching(), "gregor")
	if err != nil {
		return err
	}
	w.undo = append(w.undo, caching.stop)
	if err := w.addProducer(cachingLine, caching.subject); err != nil {
		return err
	}
	rows, err := w.measure("41.2", fmt.Sprintf("one record of %d B at a time", durableRecordBytes), "record", 1.2)
	b.report.ratioAim("CPU time of one record at a time against write caching", rows, "gregor", cachingLine, (*series).cpuEach, 2.5)
	return err
}

func (b *bench) durableTransactions() error {
	b.logf("scenario 41.3: transactions in a closed loop")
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
	_, err := w.measure("41.3", "a transaction with a record for 2 of 12 partitions, in a closed loop", "transaction", 4.5)
	return err
}
