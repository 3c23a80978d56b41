package node

import (
	"slices"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/doctor/applications"
	"github.com/gregor-broker/gregor/metadata"
)

// newApplications needs the logs and the group coordinator.
func (n *Node) newApplications(o Options) {
	n.applications = &applications.Service{
		Table: n.clientTable, Incidents: n.incidents, Logs: n.logs, Groups: n.groups, Image: n.image, Calls: n.calls, Now: o.Now, Started: o.Now(),
		MayDescribe: n.mayDescribe, MayUseSubject: n.mayUseSubject,
	}
}

// mayUseSubject writes no audit log.
func (n *Node) mayUseSubject(who auth.Requester, subject string) bool {
	allows := func(o metadata.ACLOperation) bool {
		return n.access.ForeseeSubject(access.ClientOf(who), o, subject).Allowed
	}
	return n.access == nil || slices.ContainsFunc([]metadata.ACLOperation{metadata.ACLRead, metadata.ACLWrite}, allows)
}
