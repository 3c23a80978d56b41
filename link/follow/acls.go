package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// With allow.everyone.if.no.acl.found, a resource is open to all users until it has its first ACL. So leaving an ACL
// out can open a resource, and copying an ACL can close one. No request tells whether the source has that setting.
const allowEveryoneKey = "allow.everyone.if.no.acl.found"

// askACLs asks for the ACLs also if the link copies none, because they name what the source may hide.
func (s *Service) askACLs(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	in.acls, in.aclsErr = from.ACLs(ctx)
	img := s.o.Cluster.Image()
	if link.Access && in.hasAuthorizer() {
		in.authorizerErr = checkAuthorizerSettings(img)
	}
	switch {
	case !link.Access:
		return Part{Name: aclsPart}, nil
	case errors.Is(in.aclsErr, source.ErrNoAuthorizer):
		return Part{Name: aclsPart, Note: noACLsNote}, nil
	case in.authorizerErr != nil:
		in.aclsUnknown = true
		return Part{Name: aclsPart, Note: "needs authorizer.class.name on all nodes"}, in.authorizerErr
	case in.aclsErr != nil:
		part, err := unavailablePart(aclsPart, "DESCRIBE on the cluster", in.aclsErr)
		if err == nil && img.HasCopiedACLs() { // one that was revoked there would let somebody in here
			err = errors.New("Copied ACLs may be out of date: the link has lost DESCRIBE on the cluster.")
		}
		in.aclsUnknown = err != nil
		return part, err
	}
	in.groupSupport, in.groupSupportErr = askGroupSupport(ctx, from, in)
	var left []metadata.ACL
	in.access.ACLs, left = aclsToCopy(in.acls, img.ACLs().Select(clusterAllows), s.opensByDefault())
	notes := mergeEarlierLinks(img, link, in)
	part := Part{Name: aclsPart, Followed: true}
	if !link.Deletes {
		if err := s.closeGoneTopics(ctx, img, from, in); err != nil {
			in.access.ACLs, in.aclsUnknown = nil, true
			return part, fmt.Errorf("Copied ACLs may be out of date: the source does not say which topics it has deleted: %w", err)
		}
	}
	if len(left) > 0 {
		notes = slices.Insert(notes, 0, fmt.Sprintf("except %d on the cluster resource, for %s", len(left), principalsOf(left)))
	}
	if ignored := s.ignoredGroupACLs(in.access.ACLs); len(ignored) > 0 {
		notes = append(notes, fmt.Sprintf("those for %s are stored but NOT enforced: see gregor doctor", principalsOf(ignored)))
	}
	if part.Note = strings.Join(notes, "; "); !s.o.Authorizes {
		part.Note = "stored but NOT enforced: authorizer.class.name is empty in this cluster"
	}
	return part, nil
}

// lacksACLs says that a new mirror topic must wait, because it could be open to users who may not read it at the source.
func (s *Service) lacksACLs(in *inspection, topic string) bool {
	allowsAll := !s.o.Authorizes && !s.lacksAuthorizerSetting() && in.authorizerErr == nil // by the operator's choice
	return !allowsAll && !metadata.IsInternal(topic) && (in.aclsUnknown || len(in.uncopied) > 0 && protects(in.uncopied, topic))
}

// protects is hasACL, and also counts the ACLs of subjects for the topic that has all schemas.
func protects(resources map[metadata.ACLResource]bool, topic string) bool {
	if topic == metadata.SchemasTopic {
		for r := range resources {
			if r.Type == metadata.ACLTopic && strings.HasPrefix(r.Name, topic+"/") {
				return true
			}
		}
	}
	return hasACL(resources, topic)
}

// aclChanges says what a sync would do with this cluster's ACLs. If the source's ACLs are unknown, all are kept.
func aclChanges(img *metadata.Image, wanted metadata.SourceAccess) (added, kept, removed []metadata.ACL) {
	missing, revoked := setOf(wanted.ACLs), setOf(wanted.Revoked)
	for _, a := range img.ACLs().All() {
		if !missing[a] && wanted.ACLs != nil && (img.IsCopiedACL(a) || revoked[a]) {
			removed = append(removed, a)
		} else {
			kept = append(kept, a)
		}
		delete(missing, a)
	}
	return slices.Collect(maps.Keys(missing)), kept, removed
}

func resourcesWith(acls ...[]metadata.ACL) map[metadata.ACLResource]bool {
	resources := map[metadata.ACLResource]bool{}
	for _, a := range slices.Concat(acls...) {
		resources[a.ACLResource] = true
	}
	return resources
}

// differingResources lists the resources whose ACLs here are not yet what the link is to make of them.
func differingResources(img *metadata.Image, wanted metadata.SourceAccess) map[metadata.ACLResource]bool {
	added, _, removed := aclChanges(img, wanted)
	return resourcesWith(added, removed)
}

