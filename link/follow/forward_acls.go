package follow

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// The link coordinator compares the ACLs of both clusters after each copy, and every broker asks for the result. So a broker also stops
// forwarding if it is cut off from the coordinator or from the metadata.

const (
	// aclsStaleAfter outlasts the failure of a broker in either cluster, which delays a copy of the ACLs.
	aclsStaleAfter = time.Minute
	// A broker asks for the comparison every askACLsEvery, and every askACLsSoon while it cannot forward without one.
	askACLsEvery = time.Second
	askACLsSoon  = 100 * time.Millisecond
)

// aclComparison says whether this cluster's ACLs admit writers that the source's ACLs do not.
type aclComparison struct {
	// NotCopied says why the link does not have the source's ACLs at all.
	NotCopied string `json:"NotCopied,omitempty"`
	// Unrestricted says that the source has no authorizer.
	Unrestricted bool `json:"Unrestricted,omitempty"`
	// These lists have only ACLs on writes to topics. AllowedOnlyHere are the ALLOW ACLs that the source lacks. AllowedInBoth are those
	// that administrators have added in both clusters, so that the link did not copy them.
	AllowedOnlyHere []metadata.ACL `json:"AllowedOnlyHere,omitempty"`
	AllowedInBoth   []metadata.ACL `json:"AllowedInBoth,omitempty"`
	DeniedAtSource  []metadata.ACL `json:"DeniedAtSource,omitempty"`
	// ForGroups are the source's ACLs for groups, and GroupsClaims are the source's claims as far as they are known.
	ForGroups    []metadata.ACL `json:"ForGroups,omitempty"`
	GroupsClaims []string       `json:"GroupsClaims,omitempty"`
	// UsersUnknown says that the source's SCRAM credentials were not listed in the last minute, or not since the last pause.
	UsersUnknown bool `json:"UsersUnknown,omitempty"`
	// Resumes is that of the link before the source was asked.
	Resumes int `json:"Resumes"`
	// Revision is that of the metadata that was compared.
	Revision int64 `json:"Revision"`
	// Age stands for readAt between brokers, whose clocks may differ.
	Age time.Duration `json:"Age"`

	readAt time.Time
}

// problem says why nothing may be forwarded, or returns "". c may be nil.
func (c *aclComparison) problem(link *metadata.Link) string {
	if cause := c.outdated(link); cause != "" {
		return cause
	}
	return c.NotCopied
}

// outdated says why the comparison does not describe the source now, or returns "". c may be nil.
func (c *aclComparison) outdated(link *metadata.Link) string {
	switch {
	case c == nil:
		return "The link has not compared the ACLs of both clusters yet"
	case c.Resumes != link.Resumes:
		return "The link has not compared the ACLs of both clusters since its pause"
	case time.Since(c.readAt) > aclsStaleAfter:
		return "The copied ACLs may be out of date, because the source's ACLs were last read more than a minute ago"
	}
	return ""
}

// compareACLs returns nil if the source has not responded.
func compareACLs(img *metadata.Image, link *metadata.Link, in *inspection, here []metadata.ACL) *aclComparison {
	switch {
	case errors.Is(in.aclsErr, source.ErrNoAuthorizer):
		return &aclComparison{Unrestricted: true}
	case !link.Access:
		return &aclComparison{NotCopied: "The link copies no ACLs, because it was added with --no-access"}
	case lacksRight(in.aclsErr):
		return &aclComparison{NotCopied: "The link cannot copy the ACLs, because its user lacks DESCRIBE on the source cluster"}
	case in.aclsErr != nil || in.groupSupportErr != nil:
		return nil
	}
	effective := in.effectiveACLs()
	c := &aclComparison{DeniedAtSource: writeACLs(effective, metadata.ACLDeny), GroupsClaims: in.groupSupport.Claims}
	c.ForGroups = forGroups(slices.Concat(c.DeniedAtSource, writeACLs(effective, metadata.ACLAllow)))
	atSource := setOf(effective)
	for _, a := range writeACLs(here, metadata.ACLAllow) {
		if !atSource[a] {
			c.AllowedOnlyHere = append(c.AllowedOnlyHere, a)
		} else if !img.IsCopiedACL(a) {
			c.AllowedInBoth = append(c.AllowedInBoth, a)
		}
	}
	return c
}

func writeACLs(all []metadata.ACL, permission metadata.ACLPermission) (acls []metadata.ACL) {
	for _, a := range all {
		if a.Type == metadata.ACLTopic && a.Permission == permission && (a.Operation == metadata.ACLWrite || a.Operation == metadata.ACLAll) {
			acls = append(acls, a)
		}
	}
	return acls
}

