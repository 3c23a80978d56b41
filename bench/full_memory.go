package main

import (
	"errors"
	"fmt"
	"time"
)

// fullMemory measures the private memory that partitions with half-full active segments add.
func (b *bench) fullMemory() error {
	for _, size := range []struct {
		partitions int
		aim        float64
	}{{max(b.full.partitions*2/5, 1), 15}, {4 * b.full.partitions, 100}} {
		b.logf("scenario 31.1: memory of %d full partitions", size.partitions)
		rows := [][]string{{"", "without partitions", "after a start with the partitions", "after appends", "added by the appends", "added in all"}}
		for _, name := range names(b.brokers()) {
			mb, err := b.memoryOfFull(name, size.partitions)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			rows = append(rows, figures(name, "%.1f", mb.empty, mb.started, mb.appended, mb.appended-mb.started, mb.appended-mb.empty))
			if name == "gregor" {
				b.report.limitAim(fmt.Sprintf("private memory that %d full partitions add, MB", size.partitions), mb.appended-mb.empty, size.aim)
			}
		}
		b.report.section(fmt.Sprintf("31.1 Private memory with %d full partitions, MB", size.partitions), rows...)
	}
	b.report.note("Each partition gets three batches. Kafka's figures mostly show how much of its fixed heap the JVM has touched.")
	return nil
}

// memoryStages are the megabytes of private memory at three times.
type memoryStages struct{ empty, started, appended float64 }

func (b *bench) memoryOfFull(name string, partitions int) (mb memoryStages, err error) {
	s, err := b.startOwn(name)
	if err != nil {
		return mb, err
	}
	defer s.stop()
	read := func(into *float64) (err error) {
		time.Sleep(b.waits.calm) // the background work after a request signals no end
		*into, err = s.privateMegabytes()
		return err
	}
	if err := errors.Join(read(&mb.empty), b.makeFull(s, partitions), read(&mb.started)); err != nil {
		return mb, err
	}
	sh := fullShape
	sh.partitions, sh.requests = partitions, partitions
	l, err := newLoad(fullTopic, sh)
	if err != nil {
		return mb, err
	}
	p, err := newProducer(s, l)
	if err != nil {
		return mb, err
	}
	defer p.c.close()
	err = errors.Join(p.run(3*partitions), read(&mb.appended))
	return mb, err
}
