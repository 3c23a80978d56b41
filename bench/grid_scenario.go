package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/grid"
)

const gridScenario = "41.1"

// gridSettings are the flags of the grid.
type gridSettings struct {
	// points replace the fixed and the drawn points.
	points []grid.Point
	// seed is 0 for a new seed.
	seed  uint64
	draws int
	turn  time.Duration
}

// gridRun is the state of one run of the grid.
type gridRun struct {
	*bench
	// producers live as long as the run, so that Java's stays warm.
	producers map[string]*realProducer
	// results are by the name of the subject.
	results map[string][]grid.Result
	// deleted are topics whose files a broker may still be removing.
	deleted []deletedTopic
}

// measureGrid measures gregor's default at each point. A point that fails does not keep the others from being measured.
func (b *bench) measureGrid() error {
	g := &gridRun{bench: b, producers: map[string]*realProducer{}, results: map[string][]grid.Result{}}
	defer g.stopProducers()
	points, origin := b.grid.choose()
	b.logf("scenario %s: the grid. %s", gridScenario, origin)
	if obstacle := diskObstacle(); obstacle != nil {
		points = g.withoutModelledDisk(points, obstacle)
	}
	var err error
	for _, brokers := range []int{1, clusterNodes} {
		if groups := grid.Groups(points, brokers); len(groups) > 0 {
			err = errors.Join(err, g.measureGroups(brokers, groups))
		}
	}
	g.writeReport(origin)
	return err
}

// choose returns the points, and a sentence that says where they come from.
func (s gridSettings) choose() (points []grid.Point, origin string) {
	if s.points != nil {
		return s.points, "The flag `-points` chose the points."
	}
	seed := s.seed
	if seed == 0 {
		seed = 1 + rand.Uint64N(1e9)
	}
	drawn := grid.Draw(seed, s.draws)
	origin = fmt.Sprintf("Beside the fixed points, `-seed %d -draws %d` drew", seed, s.draws)
	for _, p := range drawn {
		origin += fmt.Sprintf(" `%s`", p)
	}
	return slices.Concat(grid.Fixed(), drawn), origin + "."
}

// withoutModelledDisk moves all loads to the machine's own disk.
func (g *gridRun) withoutModelledDisk(points []grid.Point, obstacle error) (own []grid.Point) {
	if slices.ContainsFunc(points, func(p grid.Point) bool { return p.Disk == grid.Modelled }) {
		warning := fmt.Sprintf("THE MODELLED DISK IS LEFT OUT, with all aims in W and in disk writes: %s. Its loads run on the machine's own disk.", obstacle)
		g.logf("%s", warning)
		g.report.warnings = append(g.report.warnings, warning)
	}
	for _, p := range points {
		if p.Disk = grid.Own; !slices.Contains(own, p) {
			own = append(own, p)
		}
	}
	return own
}

// measureGroups starts the brokers, and lets them take turns at each load.
func (g *gridRun) measureGroups(brokers int, groups []grid.Group) error {
	began := time.Now()
	targets, err := g.startTargets(brokers, groups)
	defer func() {
		for _, t := range targets {
			t.stop()
		}
	}()
	if err != nil {
		return err
	}
	started := time.Now()
	if err := g.warmUpFor(groups, targets); err != nil {
		return err
	}
	g.logf("  brokers: %d; starting took %.0f s, and warming up %.0f s", brokers, started.Sub(began).Seconds(), time.Since(started).Seconds())
	for _, group := range groups {
		if failure := g.measureGroup(group, targets); failure != nil {
			g.logf("  FAILED: %s", failure)
			err = errors.Join(err, failure)
		}
	}
	return errors.Join(err, g.awaitRemovals())
}

// measureGroup gives each target its turn. If Kafka's turn fails, gregor is still measured.
func (g *gridRun) measureGroup(group grid.Group, targets []*gridTarget) (failures error) {
	var kafka *grid.Turn
	if at := slices.IndexFunc(targets, (*gridTarget).isKafka); at >= 0 {
		var turn grid.Turn
		if turn, _, failures = g.takeTurn(targets[at], group.Load); failures == nil {
			kafka = &turn
		}
	}
	for _, t := range targets {
		if t.isKafka() || !slices.Contains(group.Disks, t.disk) {
			continue
		}
		turn, w, err := g.takeTurn(t, group.Load)
		if failures = errors.Join(failures, err); err == nil {
			g.results[t.name] = append(g.results[t.name], grid.Result{Point: grid.Point{Load: group.Load, Disk: t.disk}, W: w, Gregor: turn, Kafka: kafka})
		}
	}
	return failures
}

func (g *gridRun) writeReport(origin string) {
	r, results := g.report, g.results["gregor"]
	if len(results) == 0 {
		return
	}
	table := grid.Table(results)
	r.section(gridScenario+" The grid, with the worst point first", table...)
	g.logf("%s", r.body.String())
	r.note("A cell with two figures has gregor's, and then Kafka's. A figure that misses its aim is bold. The worst factor is the largest "+
		"quotient of a measure and its aim. %s", origin)
	r.note("Each point has a new topic, one producer with keys and otherwise default settings, and %d franz-go consumers that share the "+
		"partitions without a group. With three brokers, the topic has three replicas. Latency counts from when a record was due. "+
		"*Delivered* is the records that were acknowledged during the turn, against those offered.", gridConsumers)
	r.note("*Had* says whether a release of gregor's journal began or ended during the turn, and whether a segment was rolled, as the files "+
		"show. The disk writes are those of one broker during the turn, so they leave out what a later release writes. On the machine's own "+
		"disk, they include the writes of other programs. The modelled disks of a broker or a cluster have at least %d GiB together.", gridDiskBytes>>30)
	if !g.noKafka {
		r.note("Kafka gets each load once, on the machine's own disk, because it waits for no disk. Its topics have a `segment.index.bytes` " +
			"that just suffices, because the first entries in large sparse indexes can stall Kafka for seconds. Both choices favor Kafka. " +
			"Where a remark says that Kafka compiled, its compiler threads had that share of its CPU time, which favors gregor.")
	}
	if baseline := g.results["baseline"]; baseline != nil {
		r.section(gridScenario+" The grid of the baseline", grid.Table(baseline)...)
	}
	for _, aim := range grid.Aims(results) {
		what := aim.What
		if aim.At != "" {
			what += fmt.Sprintf(": missed at %d of %d points; the worst is `%s`", aim.Missed, aim.Points, aim.At)
		}
		r.aim(what, aim.Measured, aim.Most)
	}
	r.kafkaFaster = append(r.kafkaFaster, grid.KafkaFaster(results)...)
	r.plot, r.plotTitle = grid.Plot(results), grid.PlotTitle
}
