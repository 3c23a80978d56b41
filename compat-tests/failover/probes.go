package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/probes"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

const allLibraries = "java,librdkafka,franz-go"

// sharedJVM is a Java probe that outlives a fleet. A new JVM takes seconds to start, and causes pauses of its own.
type sharedJVM struct{ probes.Probe }

func (j sharedJVM) Close() error {
	_, err := j.Do(context.Background(), "", "clear")
	return err
}

// client is a producer or a consumer in a probe.
type client struct {
	probe probes.Probe
	// name is unique. library and kind are the client's row in the result.
	name, library, kind string
	produces            bool
	// journal has the events up to the last call of update.
	journal *score.Journal
}

// fleet is the clients of one trial.
type fleet struct {
	bootstrap string
	probes    map[string]probes.Probe
	clients   []client
}

func (c *cluster) newFleet(ids []int32) *fleet {
	return &fleet{bootstrap: strings.Join(c.addresses(ids), ","), probes: map[string]probes.Probe{}}
}

// add starts a client. args are those of the command that follow the bootstrap servers.
func (f *fleet) add(ctx context.Context, library, kind, command string, args ...string) error {
	if f.probes[library] == nil {
		p, err := probes.Start(library)
		if err != nil {
			return err
		}
		f.probes[library] = p
	}
	var partitions []int
	for text := range strings.SplitSeq(args[1], ",") {
		partition, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		partitions = append(partitions, partition)
	}
	c := client{
		probe: f.probes[library], name: fmt.Sprint("client", len(f.clients)), library: library, kind: kind,
		produces: command == "produce", journal: score.NewJournal(partitions...),
	}
	f.clients = append(f.clients, c)
	_, err := c.probe.Do(ctx, c.name, command, slices.Concat([]string{f.bootstrap}, args, probes.LoginSettings(library))...)
	return err
}

func (f *fleet) close() (err error) {
	for _, p := range f.probes {
		err = errors.Join(err, p.Close())
	}
	clear(f.probes)
	return err
}

// reading is what a client reports of one partition.
type reading struct {
	partition, records, errors int
	longest, current           time.Duration
}

func (c client) read(ctx context.Context) (readings []reading, err error) {
	now := time.Now()
	if err := c.update(ctx); err != nil {
		return nil, err
	}
	for partition, p := range c.journal.Partitions {
		r := reading{partition: partition, records: p.Records, errors: p.Failures}
		r.longest, r.current = p.Pauses(now)
		readings = append(readings, r)
	}
	return readings, nil
}

// update adds the client's latest events to its journal.
func (c client) update(ctx context.Context) error {
	// The probe forgets the events that it has printed, so a caller's deadline must not drop the response.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoveryLimit)
	defer cancel()
	lines, err := c.probe.Do(ctx, c.name, "events")
	if err != nil {
		return err
	}
	for _, line := range lines {
		e, err := score.ParseEvent(line)
		if err != nil {
			return err
		}
		c.journal.Add(e)
	}
	return nil
}

// stop ends a producer or a copy loop, and waits until all its records have a result.
func (c client) stop(ctx context.Context) error {
	if _, err := c.probe.Do(ctx, c.name, "stop"); err != nil {
		return err
	}
	return poll(ctx, 100*time.Millisecond, "the end of "+c.kind, func(ctx context.Context) error {
		if err := c.update(ctx); err != nil || c.journal.Stopped {
			return err
		}
		return errors.New("the client is still running")
	})
}

func (f *fleet) update(ctx context.Context) (err error) {
	for _, c := range f.clients {
		err = errors.Join(err, c.update(ctx))
	}
	return err
}

// flowingWithin is the pause up to which a client counts as working.
const flowingWithin = time.Second

// flowing returns an error unless every client is working on all its partitions.
func (f *fleet) flowing(ctx context.Context) error {
	for _, c := range f.clients {
		readings, err := c.read(ctx)
		if err != nil {
			return err
		}
		for _, r := range readings {
			if r.records == 0 || r.current > flowingWithin {
				return fmt.Errorf("%s, %s: %+v", c.library, c.kind, r)
			}
		}
	}
	return nil
}

// awaitWork waits until each of the clients has written or read a record on all its partitions after a time.
func awaitWork(ctx context.Context, clients []client, since time.Time) error {
	return poll(ctx, 250*time.Millisecond, "the clients", func(ctx context.Context) error {
		for _, c := range clients {
			if err := c.update(ctx); err != nil {
				return err
			}
			if !c.journal.WorksSince(since) {
				return fmt.Errorf("%s (%s) does not work; its errors: %v", c.kind, c.library, c.journal.Errors)
			}
		}
		return nil
	})
}

// warmUp waits until all clients work, and forgets their pauses so far.
func (f *fleet) warmUp(ctx context.Context) error {
	// franz-go fetches metadata at most every five seconds, and consumers commit as often. A client in production is older than that.
	if err := errors.Join(awaitWork(ctx, f.clients, time.Now()), sleep(ctx, 5*time.Second), f.update(ctx)); err != nil {
		return err
	}
	for _, c := range f.clients {
		c.journal.Reset()
	}
	return nil
}
