package balance

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

var clusters = flag.Int("clusters", 150, "how many random clusters TestRandomClusters plans")

const gib = 1 << 30

var full = Settings{HighPercent: 80, Space: true, Even: true}

// placed is a cluster as metadata.Place fills it. Topics differ in size by orders of magnitude, and their partitions by a third.
func placed(r *rand.Rand, brokers, racks, partitions int, mixed bool) (c Cluster) {
	c = grown(c, brokers, racks)
	var list []*metadata.Broker
	for _, b := range c.Brokers {
		list = append(list, &metadata.Broker{ID: b.ID, Rack: b.Rack})
	}
	for len(c.Partitions) < partitions {
		count, factor := min([]int{1, 1, 3, 6, 12, 24, 50, 100}[r.IntN(8)], partitions-len(c.Partitions)), 3
		if mixed {
			factor = 1 + r.IntN(3)
		}
		name, size := fmt.Sprint("t", len(c.Partitions)), math.Exp(2*r.NormFloat64())*gib/4
		lists, _ := metadata.Place(list, count, factor, r)
		for n, replicas := range lists {
			c.Partitions = append(c.Partitions, Partition{Topic: name, Number: int32(n), Size: int64(size * math.Exp(0.3*r.NormFloat64())), Replicas: replicas})
		}
	}
	return c
}

func grown(c Cluster, brokers, racks int) Cluster {
	c.Brokers = slices.Clone(c.Brokers)
	for range brokers {
		c.Brokers = append(c.Brokers, Broker{ID: int32(len(c.Brokers)), Rack: fmt.Sprint(len(c.Brokers) % racks)})
	}
	return c
}

// measured fills in what the brokers would report of their disks. Ids are indexes.
func measured(c Cluster) Cluster {
	c.Brokers = slices.Clone(c.Brokers)
	for i := range c.Brokers {
		c.Brokers[i].Used = 0
	}
	for _, t := range c.Partitions {
		for _, id := range t.Replicas {
			c.Brokers[id].Used += t.Size
		}
	}
	for i := range c.Brokers {
		b := &c.Brokers[i]
		b.LargestRoom = int64(float64(b.Capacity)*80/100) - b.Used
		b.High = b.Capacity > 0 && b.LargestRoom < 0
	}
	return c
}

func rackCount(c Cluster, replicas []int32) int {
	racks := map[string]bool{}
	for _, id := range replicas {
		racks[c.Brokers[id].Rack] = true
	}
	return len(racks)
}

// carryOut checks a plan against the rules, and returns the cluster after it and the number of replicas that were copied.
func carryOut(t *testing.T, c Cluster, plan Result) (next Cluster, copies int) {
	t.Helper()
	next = Cluster{Brokers: c.Brokers, Partitions: slices.Clone(c.Partitions)}
	type name struct {
		topic string
		n     int32
	}
	index, blocked := map[name]int{}, map[name]bool{}
	for i, p := range c.Partitions {
		index[name{p.Topic, p.Number}] = i
	}
	for _, o := range plan.Obstacles {
		blocked[name{o.Topic, o.Partition}] = true
	}
	leaves := func(id int32) bool { return c.Brokers[id].Draining || c.Brokers[id].Lost }
	open := map[string]bool{}
	for _, b := range c.Brokers {
		if !leaves(b.ID) && !b.Cordoned {
			open[b.Rack] = true
		}
	}
	draining := slices.ContainsFunc(c.Brokers, func(b Broker) bool { return b.Draining })
	gained := make([]int64, len(c.Brokers))
	for _, m := range plan.Moves {
		p := &next.Partitions[index[name{m.Topic, m.Partition}]]
		if !slices.Equal(p.Replicas, m.From) || len(m.To) != len(m.From) || len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.To) {
			t.Fatalf("%+v does not fit %+v", m, p)
		}
		if m.Reason != ForHealing && rackCount(c, m.To) < min(rackCount(c, m.From), len(open)) {
			t.Fatalf("%+v takes the partition out of a rack", m)
		}
		for at, id := range m.To {
			if p.Pinned && id != m.From[at] && !leaves(m.From[at]) && !slices.Contains(p.Lost, m.From[at]) {
				t.Fatalf("%+v moves a pinned replica", m)
			}
			if b := c.Brokers[id]; !slices.Contains(m.From, id) {
				gained[id], copies = gained[id]+p.Size, copies+1
				if draining {
					b.LargestRoom += b.Capacity/10 + 1
				}
				if leaves(id) || b.Cordoned || b.Down || b.Capacity > 0 && gained[id] > b.LargestRoom {
					t.Fatalf("%+v goes to %+v", m, b)
				}
			}
		}
		p.Replicas = m.To
	}
	for _, p := range next.Partitions {
		if slices.ContainsFunc(p.Replicas, leaves) && !blocked[name{p.Topic, p.Number}] {
			t.Fatalf("%+v stays on a broker that leaves, without an obstacle", p)
		}
	}
	return measured(next), copies
}

