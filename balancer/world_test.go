package balancer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	gib = 1 << 30
	// copyRate is what a new replica of the world copies in a second.
	copyRate = 10 << 20
)

// Each simulated minute costs reports of the brokers, so `make test` waits only a little longer than necessary.
var (
	// moveTime is enough for balancer.settle.ms and the moves after it.
	moveTime = testutil.Size(12*time.Minute, time.Hour)
	// healTime is enough for balancer.heal.after.ms and the moves after it.
	healTime = testutil.Size(38*time.Minute, time.Hour)
)

var served = []metadata.FeatureRange{{Name: metadata.ElectionFeature, Max: 1}}

// world is a cluster in simulated time. It has the real decisions of package metadata, and brokers that only count bytes.
// Nodes 100 and 101 are controllers, each with a running Balancer.
type world struct {
	t         *testing.T
	values    *config.Values
	env       *metadata.Env
	balancers map[int32]*Balancer
	// stopControllers ends the balancers, and log has their warnings.
	stopControllers func()
	log             testLog

	mu       sync.Mutex
	img      *metadata.Image
	changed  chan struct{}
	ids      byte
	machines map[int32]*machine
	// size is that of every partition.
	size     int64
	capacity map[int32]int64
	reserve  int64
	// foreign is what other programs use of each disk.
	foreign int64
	// filling is what the replicas outside the ISR have. Brokers in frozen copy nothing.
	filling map[replicaID]int64
	frozen  []int32
	// copied counts the bytes of new replicas, reports the brokers' reports, and plans those with all sizes.
	copied         int64
	reports, plans int
	mostMoves      int
}

// machine is how a broker differs from the usual one.
type machine struct {
	// stillResponds makes the controller wait for a new session, instead of fencing the broker.
	stillResponds bool

	rack, retention, segmentBytes  string
	lacksListener, lacksAuthorizer bool
	degraded                       metadata.DegradedReplicas
	offline                        metadata.Replicas
	// foreign is added to world.foreign. The replicas are on the first disk, and otherDisks follow it.
	foreign    int64
	otherDisks []Disk
	// lags are the topics of which the broker copies nothing, so that it leaves their ISRs.
	lags []string
	// file has the settings of internal topics.
	file map[string]int
	// highDir is what the broker reports as Report.DirExcess, for all its replicas.
	highDir int64
	// obsolete is the size of the obsolete logs.
	obsolete int64
	// cannotCall is the broker to which the link is broken.
	cannotCall int32
}

type testLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *testLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func inWorld(t *testing.T, brokers int, mode string, play func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, values: config.Defaults(), img: metadata.Empty(), changed: make(chan struct{}), size: gib, balancers: map[int32]*Balancer{},
			env: &metadata.Env{MinInsyncReplicas: 2, Rand: rand.New(rand.NewPCG(1, 2))}, capacity: map[int32]int64{}, filling: map[replicaID]int64{},
			machines: map[int32]*machine{},
		}
		w.change(func() {
			w.commit(metadata.FormWithDefaults("lab", map[string]int16{metadata.ElectionFeature: 1}, 0, map[string]string{modeKey: mode, "min.insync.replicas": "2"}))
		})
		w.elect(100)
		for id := range int32(brokers) {
			w.start(id + 1)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		w.restartControllers()
		running.Go(func() { w.replicate(ctx) })
		defer running.Wait()
		defer cancel()
		defer func() { w.stopControllers() }()
		synctest.Wait() // the balancers' first step would otherwise see a part of the test's set-up
		play(t, w)
	})
}

