package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const allLibraries = "java,librdkafka,franz-go"

// probe runs the clients of one library; see harness.FailoverProbe.
type probe interface {
	Do(ctx context.Context, client, command string, args ...string) ([][]string, error)
	Close() error
}

// client is a producer or a consumer in a probe.
type client struct {
	probe probe
	// name is unique. library and kind are the client's row in the result.
	name, library, kind string
	produces            bool
}

// fleet is the clients of one trial.
type fleet struct {
	bootstrap string
	probes    map[string]probe
	clients   []client
}

func (c *cluster) newFleet(ids []int32) *fleet {
	return &fleet{bootstrap: strings.Join(c.addresses(ids), ","), probes: map[string]probe{}}
}

// add starts a client. args are those of the command that follow the bootstrap servers.
func (f *fleet) add(ctx context.Context, library, kind, command string, args ...string) error {
	if f.probes[library] == nil {
		switch library {
		case "franz-go":
			f.probes[library] = newFranzProbe()
		case "java", "librdkafka":
			p, err := harness.FailoverProbe(library)
			if err != nil {
				return err
			}
			f.probes[library] = p
		default:
			return fmt.Errorf("%q is not one of %s", library, allLibraries)
		}
	}
	c := client{probe: f.probes[library], name: fmt.Sprint("client", len(f.clients)), library: library, kind: kind, produces: command == "produce"}
	f.clients = append(f.clients, c)
	_, err := c.probe.Do(ctx, c.name, command, append([]string{f.bootstrap}, args...)...)
	return err
}

func (f *fleet) close() (err error) {
	for _, p := range f.probes {
		err = errors.Join(err, p.Close())
	}
	return err
}

// reading is what a client reports of one partition.
type reading struct {
	partition, records, errors int
	longest, current           time.Duration
}

func (c client) read(ctx context.Context) ([]reading, error) {
	lines, err := c.probe.Do(ctx, c.name, "report")
	if err != nil {
		return nil, err
	}
	readings := make([]reading, len(lines))
	for i, line := range lines {
		r := &readings[i]
		if _, err := fmt.Sscan(strings.Join(line, " "), &r.partition, &r.records, &r.errors, &r.longest, &r.current); err != nil {
			return nil, fmt.Errorf("the report %q: %w", line, err)
		}
		r.longest, r.current = r.longest*time.Millisecond, r.current*time.Millisecond
	}
	return readings, nil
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

// warmUp waits until all clients work, and has them forget their pauses so far.
func (f *fleet) warmUp(ctx context.Context) error {
	// franz-go fetches metadata at most every five seconds, and a client in production is older than that.
	if err := errors.Join(poll(ctx, 500*time.Millisecond, "the clients", f.flowing), sleep(ctx, 5*time.Second)); err != nil {
		return err
	}
	for _, c := range f.clients {
		if _, err := c.probe.Do(ctx, c.name, "reset"); err != nil {
			return err
		}
	}
	return nil
}
