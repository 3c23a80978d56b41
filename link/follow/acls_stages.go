package follow

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
)

// In a migration in stages, the first link copies all ACLs, and then both clusters change them. An ACL belongs to the cluster that owns
// its topics. So a later link has the last word only on the ACLs that apply to its topics and to none of this cluster's own topics.
// Any other ACL of an earlier link stays as it is here, and is reported if the clusters disagree on it.

// mergeEarlierLinks applies that rule to the ACLs that are to be copied, and returns the notes for the operator.
func mergeEarlierLinks(img *metadata.Image, link *metadata.Link, in *inspection) (notes []string) {
	ofEarlierLink := func(a metadata.ACL) bool { return img.IsACLOfEarlierLink(a, link.Cluster) && !img.IsCopiedACL(a) }
	here := img.ACLs().All()
	if !slices.ContainsFunc(in.access.ACLs, ofEarlierLink) && !slices.ContainsFunc(here, ofEarlierLink) {
		return nil
	}
	own, followed := map[metadata.ACLResource]bool{}, map[metadata.ACLResource]bool{}
	mark := func(resources map[metadata.ACLResource]bool, topic string) {
		for _, r := range resourcesOf(topic) {
			resources[r] = true
		}
	}
	for _, t := range img.Topics() {
		if !t.Internal && !img.IsShadow(t) {
			mark(own, t.Name)
		}
	}
	for _, t := range in.topics {
		mark(followed, t.Name)
	}
	isHere, isThere := setOf(here), setOf(in.access.ACLs)
	var notCopied, notRemoved []metadata.ACL
	for _, a := range here {
		switch {
		case isThere[a] || !followed[a.ACLResource] || !ofEarlierLink(a):
		case own[a.ACLResource]:
			notRemoved = append(notRemoved, a)
		default:
			in.access.Revoked = append(in.access.Revoked, a)
		}
	}
	in.access.ACLs = slices.DeleteFunc(in.access.ACLs, func(a metadata.ACL) bool {
		skipped := !isHere[a] && ofEarlierLink(a) && (own[a.ACLResource] || !followed[a.ACLResource])
		if skipped {
			notCopied = append(notCopied, a)
		}
		return skipped
	})
	if len(notCopied) > 0 {
		notes = append(notes, fmt.Sprintf("except %d that were removed here after an earlier cutover, for %s", len(notCopied), principalsOf(notCopied)))
	}
	if len(notRemoved) > 0 {
		notes = append(notes, fmt.Sprintf("CHECK %d that the source has removed, which stay because they also apply to this cluster's own topics, for %s",
			len(notRemoved), principalsOf(notRemoved)))
	}
	return notes
}

func setOf(acls []metadata.ACL) map[metadata.ACL]bool {
	set := make(map[metadata.ACL]bool, len(acls))
	for _, a := range acls {
		set[a] = true
	}
	return set
}

func principalsOf(acls []metadata.ACL) string {
	whose := map[string]bool{}
	for _, a := range acls {
		whose[a.Principal] = true
	}
	return some(slices.Collect(maps.Keys(whose)))
}