// restartControllers replaces both balancers by new ones, which know only the metadata.
func (w *world) restartControllers() {
	if w.stopControllers != nil {
		w.stopControllers()
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	for _, id := range []int32{100, 101} {
		w.balancers[id] = New(Options{NodeID: id, Config: w.values, Cluster: w, Calls: rpc.New(id, w.call), Log: zerolog.New(&w.log).Level(zerolog.WarnLevel)})
	}
	for _, b := range w.balancers {
		running.Go(func() { b.Run(ctx) })
	}
	w.stopControllers = func() {
		cancel()
		running.Wait()
	}
}

func (w *world) commit(changes []metadata.Change) {
	var events []metadata.Event
	for _, c := range changes {
		at := w.img.Revision + 1
		events = append(events, metadata.Event{KV: metadata.KV{Key: c.Key, Value: c.Value, CreateRevision: at, ModRevision: at}, Deleted: c.Kind != metadata.OpPut})
	}
	img, err := w.img.Apply(events)
	if err != nil {
		panic(err)
	}
	w.checkDrops(img)
	w.img = img
}

// checkDrops holds for the end of every move of every test.
func (w *world) checkDrops(next *metadata.Image) {
	if next == w.img {
		return
	}
	each(w.img, func(id metadata.PartitionID, old *metadata.Partition) {
		if old.MoveReason == "" {
			return
		}
		_, p := partitionOf(next, id)
		if p == nil || p.Pinned() != old.Pinned() {
			return
		}
		for _, dropped := range without(old.Removing, slices.Concat(p.Replicas, old.Adding, p.Bypassed)) {
			sick := !w.img.Condition(dropped, id.Topic, id.Partition).KeepsUp()
			if sick && w.img.Broker(dropped) != nil && !slices.Contains(p.Vacated, dropped) {
				w.t.Errorf("nothing will delete the log of broker %d: %+v", dropped, p)
			}
			if !sick && balance.Reason(old.MoveReason).Optional() && slices.Contains(old.ISR, dropped) && len(p.ISR) < len(p.Replicas) {
				w.t.Errorf("the spare copy on broker %d was dropped: %+v", dropped, p)
			}
		}
	})
}

func (w *world) carryOut(plans ...metadata.Plan) {
	var all []metadata.Change
	for _, p := range plans {
		all = slices.Concat(all, p.Stage, p.Commit)
	}
	w.commit(all)
}

// change makes a change, does what the controller would do then, and publishes the image.
func (w *world) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.img
	if do(); w.img == before {
		return
	}
	for {
		w.commit(metadata.Sweep(w.img, w.env))
		next := metadata.NextBrokerChanges(w.img, func(id int32) bool { return w.machine(id).stillResponds })
		if len(next) == 0 {
			break
		}
		w.carryOut(next...)
	}
	if err := w.values.SetDynamic(w.img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker}), nil); err != nil {
		w.t.Error(err)
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *world) Image() *metadata.Image {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.img
}

func (w *world) Incarnation() metadata.ID { return metadata.ID{} }

