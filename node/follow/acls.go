package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/broker/source"
	"github.com/gregor-broker/gregor/metadata"
)

// With allow.everyone.if.no.acl.found, a resource is open to all users until it has its first ACL. So leaving an ACL
// out can open a resource, and copying an ACL can close one. No request tells whether the source has that setting.
const allowEveryoneKey = "allow.everyone.if.no.acl.found"

// askACLs asks for the ACLs also if the link copies none, because they name what the source may hide.
func (s *Service) askACLs(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	in.acls, in.aclsErr = from.ACLs(ctx)
	img := s.o.Cluster.Image()
	switch {
	case !link.Access:
		return Part{Name: "ACLs"}, nil
	case errors.Is(in.aclsErr, source.ErrNoAuthorizer):
		return Part{Name: "ACLs", Note: "the source has none"}, nil
	case in.aclsErr != nil:
		part, err := unanswered("ACLs", "DESCRIBE on the cluster", in.aclsErr)
		if err == nil && img.HasCopiedACLs() { // one that was revoked there would let somebody in here
			err = errors.New("Copied ACLs may be out of date: the link has lost DESCRIBE on the cluster.")
		}
		return part, err
	}
	var left []metadata.ACL
	in.access.ACLs, left = aclsToCopy(in.acls, img.ACLs().Select(clusterAllows), s.opensByDefault())
	part := Part{Name: "ACLs", Followed: true}
	if !link.Deletes {
		guards, err := s.guardsOfGoneTopics(ctx, img, from, in.access.ACLs)
		if err != nil {
			in.access.ACLs = nil
			return part, fmt.Errorf("Copied ACLs may be out of date: the source does not say which topics it has deleted: %w", err)
		}
		in.access.ACLs = append(in.access.ACLs, guards...)
	}
	if !s.o.Authorizes {
		part.Note = "stored but NOT enforced: this cluster has no authorizer.class.name"
	} else if len(left) > 0 {
		whose := map[string]bool{}
		for _, a := range left {
			whose[a.Principal] = true
		}
		part.Note = fmt.Sprintf("except %d on the cluster resource, for %s", len(left), some(slices.Collect(maps.Keys(whose))))
	}
	return part, nil
}

// guardsOfGoneTopics returns the ACLs that stay although the source has removed them, because a mirror topic outlives its source's
// topic, and would be open to more users without them. They are narrowed to that topic, so that the removal reaches all others.
func (s *Service) guardsOfGoneTopics(ctx context.Context, img *metadata.Image, from *source.Source, ofSource []metadata.ACL) (kept []metadata.ACL, _ error) {
	stays, covered := map[metadata.ACL]bool{}, map[metadata.ACLResource]bool{}
	for _, a := range ofSource {
		stays[a], covered[a.ACLResource] = true, true
	}
	removed := map[metadata.ACLResource][]metadata.ACLEntry{}
	for _, a := range img.ACLs().All() {
		if a.Type == metadata.ACLTopic && !stays[a] && img.IsCopiedACL(a) {
			removed[a.ACLResource] = append(removed[a.ACLResource], a.ACLEntry)
		}
	}
	if len(removed) == 0 {
		return nil, nil
	}
	// The source is asked again about the topics that it still showed, because it may have deleted one just before it listed the ACLs.
	ifDeleted, view := map[metadata.ID][]metadata.ACL{}, from.View()
	for _, t := range img.Topics() {
		switch guards := guardsOf(t.Name, removed, s.opensByDefault() && !hasACL(covered, t.Name)); {
		case !img.IsShadow(t) || len(guards) == 0:
		case view.ByID[t.ID] == nil:
			kept = append(kept, guards...)
		default:
			ifDeleted[t.ID] = guards
		}
	}
	deleted, err := from.Deleted(ctx, slices.Collect(maps.Keys(ifDeleted)))
	for _, id := range deleted {
		kept = append(kept, ifDeleted[id]...)
	}
	return kept, err
}

// guardsOf narrows the removed DENY entries to a topic, and the ALLOW entries too if the topic would otherwise be open to all users.
func guardsOf(topic string, removed map[metadata.ACLResource][]metadata.ACLEntry, wouldOpen bool) (guards []metadata.ACL) {
	for _, r := range resourcesOf(topic) {
		for _, e := range removed[r] {
			if wouldOpen || e.Permission == metadata.ACLDeny {
				guards = append(guards, metadata.ACL{ACLResource: topicResource(metadata.ACLPatternLiteral, topic), ACLEntry: e})
			}
		}
	}
	return guards
}

