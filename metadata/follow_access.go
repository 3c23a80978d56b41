package metadata

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// keyCopied remembers which ACLs, quotas and settings of groups came from the source. Only those go when they go there.
	keyCopied = "follow_copied"
	// keyLeft is what keyCopied was when links were removed after their cutovers. It shows a later link from the same source
	// in which of the two clusters an ACL was removed meanwhile.
	keyLeft = "follow_left"
	// MaxCopiedAccess bounds the ACLs and quotas of a source, so that one value can list them.
	MaxCopiedAccess = 30_000
)

// copiedRecord has a sorted list of digests.
type copiedRecord struct {
	V       int      `json:"v"`
	Digests []string `json:"digests"`
	// Cluster is the id of the source, in keyLeft.
	Cluster string `json:"cluster,omitempty"`
}

func (r copiedRecord) version() int { return r.V }

func (r copiedRecord) has(digest string) bool { return inSorted(r.Digests, digest) }

// HasCopiedACLs says whether an ACL that came from the source is here.
func (i *Image) HasCopiedACLs() bool {
	return len(i.follow.copied.Digests) > 0 && slices.ContainsFunc(i.acls.All(), func(a ACL) bool { return i.follow.copied.has(digestOf(a)) })
}

// IsCopiedACL says whether the link has added an ACL.
func (i *Image) IsCopiedACL(a ACL) bool { return i.follow.copied.has(digestOf(a)) }

// IsACLOfEarlierLink says whether a link from a source had copied an ACL, and was removed after its cutover.
func (i *Image) IsACLOfEarlierLink(a ACL, source string) bool {
	left := i.follow.left
	return len(left.Digests) > 0 && left.Cluster == source && left.has(digestOf(a))
}

// rememberCopied adds what the link has copied to keyLeft. Another source's list, or one that would grow too long, is replaced.
func rememberCopied(img *Image) Change {
	next := copiedRecord{V: 1, Digests: img.follow.copied.Digests, Cluster: img.Link().Cluster}
	if left := img.follow.left; left.Cluster == next.Cluster {
		if all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(left.Digests, next.Digests)))); len(all) <= MaxCopiedAccess {
			next.Digests = all
		}
	}
	return Change{Op: Op{Kind: OpPut, Key: keyLeft, Value: encode(next)}, Expect: Unchecked}
}

