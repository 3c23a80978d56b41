package matrix

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/matrix/judge"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/probes"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// row is one client in one trial: a producer, or the members of a group.
type row struct {
	Client
	probe probes.Probe
	// argument is a producer's EVERY_MS, or a consumer's GROUP.
	argument  string
	instances []*instance
	// journal is used for producers only.
	journal *score.Journal
	cell    judge.Cell
}

// instance is a producer or a consumer in a probe.
type instance struct {
	name string
	// probe is the row's probe, unless the instance has a process of its own.
	probe   probes.Probe
	process probes.Process
	judge.Member
	events []score.Event
	// lost is set once the probe has failed to report on the instance, or was killed.
	lost bool
}

// tell gives a command to an instance. If the probe's process has ended, or the library has given up, the client has exited.
func (r *row) tell(ctx context.Context, to *instance, command string, args ...string) error {
	if to.lost {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	lines, failure := to.probe.Do(ctx, to.name, command, args...)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, line := range lines {
		e, err := score.ParseEvent(line)
		if err != nil {
			return err
		}
		r.add(to, e)
	}
	if failure != nil {
		to.lost = true
		r.add(to, score.Event{At: time.Now(), Kind: score.Exited, Partition: -1, Text: failure.Error()})
	}
	return nil
}

func (r *row) add(to *instance, e score.Event) {
	to.events = append(to.events, e)
	r.cell.Note(e)
	if e.Kind == score.Read {
		to.Reads = append(to.Reads, e)
	} else {
		r.journal.Add(e)
	}
}

// update fetches the latest events, and brings the cell up to date, except for the records that a producer has lost or repeated.
func (r *row) update(ctx context.Context, topic judge.Topic, period judge.Period) error {
	period.Now = time.Now()
	var members []judge.Member
	for _, each := range r.instances {
		if err := r.tell(ctx, each, "events"); err != nil {
			return err
		}
		members = append(members, each.Member)
	}
	if r.consumes() {
		r.cell.CountReads(topic, period, members)
	} else {
		r.cell.Pause, r.cell.Stuck = r.journal.LongestPause(period.Now), !r.journal.WorksSince(period.Healed)
	}
	return nil
}

// settled reports whether more time would not improve the cell. A share group may still get the records that it lacks.
func (r *row) settled() bool {
	return r.cell.Exited || !r.cell.Stuck && r.cell.Skipped == 0 && !(r.shares() && r.cell.Lost > 0)
}
