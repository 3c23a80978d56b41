package census

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/internal/family"
)

// Kind is a kind of state, and the value of the metrics' label.
type Kind string

// The family of producers and of partitions comes from their topic, and that of connections from their listener.
const (
	Producers        Kind = "producers"
	Groups           Kind = "groups"
	TransactionalIDs Kind = "transactional_ids"
	Partitions       Kind = "partitions"
	Connections      Kind = "connections"
)

// These weights are the fewest bytes that an item took in release 0.6.0, so the gate rejects nothing that fitted into that release.
// Never raise them. The gate comes in time because items are much smaller now, which TestProducersTakeLittleMemory in storage and
// TestAbandonedGroupsTakeLittleMemory in coordinator/group check.
const (
	producerWeight    = 195
	groupWeight       = 400
	offsetTableWeight = 550
	offsetWeight      = 110
)

// These weights are typical sizes. They count for the warning, and not for the gate.
const (
	partitionWeight  = 8000
	connectionWeight = 8000
)

func weightOfGroup(offsets int) int64 {
	if offsets == 0 {
		return groupWeight
	}
	return groupWeight + offsetTableWeight + int64(offsets)*offsetWeight
}

// weightOfTransactionalID doubles the real size, because the gate closes only when the weights fill the whole memory. The other half is
// for buffers, for the garbage collector, and for the ids of a broker that fails.
func weightOfTransactionalID(size int) int64 { return 2 * int64(size) }

type key struct {
	Kind Kind
	Stem string
}

// Family is state that one application has probably created.
type Family struct {
	key
	// Example is one of the ids, topics or listeners.
	Example string
	Items   int
	Weight  int64
	Closed  bool
}

// Name is the pattern of the family's ids, such as "report*".
func (f Family) Name() string { return family.Pattern(f.Stem) }

// Report is the result of a count. Sizes are in bytes.
type Report struct {
	// Limit is the lower of the two memory limits. Without a limit, nothing is counted.
	Limit  int64
	Total  int64
	ByKind map[Kind]int64
	// Large has the large families, the heaviest first.
	Large []Family
}

// Warns reports whether the state weighs more than half of the limit.
func (r *Report) Warns() bool { return r.Total > r.Limit/2 }

// large returns the family of an id, or nil if that family is not large.
func (r *Report) large(kind Kind, id string) *Family {
	if len(r.Large) == 0 {
		return nil
	}
	wanted := key{kind, family.Stem(id)}
	for i := range r.Large {
		if r.Large[i].key == wanted {
			return &r.Large[i]
		}
	}
	return nil
}

func (r *Report) closed(kind Kind, id string) bool {
	f := r.large(kind, id)
	return f != nil && f.Closed
}

// Watches reports whether a group's lag is sampled and examined, which takes several times the memory of the group.
func (r *Report) Watches(groupID string, members int) bool {
	return members > 0 || r.large(Groups, groupID) == nil
}

// WatchesAll reports whether Watches is true for every group.
func (r *Report) WatchesAll() bool {
	return !slices.ContainsFunc(r.Large, func(f Family) bool { return f.Kind == Groups })
}

// tally is a count in progress.
type tally struct {
	byKind   map[Kind]int64
	families map[key]Family
}

func newTally() *tally { return &tally{map[Kind]int64{}, map[key]Family{}} }

func (t *tally) add(kind Kind, id string, items int, weight int64) {
	if items > 0 {
		t.byKind[kind] += weight
		t.addToFamily(Family{key: key{kind, family.Stem(id)}, Example: id, Items: items, Weight: weight})
	}
}

func (t *tally) addToFamily(f Family) {
	if sum, known := t.families[f.key]; known {
		f.Example = min(f.Example, sum.Example)
		f.Items += sum.Items
		f.Weight += sum.Weight
	}
	t.families[f.key] = f
}

func (t *tally) merge(other *tally) {
	for kind, weight := range other.byKind {
		t.byKind[kind] += weight
	}
	for _, f := range other.families {
		t.addToFamily(f)
	}
}

// keepFamiliesAbove leaves the weight of the other families in the totals.
func (t *tally) keepFamiliesAbove(weight int64) {
	kept := map[key]Family{}
	for k, f := range t.families {
		if f.Weight > weight {
			kept[k] = f
		}
	}
	t.families = kept
}

func (t *tally) report(limit, hardLimit int64) *Report {
	r := &Report{Limit: limit, ByKind: t.byKind}
	for _, weight := range t.byKind {
		r.Total += weight
	}
	t.keepFamiliesAbove(limit / 10)
	r.Large = slices.SortedFunc(maps.Values(t.families), func(a, b Family) int {
		return cmp.Or(cmp.Compare(b.Weight, a.Weight), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Stem, b.Stem))
	})
	full := hardLimit > 0 && t.byKind[Producers]+t.byKind[Groups]+t.byKind[TransactionalIDs] > hardLimit
	for i, f := range r.Large {
		hasGate := f.Kind == Producers || f.Kind == Groups || f.Kind == TransactionalIDs
		r.Large[i].Closed = full && hasGate && f.Weight > hardLimit/10
	}
	return r
}