func digestOf(aclOrEntity any) string {
	sum := sha256.Sum256(encode(aclOrEntity))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// SourceAccess is all ACLs, quotas and settings of groups of the source. What is nil was not to be had, and changes nothing.
type SourceAccess struct {
	ACLs []ACL
	// Revoked are ACLs of an earlier link that are to be removed, because the source no longer has them.
	Revoked []ACL `json:",omitempty"`
	Quotas  []QuotaAlteration
	// Groups has the settings by group. The caller has validated them.
	Groups map[string]map[string]string
	// Credentials are the source's SCRAM credentials. They are not copied, but remembered for Image.SourceUser.
	Credentials []ScramID `json:"Credentials"`
}

// SyncAccess decides on making the copied ACLs and quotas those of the source. The outcome names the
// first that cannot be stored here; the others are stored all the same.
func SyncAccess(img *Image, link string, source SourceAccess) (Outcome, []Plan) {
	switch l := img.Link(); {
	case !l.Copies() || l.ID != link:
		return Outcome{kerr.InvalidUpdateVersion, "The link does not copy now."}, nil
	case len(source.ACLs)+len(source.Quotas)+len(source.Groups) > MaxCopiedAccess:
		return Outcome{kerr.PolicyViolation, fmt.Sprintf("The source has more than %d ACLs, quotas and groups with settings.", MaxCopiedAccess)}, nil
	}
	s, plans := accessPlans(img, source)
	// The list comes first and keeps what is about to go, so that a controller that dies in between forgets nothing.
	if digests := slices.Sorted(maps.Keys(s.copied)); !slices.Equal(digests, img.follow.copied.Digests) {
		list := Change{Op: Op{Kind: OpPut, Key: keyCopied, Value: encode(copiedRecord{V: 1, Digests: digests})}, Expect: Unchecked}
		plans = slices.Insert(plans, 0, Plan{Commit: []Change{list}})
	}
	return s.outcome, append(sourceUsersPlans(img, source.Credentials), plans...)
}

// accessSync is one comparison of ACLs and quotas.
type accessSync struct {
	img *Image
	// copied are the digests of what came from the source and is here before or after.
	copied  map[string]bool
	outcome Outcome
}

func accessPlans(img *Image, source SourceAccess) (*accessSync, []Plan) {
	s := &accessSync{img: img, copied: map[string]bool{}}
	return s, slices.Concat(s.acls(source.ACLs, source.Revoked), s.quotas(source.Quotas), s.groups(source.Groups))
}

// cameFromSource says so of something that is here, and keeps it in the list.
func (s *accessSync) cameFromSource(aclOrEntity any) bool {
	digest := digestOf(aclOrEntity)
	if s.img.follow.copied.has(digest) {
		s.copied[digest] = true
	}
	return s.copied[digest]
}

func (s *accessSync) reject(err *kerr.Error, message string) {
	if s.outcome.Err == nil {
		s.outcome = Outcome{err, message}
	}
}

func (s *accessSync) acls(source, revoked []ACL) []Plan {
	change := aclChange{img: s.img}
	missing, isRevoked := map[ACL]bool{}, map[ACL]bool{}
	for _, a := range source {
		missing[a] = true
	}
	for _, a := range revoked {
		isRevoked[a] = true
	}
	var removed []ACL
	for _, a := range s.img.acls.All() {
		if (s.cameFromSource(a) || isRevoked[a]) && source != nil && !missing[a] {
			removed = append(removed, a)
		}
		delete(missing, a)
	}
	// Resources are written one at a time, in the order of their first change. A new DENY may replace what else protects a topic.
	denyFirst := func(a, b ACL) int { return cmp.Or(cmp.Compare(a.Permission, b.Permission), a.Compare(b)) }
	for _, a := range slices.SortedFunc(maps.Keys(missing), denyFirst) {
		if err, message := aclProblem(s.img, a); err != nil {
			s.reject(err, fmt.Sprintf("An ACL of %s for %s: %s", a.Principal, a.Name, message))
			continue
		}
		entries := change.of(a.ACLResource)
		n, _ := slices.BinarySearchFunc(*entries, a.ACLEntry, ACLEntry.compare)
		*entries = slices.Insert(*entries, n, a.ACLEntry)
		s.copied[digestOf(a)] = true
		change.count++
	}
	for _, a := range removed {
		entries := change.of(a.ACLResource)
		n, _ := slices.BinarySearchFunc(*entries, a.ACLEntry, ACLEntry.compare)
		*entries = slices.Delete(*entries, n, n+1)
		change.count++
	}
	plans := change.plans()
	if why := exceedsACLLimits(s.img, plans); why != "" {
		s.reject(kerr.PolicyViolation, why)
		return nil
	}
	return plans
}

// quotas leaves an entity alone that has quotas of this cluster's own.
func (s *accessSync) quotas(source []QuotaAlteration) (plans []Plan) {
	wanted := map[QuotaEntity]*QuotaEntry{}
	for _, a := range source {
		next, problem := nextQuotas(Empty(), distinct(a.Entity), a.Ops, func(string) bool { return true })
		if problem != "" {
			s.reject(kerr.InvalidRequest, "A quota of "+entityText(a.Entity)+": "+problem)
			continue
		}
		wanted[next.Entity] = next
	}
	for _, old := range s.img.quotas.All() {
		switch {
		case !s.cameFromSource(old.Entity):
			delete(wanted, old.Entity)
		case source != nil && wanted[old.Entity] == nil:
			wanted[old.Entity] = &QuotaEntry{Entity: old.Entity}
		}
	}
	for entity, next := range wanted {
		if change, differs := putQuotas(s.img, next); differs {
			s.copied[digestOf(entity)] = true
			plans = append(plans, Plan{Commit: []Change{change}})
		}
	}
	return plans
}

// groups leaves a group alone that has settings of this cluster's own.
func (s *accessSync) groups(source map[string]map[string]string) (plans []Plan) {
	wanted := map[string]map[string]string{}
	maps.Copy(wanted, source)
	for _, r := range s.img.ConfigResources(ConfigGroup) {
		switch {
		case !s.cameFromSource(r):
			delete(wanted, r.Name)
		case source != nil && wanted[r.Name] == nil:
			wanted[r.Name] = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if r := (ConfigResource{Type: ConfigGroup, Name: name}); name != "" && !maps.Equal(s.img.Config(r), wanted[name]) {
			s.copied[digestOf(r)] = true
			plans = append(plans, Plan{Commit: []Change{putConfig(s.img, r, wanted[name])}})
		}
	}
	return plans
}
