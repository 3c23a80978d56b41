package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestSimple: each partition that somebody wants has a member, the partitions of a topic have equally many, members that want
// the same have about as much, and a second run changes nothing.
func TestSimple(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		topics := map[TopicID][]int32{}
		var all []TopicID
		for i := range 1 + r.IntN(4) {
			id := TopicID{byte(i + 1)}
			all = append(all, id)
			for p := range int32(1 + r.IntN(6)) {
				topics[id] = append(topics[id], p)
			}
		}
		same := r.IntN(2) == 0
		var members []Member
		for i := range 1 + r.IntN(12) {
			m := Member{ID: fmt.Sprintf("m%02d", i), Topics: all}
			if !same {
				m.Topics = all[r.IntN(len(all)):]
			}
			members = append(members, m)
		}
		got := Simple(members, topics)
		check(t, seed, members, topics, got, same)
		for i := range members {
			members[i].Current = got[members[i].ID]
		}
		if again := Simple(members, topics); same && fmt.Sprint(again) != fmt.Sprint(got) {
			t.Errorf("seed %d: %v became %v", seed, got, again)
		}
		joined := append(slices.Clone(members), Member{ID: "new", Topics: all})
		check(t, seed, joined, topics, Simple(joined, topics), same)
		members = members[:len(members)-len(members)/3]
		check(t, seed, members, topics, Simple(members, topics), same)
	}
}

// TestSimpleJoinMovesLittle: the members give up only what the new member gets. The fifth member of four partitions takes nothing
// away, because each partition then gets a second member.
func TestSimpleJoinMovesLittle(t *testing.T) {
	id := TopicID{1}
	topics := map[TopicID][]int32{id: {0, 1, 2, 3}}
	var members []Member
	for size := 1; size <= 8; size++ {
		members = append(members, Member{ID: fmt.Sprint(size), Topics: []TopicID{id}})
		got := Simple(members, topics)
		lost := 0
		for i, m := range members {
			for _, p := range m.Current[id] {
				if !slices.Contains(got[m.ID][id], p) {
					lost++
				}
			}
			members[i].Current = got[m.ID]
		}
		if newcomer := len(got[fmt.Sprint(size)][id]); lost > newcomer || size == 5 && lost > 0 {
			t.Errorf("member %d got %d partitions, and the others lost %d: %v", size, newcomer, lost, got)
		}
	}
}

func check(t *testing.T, seed uint64, members []Member, topics map[TopicID][]int32, got map[string]Assignment, same bool) {
	t.Helper()
	holders := map[place]int{}
	least, most := 1<<30, 0
	wanted := map[TopicID]bool{}
	for _, m := range members {
		n := 0
		for id, ps := range got[m.ID] {
			for _, p := range ps {
				holders[place{id, p}]++
				n++
			}
			if !slices.Contains(m.Topics, id) || len(slices.Compact(slices.Clone(ps))) != len(ps) {
				t.Errorf("seed %d: %s has %v of %v", seed, m.ID, ps, id)
			}
		}
		least, most = min(least, n), max(most, n)
		if n == 0 {
			t.Errorf("seed %d: %s has nothing of %v", seed, m.ID, got)
		}
		for _, id := range m.Topics {
			wanted[id] = true
		}
	}
	for id, ps := range topics {
		for _, p := range ps {
			if wanted[id] && holders[place{id, p}] == 0 {
				t.Errorf("seed %d: nobody has %v-%d of %v", seed, id, p, got)
			}
			if holders[place{id, p}] != holders[place{id, ps[0]}] {
				t.Errorf("seed %d: the partitions of %v differ in their number of members: %v", seed, id, got)
			}
		}
	}
	if same && most > least+1 {
		t.Errorf("seed %d: from %d to %d partitions: %v", seed, least, most, got)
	}
	if same {
		asKafka := (len(members) + len(holders) - 1) / len(holders)
		for at, n := range holders {
			if n != asKafka {
				t.Errorf("seed %d: %v has %d members, want %d: %v", seed, at, n, asKafka, got)
			}
		}
	}
}

type place struct {
	topic     TopicID
	partition int32
}

// TestSimpleJoinCost: ten times the members and ten times the partitions cost about ten times as much.
func TestSimpleJoinCost(t *testing.T) {
	join := func(memberCount, partitionCount int) (comparisons int, allocations float64) {
		id := TopicID{1}
		topics := map[TopicID][]int32{}
		for p := range int32(partitionCount) {
			topics[id] = append(topics[id], p)
		}
		var members []Member
		for i := range memberCount {
			members = append(members, Member{ID: fmt.Sprint(i), Topics: []TopicID{id}})
		}
		before := Simple(members[1:], topics)
		for i := range members {
			members[i].Current = before[members[i].ID]
		}
		allocations = testing.AllocsPerRun(1, func() {
			s := newSimple(members, topics)
			check(t, 0, members, topics, s.assign(), true)
			comparisons = s.comparisons
		})
		return comparisons, allocations
	}
	comparisons, allocations := join(20, 2000)
	moreComparisons, moreAllocations := join(200, 20_000)
	t.Logf("comparisons %d and %d, allocations %.0f and %.0f", comparisons, moreComparisons, allocations, moreAllocations)
	if moreComparisons > 20*comparisons || moreAllocations > 12*allocations {
		t.Error("the cost grows faster than the group")
	}
}