// localACLs are this cluster's current ACLs on writes. A change here must count at once, and not only with the next comparison.
type localACLs struct {
	of *metadata.ACLSet
	// uncopied are the ALLOW ACLs that an administrator has added.
	uncopied []metadata.ACL
	denied   map[metadata.ACL]bool
}

// currentACLs does its work once for each change of the ACLs.
func (n *session) currentACLs() *localACLs {
	n.localACLsMu.Lock()
	defer n.localACLsMu.Unlock()
	if img := n.o.Cluster.Image(); n.localACLs == nil || n.localACLs.of != img.ACLs() {
		all := img.ACLs().All()
		n.localACLs = &localACLs{img.ACLs(), slices.DeleteFunc(writeACLs(all, metadata.ACLAllow), img.IsCopiedACL), setOf(writeACLs(all, metadata.ACLDeny))}
	}
	return n.localACLs
}

// difference finds an ACL because of which this cluster could admit a write that the source would deny.
func (c *aclComparison) difference(here *localACLs, req *handler.ForwardRequest, topic string) (_ metadata.ACL, found bool) {
	applies := func(a metadata.ACL) bool { return !c.Unrestricted && mayApplyTo(a, req) && coversTopic(a, topic) }
	if i := slices.IndexFunc(c.AllowedOnlyHere, applies); i >= 0 {
		return c.AllowedOnlyHere[i], true
	}
	for _, a := range here.uncopied {
		if applies(a) && !slices.Contains(c.AllowedInBoth, a) {
			return a, true
		}
	}
	for _, a := range c.DeniedAtSource {
		if applies(a) && !here.denied[a] {
			return a, true
		}
	}
	return metadata.ACL{}, false
}

// mayApplyTo is true for every client unless the ACL names a single user or group.
func mayApplyTo(a metadata.ACL, req *handler.ForwardRequest) bool {
	if isForGroup(a) {
		return req.Groups.Has(a.Principal)
	}
	return a.Principal == req.Principal || a.Principal == "User:*" || !strings.HasPrefix(a.Principal, "User:")
}

func coversTopic(a metadata.ACL, topic string) bool {
	if a.Pattern == metadata.ACLPatternPrefixed {
		return strings.HasPrefix(topic, a.Name)
	}
	return a.Name == topic || a.Name == "*"
}

// publishACLs follows a copy of the ACLs, which were requested from the source at readAt.
func (d *linkCoordinator) publishACLs(link *metadata.Link, in *inspection, readAt time.Time, usersKnown bool) {
	if !link.Forward {
		return
	}
	img := d.o.Cluster.Image()
	if c := compareACLs(img, link, in, img.ACLs().All()); c != nil {
		c.Revision, c.readAt = img.ChangedAt(), readAt
		c.Resumes, c.UsersUnknown = link.Resumes, !usersKnown
		d.comparedACLs.Store(c)
	}
}

// lastComparison is nil unless this broker has been the link coordinator.
func (n *session) lastComparison() *aclComparison {
	stored := n.comparedACLs.Load()
	if stored == nil {
		return nil
	}
	c := *stored
	c.Age = time.Since(c.readAt)
	return &c
}

// watchACLs keeps knownACLs up to date while the link forwards.
func (n *session) watchACLs(ctx context.Context) {
	needed := func(img *metadata.Image) bool { return img.Link().Forwards() && !img.Link().Paused }
	service.RunWhile(ctx, n.o.Cluster, needed, func(ctx context.Context) {
		for ctx.Err() == nil {
			if err := n.fetchComparison(ctx); err != nil {
				n.log.Debug().Err(err).Msg("the link coordinator has not reported whether the copied ACLs are up to date")
			}
			pause := askACLsEvery
			if _, link := n.link(); link != nil && n.knownACLs.Load().outdated(link) != "" {
				pause = askACLsSoon
			}
			_ = backoff.Sleep(ctx, pause)
		}
	})
}

func (n *session) fetchComparison(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	askedAt := time.Now()
	img, link := n.link()
	if link == nil {
		return nil
	}
	response, err := n.ask(ctx, linkCoordinatorID(img), Question{ACLsOfLink: link.ID})
	c := response.ACLs
	if err != nil || c == nil {
		return err
	}
	if err := n.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Revision >= c.Revision }); err != nil {
		return err
	}
	c.readAt = askedAt.Add(-c.Age)
	if known := n.knownACLs.Load(); known.outdated(link) != "" || !c.readAt.Before(known.readAt) {
		n.knownACLs.Store(c)
	}
	return nil
}