func (w *world) Await(ctx context.Context, done func(*metadata.Image) bool) error {
	for {
		w.mu.Lock()
		img, changed := w.img, w.changed
		w.mu.Unlock()
		if done(img) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *world) Move(_ context.Context, moves []metadata.Move) (results []metadata.PartitionResult, _ error) {
	w.change(func() {
		var plans []metadata.Plan
		results, plans = metadata.MoveReplicas(w.img, w.env, moves)
		for i, m := range moves {
			if _, p := partitionOf(w.img, m.PartitionID); results[i].Err == nil {
				w.checkTargets(m, without(m.Replicas, p.Replicas))
			}
		}
		w.carryOut(plans...)
	})
	return results, nil
}

// checkTargets holds for every move of every test.
func (w *world) checkTargets(m metadata.Move, targets []int32) {
	for _, id := range targets {
		to := w.machine(id)
		topic, _ := partitionOf(w.img, m.PartitionID)
		if odd := to.retention != "" && !topic.Internal && topic.Configs["retention.ms"] == "" || to.lacksListener || to.lacksAuthorizer; odd && !w.values.Bool("balancer.ignore.differences") || to.degraded.All != metadata.Healthy {
			w.t.Errorf("%+v goes to %+v", m, to)
		}
	}
}

func (w *world) Unpin(_ context.Context, topic string) (outcome metadata.Outcome, _ error) {
	w.change(func() {
		var plans []metadata.Plan
		outcome, plans = metadata.Unpin(w.img, topic)
		w.carryOut(plans...)
	})
	return outcome, nil
}

func (w *world) FixFactors(_ context.Context, topics []metadata.ID) error {
	w.change(func() { w.carryOut(metadata.FixFactors(w.img, topics)...) })
	return nil
}

func (w *world) Remember(_ context.Context, m metadata.BalancerMemory) error {
	w.change(func() { w.carryOut(metadata.Remember(w.img, m)) })
	return nil
}

func (w *world) AlterConfigs(_ context.Context, alterations []metadata.ConfigAlteration, _ bool) (results []metadata.ConfigResult) {
	w.change(func() {
		for _, d := range metadata.AlterConfigs(w.img, w.env, alterations) {
			results = append(results, d.Result)
			w.carryOut(d.Plan)
		}
	})
	return results
}

func (w *world) call(ctx context.Context, id int32, message []byte) ([]byte, error) {
	if b := w.balancers[id]; b != nil {
		return b.Calls.Answer(ctx, message), nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	calls := rpc.New(id, nil)
	reportCall.Handle(calls, rpc.Infallible(func(_ context.Context, request ReportRequest) Report { return w.report(id, request) }))
	reachCall.Handle(calls, rpc.Infallible(func(_ context.Context, r reachRequest) reachResponse {
		return reachResponse{Failed: slices.Contains(r.Brokers, w.machine(id).cannotCall)}
	}))
	return calls.Answer(ctx, message), nil
}

// each visits all partitions.
func each(img *metadata.Image, visit func(metadata.PartitionID, *metadata.Partition)) {
	for _, t := range img.Topics() {
		for n, p := range t.Partitions {
			visit(metadata.PartitionID{Topic: t.ID, Partition: int32(n)}, p)
		}
	}
}

func (w *world) report(broker int32, request ReportRequest) Report {
	r := Report{Logs: map[string][][3]int64{}, Joining: map[string][][2]int{}, Behind: map[string][][3]int64{}, InHighDir: map[string][]int{}}
	if w.reports++; request.Sizes && broker == 1 {
		w.plans++
	}
	each(w.img, func(id metadata.PartitionID, p *metadata.Partition) {
		size := w.size
		if slices.Contains(p.Adding, broker) {
			size = w.filling[replicaID{id, broker}]
			r.Joining[metadata.FormatID(id.Topic)] = append(r.Joining[metadata.FormatID(id.Topic)], [2]int{int(id.Partition), 0})
		}
		if !slices.Contains(p.Replicas, broker) {
			return
		}
		if topic := metadata.FormatID(id.Topic); w.lags(broker, id) && !slices.Contains(p.Adding, broker) {
			size, r.Behind[topic] = 0, append(r.Behind[topic], [3]int64{int64(id.Partition), 0, 0})
		} else if r.DirExcess = w.machine(broker).highDir; r.DirExcess > 0 {
			r.InHighDir[topic] = append(r.InHighDir[topic], int(id.Partition))
		}
		if r.Bytes += size; p.Reassigning() || request.Sizes && p.Leader == broker {
			r.Logs[metadata.FormatID(id.Topic)] = append(r.Logs[metadata.FormatID(id.Topic)], [3]int64{int64(id.Partition), size, size})
		}
	})
	capacity, set := w.capacity[broker]
	if !set {
		capacity = 1000 * gib
	}
	m := w.machine(broker)
	if slices.Contains(request.NeedsRoom, broker) {
		m.obsolete = 0
	}
	r.ObsoleteLogs = int(min(m.obsolete, 1))
	r.Disks = append([]Disk{{Capacity: capacity, Free: capacity - m.obsolete - r.Bytes - w.foreign - m.foreign, Reserve: w.reserve}}, m.otherDisks...)
	return r
}

// replicate is the brokers: each second the replicas outside the ISR copy, and leaders ask for what follows from that.
func (w *world) replicate(ctx context.Context) {
	for w.Await(ctx, func(img *metadata.Image) (due bool) {
		each(img, func(id metadata.PartitionID, p *metadata.Partition) {
			sick := sickReplicas(img, id, p)
			due = due || p.Leader != metadata.NoLeader && (p.Reassigning() || !sameBrokers(p.ISR, without(p.Replicas, slices.Concat(p.OfflineReplicas, sick))))
		})
		return due
	}) == nil && ctx.Err() == nil {
		time.Sleep(time.Second)
		w.change(func() {
			moves := map[int32]int{}
			each(w.img, func(id metadata.PartitionID, p *metadata.Partition) {
				for _, broker := range p.Joining() {
					moves[broker]++
					w.mostMoves = max(w.mostMoves, moves[broker])
				}
				if p.Leader != metadata.NoLeader {
					w.copy(id, p)
				}
			})
			maps.DeleteFunc(w.filling, func(r replicaID, _ int64) bool {
				_, p := partitionOf(w.img, r.PartitionID)
				return p == nil || !slices.Contains(p.Adding, r.broker)
			})
		})
	}
}

// sickReplicas are the followers that do not keep up. Nobody writes to the topic "unwritten", so its ISRs do not shrink.
func sickReplicas(img *metadata.Image, id metadata.PartitionID, p *metadata.Partition) []int32 {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(broker int32) bool {
		stays := broker == p.Leader || img.TopicByID(id.Topic).Name == "unwritten" && slices.Contains(p.ISR, broker)
		return stays || img.Degradation(broker, id.Topic, id.Partition).KeepsUp()
	})
}

func (w *world) lags(broker int32, id metadata.PartitionID) bool {
	return slices.Contains(w.machine(broker).lags, w.img.TopicByID(id.Topic).Name)
}

// lag sets machine.lags, and lets the leaders act on it.
func (w *world) lag(broker int32, topics ...string) {
	w.change(func() {
		w.machine(broker).lags = topics
		each(w.img, func(id metadata.PartitionID, p *metadata.Partition) {
			if w.lags(broker, id) {
				w.copy(id, p)
			}
		})
	})
}

func (w *world) copy(id metadata.PartitionID, p *metadata.Partition) {
	sick := sickReplicas(w.img, id, p)
	for _, broker := range without(p.Replicas, []int32{p.Leader}) {
		if w.lags(broker, id) {
			sick = append(sick, broker)
		}
	}
	isr := without(p.ISR, sick)
	for _, broker := range without(p.Replicas, slices.Concat(p.ISR, p.OfflineReplicas, w.frozen, sick)) {
		r := replicaID{id, broker}
		if slices.Contains(p.Adding, broker) {
			bytes := min(copyRate, w.size-w.filling[r])
			if w.filling[r], w.copied = w.filling[r]+bytes, w.copied+bytes; w.filling[r] < w.size {
				continue
			}
		}
		isr = append(isr, broker)
	}
	change := metadata.ISRChange{Topic: id.Topic, Partition: id.Partition, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	change.Drained, change.Synced = true, true
	for _, broker := range isr {
		change.NewISR = append(change.NewISR, metadata.ISRMember{BrokerID: broker, BrokerEpoch: -1})
	}
	request := metadata.ISRRequest{BrokerID: p.Leader, BrokerEpoch: w.img.Broker(p.Leader).Epoch, Changes: []metadata.ISRChange{change}}
	_, plans := metadata.AlterISR(w.img, w.env, request, false)
	w.carryOut(plans...)
	if next := w.img.TopicByID(id.Topic).Partitions[id.Partition]; next.Leader != p.Leader && slices.Contains(next.Removing, p.Leader) {
		w.copy(id, next) // a new leader reports its sync at once
	}
}

func (w *world) newID() metadata.ID {
	w.ids++
	return metadata.ID{1, w.ids}
}

func (w *world) elect(id int32) {
	w.change(func() {
		w.commit(metadata.Bury(w.img, w.img.ControllerID()))
		w.commit(metadata.Candidate{ID: id}.Elect(w.img, 0))
	})
}

func (w *world) start(id int32) {
	w.change(func() {
		r := metadata.Registration{ID: id, Incarnation: w.newID(), Rack: w.machine(id).rack, Endpoints: []metadata.Endpoint{{Listener: "INTERNAL", Security: "SSL"}}}
		if !w.machine(id).lacksListener {
			r.Endpoints = append(r.Endpoints, metadata.Endpoint{Listener: "APPS", Security: "PLAINTEXT"})
		}
		if b := w.img.Broker(id); b != nil {
			r.PreviousEpoch = b.Epoch
		}
		w.commit(metadata.Register(w.img, r))
		w.sayAlive(id)
	})
}

func (w *world) sayAlive(id int32) {
	m := w.machine(id)
	w.commit([]metadata.Change{metadata.Live(w.img, id, metadata.Liveness{
		Incarnation: w.img.Broker(id).Incarnation, Ready: true, Serves: served, Degraded: m.degraded, Offline: m.offline,
		TopicDefaults:    map[string]string{"retention.ms": cmp.Or(m.retention, "-1"), "segment.bytes": cmp.Or(m.segmentBytes, "1073741824")},
		CommonSettings:   map[string]string{"authorizer.class.name": map[bool]string{false: "set", true: "unset"}[m.lacksAuthorizer]},
		InternalSettings: metadata.ReadInternalSettings(func(key string) int { return m.file[key] }),
	}, 0)})
}

func (w *world) machine(id int32) *machine {
	w.machines[id] = cmp.Or(w.machines[id], &machine{})
	return w.machines[id]
}

// alter changes a machine. Its rack and its listeners count from the next start.
func (w *world) alter(id int32, change func(*machine)) {
	w.change(func() {
		change(w.machine(id))
		if _, alive := w.img.Alive(id); alive {
			w.sayAlive(id)
		}
	})
}

func (w *world) stop(id int32) { w.change(func() { w.commit(metadata.Bury(w.img, id)) }) }

// create makes a topic with three replicas, or on the given brokers.
func (w *world) create(name string, partitions int32, on ...int32) {
	w.change(func() {
		t := metadata.NewTopic{Name: name, ID: w.newID(), Partitions: partitions, ReplicationFactor: 3}
		for n := range partitions * int32(min(len(on), 1)) {
			t.Partitions, t.ReplicationFactor, t.Assignment = -1, -1, append(t.Assignment, metadata.PartitionAssignment{Partition: n, Replicas: on})
		}
		d := metadata.CreateTopics(w.img, w.env, []metadata.NewTopic{t})[0]
		if d.Result.Err != nil {
			w.t.Fatal(d.Result)
		}
		w.carryOut(d.Plan)
	})
}

// set changes a key of one broker, or of all if broker is 0.
func (w *world) set(broker int, key, value string) {
	r := metadata.ConfigResource{Type: metadata.ConfigBroker, Name: strings.TrimPrefix(strconv.Itoa(broker), "0")}
	if got := w.AlterConfigs(w.t.Context(), []metadata.ConfigAlteration{{Resource: r, Ops: []metadata.ConfigOp{{Key: key, Value: &value}}}}, false); got[0].Err != nil {
		w.t.Fatal(got)
	}
}

// reassign is an operator's request. Without replicas it cancels.
func (w *world) reassign(topic string, partition int32, replicas ...int32) {
	w.change(func() {
		results, plans := metadata.Reassign(w.img, w.env, []metadata.Reassignment{{Topic: topic, Partition: partition, Replicas: replicas}}, true)
		if results[0].Err != nil {
			w.t.Fatal(results)
		}
		w.carryOut(plans...)
	})
}

func (w *world) status() *balance.Status {
	w.t.Helper()
	s, err := w.balancers[101].Status(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// pass lets time pass, and returns how many bytes new replicas have copied since the last call.
func (w *world) pass(d time.Duration) (copied int64) {
	time.Sleep(d)
	synctest.Wait()
	w.change(func() { copied, w.copied = w.copied, 0 })
	return copied
}

// expect compares the state and the number of replicas on each broker, as in "idle 6 6 0".
func (w *world) expect(want string) *balance.Status {
	w.t.Helper()
	s := w.status()
	got := string(s.State)
	for _, b := range s.Brokers {
		got += fmt.Sprint(" ", b.Replicas)
	}
	if got != want {
		w.t.Fatalf("%q, want %q: %+v", got, want, s)
	}
	return s
}
