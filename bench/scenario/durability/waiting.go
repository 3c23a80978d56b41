package durability

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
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
	b      *suite.Bench
	trials []suite.Trial
	undo   []func()
}

func (w *waitingRows) close() {
	for _, undo := range slices.Backward(w.undo) {
		undo()
	}
}

// add runs the client for a while, because the first sync of a log costs more, and adds its row.
func (w *waitingRows) add(line string, s *brokers.Subject, client waitingClient) error {
	step := func() error {
		_, err := closedLoop(client, w.b.LatencyTime/4)
		return err
	}
	if err := step(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	w.trials = append(w.trials, suite.Trial{Line: line, Run: func() (stats.Sample, error) {
		var took []time.Duration
		m, err := s.Timed(0, func() (err error) {
			took, err = closedLoop(client, w.b.LatencyTime)
			return err
		})
		m.Amount = int64(len(took))
		m.SetLatency(took)
		return m, err
	}})
	return w.b.WarmUp(s, durableWarmup(w.b, s), step)
}

// addProducer adds a row for a producer that sends one record at a time to a new topic.
func (w *waitingRows) addProducer(line string, s *brokers.Subject) error {
	topic := w.b.NextTopic("waiting")
	if err := s.CreateTopic(topic, 1); err != nil {
		return err
	}
	t := &clients.Traffic{S: s}
	w.undo = append(w.undo, func() {
		t.Close()
		_ = s.DeleteTopic(topic) // nothing depends on it
	})
	l, err := clients.NewLoad(topic, clients.Shape{Records: 1, ValueBytes: durableRecordBytes, Batches: 1, Partitions: 1, Requests: 1})
	if err != nil {
		return err
	}
	if err := t.Connect(1, clients.Route{Load: l, Dial: clients.Plainly(s.Addr)}); err != nil {
		return err
	}
	return w.add(line, s, t.Streams[0].Exchange)
}

// measure lets the rows take turns, and reports them with an aim for gregor's p50 in W.
func (w *waitingRows) measure(number, what, unit string, mostW float64) ([]*stats.Series, error) {
	b := w.b
	rows, err := b.TakeTurns(w.trials, b.SlowReps())
	if err != nil {
		return nil, err
	}
	write, err := machine.DurableWrite(b.OnDisks[0].Broker.DataDir)
	if err != nil {
		return nil, err
	}
	b.Report.Costs(number+" The time of "+what, unit, rows, report.LatencyColumns...)
	b.Report.Note("W was %.2f ms.", write)
	b.Report.Aim("p50 in W of "+what, report.Find(rows, "gregor").P50().Median/write, mostW)
	b.Report.CompareTimes("the p50 of "+what+" on the modelled disk", "%.2f ms", rows, (*stats.Series).P50)
	return rows, nil
}

// OneAtATime compares gregor with one write of its disk, and with itself when it does not sync.
func OneAtATime(b *suite.Bench) error {
	b.Logf("scenario 41.2: one record at a time")
	w := &waitingRows{b: b}
	defer w.close()
	for _, on := range b.OnDisks {
		if err := w.addProducer(on.Name, on.Subject); err != nil {
			return err
		}
	}
	// A broker of its own keeps this mode out of the profile.
	caching, err := b.StartOnDisk(b.Tools.WithWriteCaching(), "gregor")
	if err != nil {
		return err
	}
	w.undo = append(w.undo, caching.Stop)
	if err := w.addProducer(cachingLine, caching.Subject); err != nil {
		return err
	}
	rows, err := w.measure("41.2", fmt.Sprintf("one record of %d B at a time", durableRecordBytes), "record", 1.2)
	b.Report.RatioAim("CPU time of one record at a time against write caching", rows, "gregor", cachingLine, (*stats.Series).CPUEach, 2.5)
	return err
}

func Transactions(b *suite.Bench) error {
	b.Logf("scenario 41.3: transactions in a closed loop")
	w := &waitingRows{b: b}
	defer w.close()
	for _, on := range b.OnDisks {
		ts, undo, err := b.NewTransactors(on.Subject, 1, clients.Shape{Records: 1, ValueBytes: durableRecordBytes, Batches: 2, Partitions: 12}, true)
		if err != nil {
			return err
		}
		w.undo = append(w.undo, undo)
		next := 0
		if err := w.add(on.Name, on.Subject, func() error {
			next++
			if err := ts[0].Write(next); err != nil {
				return err
			}
			return ts[0].End()
		}); err != nil {
			return err
		}
	}
	_, err := w.measure("41.3", "a transaction with a record for 2 of 12 partitions, in a closed loop", "transaction", 4.5)
	return err
}
