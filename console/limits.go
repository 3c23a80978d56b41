package console

import (
	"slices"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/metadata"
)

// Brokers silently leave out what ACLs hide. A page says so, and calls no list empty that the viewer may see only a part of.
// That depends on the ACLs alone, so it does not tell whether anything is hidden.

// scope is all resources of a type, with the permission that shows them and the sentence for a viewer who lacks it for some.
type scope struct {
	operation metadata.ACLOperation
	kind      metadata.ACLResourceType
	sentence  string
}

var (
	allTopics       = scope{metadata.ACLDescribe, metadata.ACLTopic, "Only the topics that you may describe are included."}
	allRecords      = scope{metadata.ACLRead, metadata.ACLTopic, "Only the topics that you may read are included."}
	allGroups       = scope{metadata.ACLDescribe, metadata.ACLGroup, "Only the groups that you may describe are included."}
	allTransactions = scope{metadata.ACLDescribe, metadata.ACLTransactionalID, "Only the transactional ids that you may describe are included."}
	wholeCluster    = scope{metadata.ACLDescribe, metadata.ACLCluster, "Only users who may describe the cluster see errors."}
)

func (v *visit) allows(s scope) bool {
	allowed, known := v.scopes.Load(s)
	if !known {
		allowed = v.site.o.AllowsAll == nil || v.site.o.AllowsAll(v.who, s.operation, s.kind)
		v.scopes.Store(s, allowed)
	}
	return allowed.(bool)
}

// covers says whether the viewer sees all of a scope, and names the limit on the page otherwise.
func (v *visit) covers(s scope) bool {
	if !v.allows(s) {
		v.limit(s.sentence)
	}
	return v.allows(s)
}

// coversGroups is covers for the list of groups, which is also complete for a viewer who may describe the cluster.
func (v *visit) coversGroups() bool { return v.allows(wholeCluster) || v.covers(allGroups) }

func (v *visit) limit(sentence string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !slices.Contains(v.limits, sentence) {
		v.limits = append(v.limits, sentence)
	}
}

func (v *visit) isLimited() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.limits) > 0
}

// tellCoverage names on the page what a report of clients lacks.
func (v *visit) tellCoverage(c clients.Coverage) {
	for _, gap := range (clients.Coverage{Missing: c.Missing}).Gaps() {
		v.notice("%s", gap)
	}
	for _, gap := range (clients.Coverage{OwnOnly: c.OwnOnly}).Gaps() {
		v.limit(gap)
	}
}
