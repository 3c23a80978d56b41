package doctor

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/broker/census"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/family"
	"github.com/gregor-broker/gregor/metadata"
)

// familyKinds has the words for a family's items, and the type of resource that its name reveals.
var familyKinds = map[census.Kind]struct {
	items    string
	resource metadata.ACLResourceType
}{
	census.Producers:        {"producer entries for the topics", metadata.ACLTopic},
	census.Groups:           {"groups named", metadata.ACLGroup},
	census.TransactionalIDs: {"transactional ids named", metadata.ACLTransactionalID},
	census.Partitions:       {"partitions of the topics", metadata.ACLTopic},
	census.Connections:      {"connections at the listeners", metadata.ACLCluster},
}

func (e *exam) checkMemory(context.Context) {
	r := e.Census()
	if !r.Warns() {
		return
	}
	total := fmt.Sprintf("All state weighs %d%% of the memory limit of %d MiB.", r.Total*100/r.Limit, r.Limit>>20)
	if len(r.Large) == 0 {
		var shares []string
		for _, kind := range census.Kinds {
			shares = append(shares, fmt.Sprintf("%s %d%%", kind, r.ByKind[kind]*100/r.Limit))
		}
		e.report(diagnosis.Warning, "memory", "Broker %d keeps much state for its memory limit", e.NodeID).
			detail("%s By kind: %s.", total, strings.Join(shares, ", ")).cure(census.GeneralCure)
	}
	for _, f := range r.Large {
		kind := familyKinds[f.Kind]
		severity, effect := diagnosis.Warning, ""
		if f.Closed {
			severity, effect = diagnosis.Error, ", and rejects new ones"
		}
		found := e.report(severity, "memory", "Broker %d keeps %d %s %s%s", e.NodeID, f.Items, kind.items, quoted(f.Name()), effect).
			detail("%s This family weighs %d%%, and includes %s.", total, f.Weight*100/r.Limit, quoted(f.Example)).cure("%s", f.Kind.Cure())
		if name := e.creatorOf(f); name != "" {
			found.of(name).Detail += " It probably comes from the application " + quoted(name) + "."
		}
		if kind.resource != metadata.ACLCluster {
			found.About = append(found.About, resource{kind.resource, f.Example})
		}
	}
}

// creatorOf returns the application that has most likely created a family, or "" if no client of this broker fits.
func (e *exam) creatorOf(f census.Family) (name string) {
	var highest int64
	for _, a := range clients.Applications(clients.Merge(e.Applications.Table.Rows(clients.Filter{}))) {
		if score := contribution(a, f); score > highest {
			name, highest = a.Name, score
		}
	}
	return name
}

// contribution ranks the applications that may have created a family.
func contribution(a clients.Application, f census.Family) int64 {
	count := func(verb clients.Verb, stem string) (sum int64) {
		for _, r := range a.Of(verb) {
			if family.Stem(cmp.Or(r.Example, r.Object)) == stem {
				sum += r.Count
			}
		}
		return sum
	}
	switch f.Kind {
	case census.Producers:
		return min(count(clients.Writes, f.Stem), count(clients.Requests, "InitProducerId"))
	case census.Groups:
		return count(clients.UsesGroup, f.Stem)
	case census.TransactionalIDs:
		return count(clients.UsesTransactionalID, f.Stem)
	case census.Partitions:
		return count(clients.Writes, f.Stem) + count(clients.Reads, f.Stem)
	case census.Connections:
		return int64(a.Sum(clients.Connects).Open)
	}
	return 0
}