// lowerBound is the number of replicas that any plan has to copy: what the brokers lack of their quotas.
func lowerBound(c Cluster) (bound int) {
	p := newPlanner(c, full)
	p.setQuotas()
	for _, b := range p.staying {
		bound += max(0, b.quota-b.count)
	}
	return bound
}

// randomCluster has unequal disks, some of them nearly full, pinned topics, and brokers that have come or are to go.
func randomCluster(r *rand.Rand) Cluster {
	brokers, racks := 4+r.IntN(12), []int{1, 1, 2, 3, 3, 4}[r.IntN(6)]
	more := r.IntN(4)
	c := measured(grown(placed(r, brokers, racks, 50+r.IntN(1000), r.IntN(3) == 0), more, racks))
	fullest := slices.MaxFunc(c.Brokers, func(a, b Broker) int { return int(a.Used - b.Used) }).Used
	smallest := float64(fullest) * (1.05 + 2*r.Float64())
	for i := range c.Brokers {
		c.Brokers[i].Capacity = int64(smallest * []float64{1, 1, 1.5, 2}[r.IntN(4)])
	}
	if more == 0 || r.IntN(2) == 0 {
		lost := r.IntN(3) == 0
		c.Brokers[0].Draining, c.Brokers[0].Lost, c.Brokers[0].Down = !lost, lost, lost
	}
	c.Brokers[1].Cordoned = r.IntN(10) == 0
	pinned := false
	for i := range c.Partitions {
		if c.Partitions[i].Number == 0 {
			pinned = r.IntN(10) == 0
		}
		c.Partitions[i].Pinned = pinned
	}
	return measured(c)
}

// go test ./metadata/balance -run RandomClusters -clusters 10000 -v
func TestRandomClusters(t *testing.T) {
	var ratios []float64
	var needed [5]int // clusters by their number of plans
	for seed := range uint64(*clusters) {
		c := randomCluster(rand.New(rand.NewPCG(seed, 42)))
		bound, copied := lowerBound(c), 0
		for n := 0; ; n++ {
			plan := Plan(c, full)
			if len(plan.Moves) == 0 {
				needed[n]++
				break
			}
			if n == len(needed)-1 {
				t.Errorf("seed %d: plan %d has %d moves, such as %+v", seed, n+1, len(plan.Moves), plan.Moves[0])
				break
			}
			next, copies := carryOut(t, c, plan)
			c, copied = next, copied+copies
		}
		ratios = append(ratios, float64(copied)/float64(max(bound, 1)))
	}
	slices.Sort(ratios)
	median := ratios[len(ratios)/2]
	t.Logf("%d clusters: copies/bound has median %.3f and p90 %.3f; at rest after 0 to 4 plans: %v", len(ratios), median, ratios[len(ratios)*9/10], needed)
	// A plan does not count on room that its own moves free, so a nearly full broker can need another plan.
	if late := needed[3] + needed[4]; late*200 > len(ratios) {
		t.Errorf("%d clusters needed more than two plans", late)
	}
	if median > 1.05 {
		t.Errorf("the median plan copies %.3f times the bound", median)
	}
}

