package follow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/broker/source"
	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/metadata"
)

func isForGroup(a metadata.ACL) bool { return strings.HasPrefix(a.Principal, usergroup.Prefix) }

// ignoresGroups reports whether this broker accepts OAuth tokens without applying the ACLs of their groups.
func (s *Service) ignoresGroups() bool {
	return slices.Contains(s.o.GroupsClaims, "") || len(s.o.GroupsClaims) > 0 && len(s.o.Cluster.Image().NodesBefore08()) > 0 // COMPAT(0.7)
}

// groupsClaims returns the distinct claims from which this broker reads groups.
func (s *Service) groupsClaims() []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(s.o.GroupsClaims))), func(claim string) bool { return claim == "" })
}

// ignoredGroupACLs returns the ACLs for groups if a client with a token would not be subject to them on some broker.
func (s *Service) ignoredGroupACLs(acls []metadata.ACL) (ignored, denials []metadata.ACL) {
	if !s.o.Authorizes || !s.ignoresGroups() && !s.o.Cluster.Image().SomeBrokerIgnoresGroups() {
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

// sourceIgnoresGroups reports whether the source's ACLs for groups are known to have no effect there, as in Apache Kafka.
func sourceIgnoresGroups(ctx context.Context, from *source.Source, in *inspection) bool {
	if !slices.ContainsFunc(in.acls, isForGroup) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout/3)
	defer cancel()
	for _, id := range in.view.Brokers {
		if ignores, err := from.IgnoresGroupACLs(ctx, id); err == nil {
			return ignores
		}
	}
	return false
}

// effectiveACLs returns the source's ACLs without those that have no effect there.
func (in *inspection) effectiveACLs() []metadata.ACL {
	if in.sourceIgnoresGroups {
		return slices.DeleteFunc(slices.Clone(in.acls), isForGroup)
	}
	return in.acls
}

// checkGroupDenials holds up new mirror topics and the cutover while the members of a group could use here what the source denies them.
func (s *Service) checkGroupDenials(in *inspection) {
	_, denials := s.ignoredGroupACLs(in.access.ACLs)
	if len(denials) == 0 || in.sourceIgnoresGroups {
		return
	}
	in.unenforced = resourcesWith(denials)
	in.obstacle("The source has DENY ACLs for %s, which not all brokers here would enforce, so their topics get no new mirror. "+
		"Run gregor 0.8.0 or later with %s on all nodes, or remove those ACLs at the source.", principalsOf(denials), usergroup.ClaimSetting)
}

// groupWarnings names what the link cannot check, because it does not know the members of a group in either cluster.
func (s *Service) groupWarnings(in *inspection) (all []string) {
	claims := s.groupsClaims()
	if len(claims) == 0 {
		return nil
	}
	if slices.ContainsFunc(in.access.ACLs, isForGroup) {
		all = append(all, fmt.Sprintf("The source has ACLs for groups, and this cluster reads groups from the claim %s. Check that the source reads the "+
			"same claim. Otherwise users can read, and with --forward write, what the source denies them.", some(claims)))
	}
	grants := s.o.Cluster.Image().ACLs().Select(clusterAllows)
	var denials []metadata.ACL
	for _, a := range in.access.ACLs {
		mayOverlap := func(grant metadata.ACL) bool { return runsCluster(grant) && (isForGroup(grant) || isForGroup(a)) }
		if a.Type == metadata.ACLCluster && runsCluster(a) && slices.ContainsFunc(grants, mayOverlap) {
			denials = append(denials, a)
		}
	}
	if len(denials) > 0 {
		all = append(all, fmt.Sprintf("The link copies the source's DENY ACLs on the cluster for %s. They also bind this cluster's administrators, "+
			"except for super users. If that locks you out, remove those ACLs at the source.", principalsOf(denials)))
	}
	return all
}