// clusterAllows selects the ALLOW ACLs on the cluster. A link never copies one, so an administrator here has added them.
var clusterAllows = metadata.ACLFilter{Type: metadata.ACLCluster, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLOperationAny, Permission: metadata.ACLAllow}

func (s *Service) opensByDefault() bool { return s.o.Authorizes && s.o.Config.Bool(allowEveryoneKey) }

// aclsToCopy leaves out the ALLOW ACLs on the cluster, which would make the source's brokers and administrators
// ours. It keeps the DENY ACLs on the cluster, unless they could lock out this cluster's nodes or administrators.
func aclsToCopy(all, allowedHere []metadata.ACL, opensByDefault bool) (copied, left []metadata.ACL) {
	runsCluster := func(a metadata.ACL) bool {
		return a.Operation == metadata.ACLAll || a.Operation == metadata.ACLClusterAction || a.Operation == metadata.ACLAlter
	}
	protected := map[string]bool{"User:*": true, "User:ANONYMOUS": true}
	for _, a := range allowedHere {
		protected[a.Principal] = protected[a.Principal] || runsCluster(a)
	}
	// The first ACL would close an open cluster to all who rely on the default.
	open := opensByDefault && len(allowedHere) == 0
	copied = []metadata.ACL{}
	for _, a := range all {
		if a.Type != metadata.ACLCluster || a.Permission == metadata.ACLDeny && !open && (!runsCluster(a) || !protected[a.Principal]) {
			copied = append(copied, a)
		} else {
			left = append(left, a)
		}
	}
	return copied, left
}

// openCluster says, unless it returns "", that every user is an administrator here while the source has an
// authorizer. certain says that the source is known to restrict its own cluster resource.
func (s *Service) openCluster(in *inspection) (problem string, certain bool) {
	if !s.opensByDefault() || errors.Is(in.aclsErr, source.ErrNoAuthorizer) || len(s.o.Cluster.Image().ACLs().Select(clusterAllows)) > 0 {
		return "", false
	}
	certain = lacksRight(in.aclsErr) || slices.ContainsFunc(in.acls, func(a metadata.ACL) bool { return a.Type == metadata.ACLCluster })
	return "Every user is an administrator of this cluster, because it has " + allowEveryoneKey + "=true and no ALLOW ACL on the cluster resource. " +
		"The link does not copy the source's. Add such ACLs here for your administrators and nodes (kafka-acls --add --cluster), or turn that setting off.", certain
}

// accessWarnings compares what a topic without ACLs means in the two clusters.
func (s *Service) accessWarnings(link *metadata.Link, in *inspection) (all []string) {
	if problem, certain := s.openCluster(in); problem != "" && (!certain || !link.Access) {
		all = append(all, problem)
	}
	if !s.o.Authorizes || !link.Access {
		return all
	}
	var bare []string
	covered := map[metadata.ACLResource]bool{}
	for _, a := range slices.Concat(in.acls, s.o.Cluster.Image().ACLs().All()) {
		covered[a.ACLResource] = true
	}
	for _, t := range in.topics {
		if !metadata.IsInternal(t.Name) && !hasACL(covered, t.Name) {
			bare = append(bare, t.Name)
		}
	}
	switch {
	case len(bare) == 0:
	case !s.opensByDefault():
		all = append(all, fmt.Sprintf("These topics get no ACL, so only super users can use them here: %s. If the source has no authorizer, or has %s=true, "+
			"add ACLs for their applications here.", some(bare), allowEveryoneKey))
	case !errors.Is(in.aclsErr, source.ErrNoAuthorizer):
		all = append(all, fmt.Sprintf("These topics get no ACL, so every user can use them here, because this cluster has %s=true: %s. "+
			"Check that they are open at the source too.", allowEveryoneKey, some(bare)))
	}
	return all
}

func hasACL(covered map[metadata.ACLResource]bool, topic string) bool {
	return slices.ContainsFunc(resourcesOf(topic), func(r metadata.ACLResource) bool { return covered[r] })
}

// resourcesOf lists the resources whose ACLs apply to a topic.
func resourcesOf(topic string) []metadata.ACLResource {
	all := []metadata.ACLResource{topicResource(metadata.ACLPatternLiteral, topic), topicResource(metadata.ACLPatternLiteral, "*")}
	for n := range len(topic) {
		all = append(all, topicResource(metadata.ACLPatternPrefixed, topic[:n+1]))
	}
	return all
}

func topicResource(pattern metadata.ACLPattern, name string) metadata.ACLResource {
	return metadata.ACLResource{Type: metadata.ACLTopic, Pattern: pattern, Name: name}
}
