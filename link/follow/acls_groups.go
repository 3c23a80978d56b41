package follow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

func isForGroup(a metadata.ACL) bool { return strings.HasPrefix(a.Principal, usergroup.Prefix) }

func forGroups(acls []metadata.ACL) []metadata.ACL {
	return slices.DeleteFunc(slices.Clone(acls), func(a metadata.ACL) bool { return !isForGroup(a) })
}

// ignoresGroups reports whether this broker accepts OAuth tokens without applying the ACLs of their groups.
func (s *Service) ignoresGroups() bool {
	return slices.Contains(s.o.GroupsClaims, "")
}

// groupsClaims returns the distinct claims from which this broker reads groups.
func (s *Service) groupsClaims() []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(s.o.GroupsClaims))), func(claim string) bool { return claim == "" })
}

// ignoredGroupACLs returns the ACLs for groups if a client with a token would not be subject to them on some broker.
func (s *Service) ignoredGroupACLs(acls []metadata.ACL) []metadata.ACL {
	if !s.o.Authorizes || !s.ignoresGroups() && !s.o.Cluster.Image().SomeBrokerIgnoresGroups() {
		return nil
	}
	return forGroups(acls)
}

// askGroupSupport asks the first broker of the source that responds, if the source has ACLs for groups.
func askGroupSupport(ctx context.Context, from *source.Source, in *inspection) (support source.GroupSupport, err error) {
	if !slices.ContainsFunc(in.acls, isForGroup) {
		return support, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout/3)
	defer cancel()
	for _, id := range in.view.Brokers {
		if support, err = from.GroupSupport(ctx, id); err == nil {
			break
		}
	}
	return support, err
}

// effectiveACLs returns the source's ACLs without those that have no effect there.
func (in *inspection) effectiveACLs() []metadata.ACL {
	if in.groupSupport.Ignored {
		return slices.DeleteFunc(slices.Clone(in.acls), isForGroup)
	}
	return in.acls
}

// ignoredDenials are the source's DENY ACLs for groups that bind the members there, but would not bind them here.
func (s *Service) ignoredDenials(in *inspection) []metadata.ACL {
	if in.groupSupport.Ignored {
		return nil
	}
	return slices.DeleteFunc(s.ignoredGroupACLs(in.access.ACLs), func(a metadata.ACL) bool { return a.Permission != metadata.ACLDeny })
}

func describeIgnoredDenials(denials []metadata.ACL) string {
	return fmt.Sprintf("The source's DENY ACLs for %s have NO effect here, so the link copies no new topic that they protect, and does not cut over. "+
		"To enforce these ACLs, set %s on all nodes. If the source ignores groups too, as Kafka's authorizer does, "+
		"grant the link's user DESCRIBE_CONFIGS on the source cluster instead.", principalsOf(denials), usergroup.ClaimSetting)
}

// groupsRisk finds a reason why one of the source's ACLs for groups could apply to other clients on this broker than at the source.
// concerns selects the ACLs that matter to the caller.
func (s *Service) groupsRisk(c *aclComparison, concerns func(metadata.ACL) bool) (_ risk, found bool) {
	if len(c.ForGroups) == 0 || len(s.o.GroupsClaims) == 0 { // only tokens have groups
		return risk{}, false
	}
	claims := s.groupsClaims()
	for _, a := range c.ForGroups {
		var cause string
		switch {
		case !concerns(a):
			continue
		case a.Permission == metadata.ACLDeny && s.ignoresGroups():
			cause = "ignores the groups in tokens"
		case len(claims) == 0 || slices.Equal(claims, c.GroupsClaims):
			continue
		case len(c.GroupsClaims) == 0:
			cause = fmt.Sprintf("reads groups from the claim %s, and the source does not tell its claim", some(claims))
		default:
			cause = fmt.Sprintf("reads groups from the claim %s, and the source from %s", some(claims), some(c.GroupsClaims))
		}
		return risk{riskDifferentGroups, fmt.Sprintf("The source has an ACL on writes for %s, but broker %d %s", a.Principal, s.o.NodeID, cause)}, true
	}
	return risk{}, false
}

// groupWarnings names what the link cannot check, because it does not know the members of a group in either cluster.
func (s *Service) groupWarnings(in *inspection) (all []string) {
	claims := s.groupsClaims()
	if len(claims) == 0 {
		return nil
	}
	if slices.ContainsFunc(in.access.ACLs, isForGroup) && !slices.Equal(claims, in.groupSupport.Claims) {
		all = append(all, fmt.Sprintf("The source has ACLs for groups, and this cluster reads groups from the claim %s. Check that the source reads the "+
			"same claim. Otherwise users can read what the source denies them.", some(claims)))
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
