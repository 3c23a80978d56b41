package node

import (
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/validation"
)

// newValidation connects schema validation with the registry.
func (n *Node) newValidation(o *Options) *validation.Service {
	options := validation.Options{
		Registry: n.registry, Incidents: n.incidents, MemoryLimit: o.MemoryLimit, Log: n.log,
		SchemasTopicID: func() (id metadata.ID) {
			if t := n.image().Topic(metadata.SchemasTopic); t != nil {
				id = t.ID
			}
			return id
		},
	}
	if n.access != nil {
		options.MayReadSubject = func(client access.Client, subject string) bool {
			return n.access.ForeseeSubject(client, metadata.ACLRead, subject).Allowed
		}
	}
	return validation.New(options)
}
