package follow

import (
	"strings"

	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/metadata"
)

func isForGroup(a metadata.ACL) bool { return strings.HasPrefix(a.Principal, usergroup.Prefix) }

// ignoredGroupACLs returns the ACLs for groups if a client with a token would not be subject to them here.
func (s *Service) ignoredGroupACLs(acls []metadata.ACL) (ignored, denials []metadata.ACL) {
	if !s.o.Authorizes || s.o.IgnoresGroups == nil || !s.o.IgnoresGroups() {
		return nil, nil
	}
	for _, a := range acls {
		if !isForGroup(a) {
			continue
		}
		ignored = append(ignored, a)
		if a.Permission == metadata.ACLDeny {
			denials = append(denials, a)
		}
	}
	return ignored, denials
}

// checkGroupDenials holds up new mirror topics and the cutover while the members of a group could use here what the source denies them.
func (s *Service) checkGroupDenials(in *inspection) {
	_, denials := s.ignoredGroupACLs(in.access.ACLs)
	if len(denials) == 0 {
		return
	}
	in.unenforced = resourcesWith(denials)
	in.obstacle("The source has DENY ACLs for %s, which broker %d would not enforce, so their topics get no new mirror. "+
		"Run gregor 0.8.0 or later with %s on all nodes, or remove those ACLs at the source.", principalsOf(denials), s.o.NodeID, usergroup.ClaimSetting)
}