// denyReading closes a mirror topic that is gone at the source, when the source's ACLs no longer protect its records: they were
// removed with the topic, or are meant for a later topic with that name. It leaves DELETE to the other ACLs.
var denyReading = metadata.ACLEntry{Principal: "User:*", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLDeny}

// closeGoneTopics adds denyReading to the ACLs that are copied, for each gone mirror topic that they could open to more users.
func (s *Service) closeGoneTopics(ctx context.Context, img *metadata.Image, from *source.Source, in *inspection) error {
	deny := func(t *metadata.Topic) {
		in.closed = append(in.closed, t)
		in.access.ACLs = append(in.access.ACLs, metadata.ACL{ACLResource: topicResource(metadata.ACLPatternLiteral, t.Name), ACLEntry: denyReading})
	}
	var unconfirmed []metadata.ID
	opens := s.opensTopic(img, in.access)
	for _, t := range img.Topics() {
		switch {
		case !img.IsShadow(t) || t.Internal || !opens(t.Name):
		case t.Gone && in.view.ByID[t.ID] == nil:
			deny(t)
		default: // the source may have deleted the topic just before it listed the ACLs
			unconfirmed = append(unconfirmed, t.ID)
		}
	}
	deleted, err := from.Deleted(ctx, unconfirmed)
	for _, id := range deleted {
		deny(img.TopicByID(id))
	}
	return err
}

// opensTopic returns a function that reports whether copying the source's ACLs could let more users read a topic. That is also so for a
// topic with denyReading, which therefore stays closed.
func (s *Service) opensTopic(img *metadata.Image, ofSource metadata.SourceAccess) func(topic string) bool {
	onReading := func(acls []metadata.ACL, permission metadata.ACLPermission) []metadata.ACL {
		return slices.DeleteFunc(slices.Clone(acls), func(a metadata.ACL) bool {
			return a.Permission != permission || a.Operation != metadata.ACLRead && a.Operation != metadata.ACLAll
		})
	}
	added, kept, removed := aclChanges(img, ofSource)
	widened := resourcesWith(onReading(added, metadata.ACLAllow), onReading(removed, metadata.ACLDeny))
	reduced, covered := resourcesWith(removed), resourcesWith(added, kept)
	return func(topic string) bool {
		return len(widened)+len(reduced) > 0 && (hasACL(widened, topic) || s.opensByDefault() && hasACL(reduced, topic) && !hasACL(covered, topic))
	}
}

// checkClosed holds a cutover up for one more look if a closed topic was deleted here meanwhile. Its successor would stay closed.
func (in *inspection) checkClosed(img *metadata.Image) {
	for _, t := range in.closed {
		if now := img.TopicByID(t.ID); now == nil || !now.Gone {
			in.obstacle("The ACLs of %s are not up to date yet.", t.Name)
		}
	}
}

// closedWarnings names the topics that stay closed after a cutover.
func closedWarnings(img *metadata.Image) []string {
	var names []string
	for _, a := range img.ACLs().All() {
		if a.ACLEntry == denyReading && a.ACLResource == topicResource(metadata.ACLPatternLiteral, a.Name) && img.IsCopiedACL(a) {
			names = append(names, a.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"Only super users can read these topics, which were deleted or closed at the source: " + first(maxProblems, names) + ". To open one, " +
		"check its other ACLs, and run `gregor kafka-acls --remove --deny-principal 'User:*' --operation Read --topic NAME`."}
}

// clusterAllows selects the ALLOW ACLs on the cluster. A link never copies one, so an administrator here has added them.
var clusterAllows = metadata.ACLFilter{Type: metadata.ACLCluster, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLOperationAny, Permission: metadata.ACLAllow}

func (s *Service) opensByDefault() bool { return s.o.Authorizes && s.o.Config.Bool(allowEveryoneKey) }

func runsCluster(a metadata.ACL) bool {
	return a.Operation == metadata.ACLAll || a.Operation == metadata.ACLClusterAction || a.Operation == metadata.ACLAlter
}

// aclsToCopy leaves out the ALLOW ACLs on the cluster, which would make the source's brokers and administrators
// ours. It keeps the DENY ACLs on the cluster, unless they could lock out this cluster's nodes or administrators.
func aclsToCopy(all, allowedHere []metadata.ACL, opensByDefault bool) (copied, left []metadata.ACL) {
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
	if denials := s.ignoredDenials(in); len(denials) > 0 {
		all = append(all, describeIgnoredDenials(denials))
	}
	all = append(all, s.groupWarnings(in)...)
	var bare []string
	covered := resourcesWith(in.acls, s.o.Cluster.Image().ACLs().All())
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