func TestNewBrokersGetTheirPartOfEverything(t *testing.T) {
	for _, racks := range []int{1, 3} {
		c := grown(placed(rand.New(rand.NewPCG(1, 2)), 3, racks, 1200, false), 3, racks)
		plan := Plan(c, full)
		if !reflect.DeepEqual(plan, Plan(c, full)) {
			t.Error("two plans of one cluster differ")
		}
		next, copies := carryOut(t, c, plan)
		counts, leads, mean := make([]int, 6), make([]int, 6), int64(0)
		for _, p := range next.Partitions {
			leads[p.Replicas[0]]++
			for _, id := range p.Replicas {
				counts[id], mean = counts[id]+1, mean+p.Size/6
			}
		}
		for id, b := range next.Brokers {
			if counts[id] != 600 || leads[id] != 200 || math.Abs(float64(b.Used)/float64(mean)-1) > 0.2 {
				t.Errorf("%d racks: broker %d has %d replicas, %d leaders and %d bytes; the mean is %d", racks, id, counts[id], leads[id], b.Used, mean)
			}
		}
		if copies > 1800*105/100 {
			t.Errorf("%d racks: %d copies, and 1800 are needed", racks, copies)
		}
	}
}

func TestSmallClusters(t *testing.T) {
	on := func(replicas ...int32) Partition { return Partition{Topic: "t", Size: 10 * gib, Replicas: replicas} }
	with := func(p Partition, change func(*Partition)) Partition { change(&p); return p }
	pinned := func(p *Partition) { p.Pinned = true }
	disk := func(capacity int64) Broker { return Broker{Capacity: capacity * gib} }
	drained, lost := Broker{Draining: true}, Broker{Lost: true, Down: true}
	for name, tc := range map[string]struct {
		brokers    []Broker
		partitions []Partition
		settings   Settings
		want       string
	}{
		"off moves nothing":       {[]Broker{{}, {}}, []Partition{on(0), on(0)}, Settings{}, ""},
		"an empty broker fills":   {[]Broker{{}, {}}, []Partition{on(0), on(0)}, full, "replicas [0]>[1];"},
		"nearly even stays":       {[]Broker{{}, {}}, slices.Repeat([]Partition{{Replicas: []int32{0}}, {Replicas: []int32{0}}, {Replicas: []int32{1}}}, 3), full, ""},
		"pinned stays":            {[]Broker{{}, {}}, []Partition{with(on(0), pinned), with(on(0), pinned)}, full, ""},
		"drain moves pinned":      {[]Broker{drained, {}, {}}, []Partition{with(on(0, 1), pinned)}, Settings{}, "drain [0 1]>[2 1];"},
		"drain lacks brokers":     {[]Broker{drained, {}, {Cordoned: true}}, []Partition{on(0, 1)}, full, "brokers on 0;"},
		"drain lacks room":        {[]Broker{drained, disk(11)}, []Partition{on(0)}, full, "space on 0;"},
		"drain passes the mark":   {[]Broker{drained, disk(12)}, []Partition{on(0)}, full, "drain [0]>[1];"},
		"healing keeps the mark":  {[]Broker{lost, disk(12)}, []Partition{on(0)}, full, "space on 0;"},
		"drain keeps racks":       {[]Broker{{Draining: true, Rack: "a"}, {Rack: "b"}, {Rack: "b"}, {Rack: "a", Down: true}}, []Partition{on(0, 1)}, Settings{}, "brokers on 0;"},
		"drain of a whole rack":   {[]Broker{{Draining: true, Rack: "a"}, {Rack: "b"}, {Rack: "b"}}, []Partition{on(0, 1)}, Settings{}, "drain [0 1]>[2 1];"},
		"healing takes any rack":  {[]Broker{{Lost: true, Rack: "a"}, {Rack: "b"}, {Rack: "b"}, {Rack: "a", Down: true}}, []Partition{on(0, 1)}, Settings{}, "heal [0 1]>[2 1];"},
		"a lost log directory":    {[]Broker{{}, {}, {}}, []Partition{with(on(0, 1), func(p *Partition) { p.Lost = []int32{1} })}, full, "heal [0 1]>[0 2];"},
		"no leader":               {[]Broker{lost, {}}, []Partition{with(on(0), func(p *Partition) { p.Blocked = NoLeader })}, full, "no_leader on 0;"},
		"an outage":               {[]Broker{lost, {}, {}}, []Partition{on(0, 1), with(on(1, 0), func(p *Partition) { p.UnderMinISR = true })}, Settings{Outage: true}, "heal [1 0]>[1 2];outage on 0;"},
		"a second rack":           {[]Broker{{Rack: "a"}, {Rack: "a"}, {Rack: "b"}}, []Partition{on(0, 1)}, full, "racks [0 1]>[0 2];"},
		"a high disk":             {[]Broker{disk(23), disk(100)}, []Partition{on(0), on(0)}, Settings{HighPercent: 80, Space: true}, "space [0]>[1];"},
		"a high disk, all pinned": {[]Broker{disk(11), disk(100)}, []Partition{with(on(0), pinned)}, full, "pinned on 0;"},
		"a high disk, no margin":  {[]Broker{disk(11), disk(13)}, []Partition{on(0)}, full, "space on 0;"},
		"leaders":                 {[]Broker{{}, {}}, slices.Repeat([]Partition{on(0, 1)}, 6), full, "leaders [0 1]>[1 0];leaders [0 1]>[1 0];leaders [0 1]>[1 0];"},
		"bytes":                   {[]Broker{{}, {}}, []Partition{on(0), on(0), {Topic: "u", Replicas: []int32{1}}, {Topic: "u", Replicas: []int32{1}}}, full, "bytes [0]>[1];bytes [1]>[0];"},
	} {
		for i := range tc.brokers {
			tc.brokers[i].ID = int32(i)
		}
		for i := range tc.partitions {
			tc.partitions[i].Number = int32(i)
		}
		c := measured(Cluster{Brokers: tc.brokers, Partitions: tc.partitions})
		plan, got := Plan(c, tc.settings), ""
		carryOut(t, c, plan)
		for _, m := range plan.Moves {
			got += fmt.Sprintf("%s %v>%v;", m.Reason, m.From, m.To)
		}
		for _, o := range plan.Obstacles {
			got += fmt.Sprintf("%s on %d;", o.Kind, o.Broker)
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// With min.insync.replicas=2, four replicas in two racks survive the loss of either rack only if each rack has two.
func TestTwoRacksKeepTwoReplicasEach(t *testing.T) {
	// Even ids are in one rack, and odd ids in the other. Brokers 4 and 5 are empty.
	for name, first := range map[string]Broker{
		"evening out": {Rack: "0"},
		"drain":       {Rack: "0", Draining: true},
		"healing":     {Rack: "0", Lost: true, Down: true},
	} {
		c := grown(Cluster{Brokers: []Broker{first}}, 5, 2)
		for n := range int32(12) {
			c.Partitions = append(c.Partitions, Partition{Topic: "t", Number: n, Replicas: []int32{0, 1, 2, 3}})
		}
		plan := Plan(c, full)
		if len(plan.Moves) == 0 || len(plan.Obstacles) > 0 {
			t.Errorf("%s: %+v", name, plan)
		}
		for _, m := range plan.Moves {
			if odd := m.To[0]%2 + m.To[1]%2 + m.To[2]%2 + m.To[3]%2; odd != 2 {
				t.Errorf("%s: %+v leaves %d replicas in one rack", name, m, odd)
			}
		}
	}
}

func TestAnObstacleNamesTheBrokerWithoutRoom(t *testing.T) {
	for want, target := range map[string]Broker{
		"broker 1 are 89% used, and such moves may fill them to 90%": {ID: 1, Capacity: 100 * gib, Used: 89 * gib},
		"Broker 1 has a full log directory":                          {ID: 1, Down: true, Full: true},
	} {
		plan := Plan(Cluster{Brokers: []Broker{{Draining: true}, target}, Partitions: []Partition{{Topic: "t", Size: 10 * gib, Replicas: []int32{0}}}}, full)
		if o := plan.Obstacles; len(o) != 1 || o[0].Kind != TooLittleRoom || !o[0].OnlyReplica || !strings.Contains(o[0].Message, want) {
			t.Errorf("no %q: %+v", want, plan)
		}
	}
}

// BenchmarkPlan plans 100,000 partitions with three replicas, for 100 brokers in 5 racks.
func BenchmarkPlan(b *testing.B) {
	for _, added := range []int{0, 10, 50} {
		c := grown(placed(rand.New(rand.NewPCG(1, 2)), 100-added, 5, 100_000, false), added, 5)
		b.Run(fmt.Sprint(added, " brokers are new"), func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(float64(len(Plan(c, full).Moves)), "moves")
			}
		})
	}
}
