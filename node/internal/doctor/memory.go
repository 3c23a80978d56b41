package doctor

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/census"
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
		if kind.resource != metadata.ACLCluster {
			found.About = append(found.About, resource{kind.resource, f.Example})
		}
	}
}
