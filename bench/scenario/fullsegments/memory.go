package fullsegments

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/suite"
)

// Memory measures the private memory that partitions with half-full active segments add.
func Memory(b *suite.Bench) error {
	for _, size := range []struct {
		partitions int
		aim        float64
	}{{max(b.Full.Partitions*2/5, 1), 15}, {4 * b.Full.Partitions, 100}} {
		b.Logf("scenario 31.1: memory of %d full partitions", size.partitions)
		rows := [][]string{{"", "without partitions", "after a start with the partitions", "after appends", "added by the appends", "added in all"}}
		for _, name := range suite.Names(b.Brokers()) {
			mb, err := memoryOfFull(b, name, size.partitions)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			rows = append(rows, figures(name, "%.1f", mb.empty, mb.started, mb.appended, mb.appended-mb.started, mb.appended-mb.empty))
			if name == "gregor" {
				b.Report.LimitAim(fmt.Sprintf("private memory that %d full partitions add, MB", size.partitions), mb.appended-mb.empty, size.aim)
			}
		}
		b.Report.Section(fmt.Sprintf("31.1 Private memory with %d full partitions, MB", size.partitions), rows...)
	}
	b.Report.Note("Each partition gets three batches. Kafka's figures mostly show how much of its fixed heap the JVM has touched.")
	return nil
}

// memoryStages are the megabytes of private memory at three times.
type memoryStages struct{ empty, started, appended float64 }

func memoryOfFull(b *suite.Bench, name string, partitions int) (mb memoryStages, err error) {
	s, err := startOwn(b, name)
	if err != nil {
		return mb, err
	}
	defer s.Stop()
	read := func(into *float64) (err error) {
		time.Sleep(b.Waits.Calm) // the background work after a request signals no end
		*into, err = privateMegabytes(s)
		return err
	}
	if err := errors.Join(read(&mb.empty), makeFull(b, s, partitions), read(&mb.started)); err != nil {
		return mb, err
	}
	sh := fullShape
	sh.Partitions, sh.Requests = partitions, partitions
	l, err := clients.NewLoad(fullTopic, sh)
	if err != nil {
		return mb, err
	}
	p, err := clients.NewProducer(s, l)
	if err != nil {
		return mb, err
	}
	defer p.C.Close()
	err = errors.Join(p.Run(3*partitions), read(&mb.appended))
	return mb, err
}
