package controller

import (
	"slices"

	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

var allBrokers = metadata.ConfigResource{Type: metadata.ConfigBroker}

// altersTopicRules says whether a request sets or deletes a topic rule.
func altersTopicRules(alterations []metadata.ConfigAlteration) bool {
	return slices.ContainsFunc(alterations, func(a metadata.ConfigAlteration) bool {
		return a.Resource == allBrokers && slices.ContainsFunc(a.Ops, func(op metadata.ConfigOp) bool { return topicrule.IsKey(op.Key) })
	})
}
