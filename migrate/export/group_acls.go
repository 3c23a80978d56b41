package export

import (
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// warnOfGroupACLs names the ACLs that Kafka stores, but that its authorizer never matches.
func (p *plan) warnOfGroupACLs() {
	byPermission := map[metadata.ACLPermission][]string{}
	for _, acl := range p.img.ACLs().ForGroups() {
		text := fmt.Sprintf("%s on %s %q for %q", acl.Operation, acl.Type, acl.Name, acl.Principal)
		byPermission[acl.Permission] = append(byPermission[acl.Permission], text)
	}
	const warning = "Kafka ignores ACLs for groups, so these ACLs %s: %s. Add the same ACLs for the members."
	if denying := byPermission[metadata.ACLDeny]; denying != nil {
		p.warn(warning, "deny nothing there, which can open their resources", transfer.List(denying))
	}
	if allowing := byPermission[metadata.ACLAllow]; allowing != nil {
		p.warn(warning, "allow nothing there", transfer.List(allowing))
	}
}
