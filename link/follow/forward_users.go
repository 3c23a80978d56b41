package follow

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// Passwords are not copied, so a user whom the source has deleted can still authenticate here. The link coordinator stores which SCRAM
// credentials the source has and had (metadata/follow_users.go), and each broker looks its producers up there.

// isDeletedAtSource reports whether a user may have authenticated with a password that the source has deleted. A user without any
// credential there stays deleted whatever this cluster has, because open connections outlast their credentials.
func isDeletedAtSource(img *metadata.Image, name string) bool {
	u := img.SourceUser(name)
	return slices.ContainsFunc(u.Deleted, func(m metadata.ScramMechanism) bool {
		return len(u.Present) == 0 || img.Scram().Get(metadata.ScramID{User: name, Mechanism: m}) != nil
	})
}

// deletedUserRisk concerns only the users who have had a SCRAM credential at the source. comparison may be nil.
func deletedUserRisk(img *metadata.Image, link *metadata.Link, comparison *aclComparison, principal string) (_ risk, found bool) {
	name, isUser := strings.CutPrefix(principal, "User:")
	switch {
	case !isUser || accepts(link, riskDeletedUsers):
	case isDeletedAtSource(img, name):
		return risk{riskDeletedUsers, "The source has deleted a SCRAM credential of " + name}, true
	case (comparison.outdated(link) != "" || comparison.UsersUnknown) && len(img.SourceUser(name).Present) > 0:
		return risk{riskDeletedUsers, "The link has not confirmed yet that the source still has the SCRAM user " + name}, true
	}
	return risk{}, false
}

var tooManyUsers = risk{riskDeletedUsers, fmt.Sprintf("The source has had more than %d SCRAM credentials, so the link cannot notice deleted users", metadata.MaxCopiedAccess)}

// usersListing is when the link coordinator last stored the source's credentials.
type usersListing struct {
	readAt  time.Time
	resumes int
}

// checkUsers follows a copy of the ACLs, and reports whether the stored credentials are recent enough to forward for their users.
func (d *linkCoordinator) checkUsers(link *metadata.Link, in *inspection, readAt time.Time, f *Findings) (known bool) {
	img := d.o.Cluster.Image()
	if img.KnowsSourceUsers(in.access.Credentials) {
		d.usersListed = usersListing{readAt, link.Resumes}
	}
	if link.Forwards() && !accepts(link, riskDeletedUsers) {
		f.reportDeletedUsers(img)
	}
	return d.usersListed.resumes == link.Resumes && time.Since(d.usersListed.readAt) <= aclsStaleAfter
}

// reportDeletedUsers names those who still have a credential here. The brokers report the others if they try to write.
func (f *Findings) reportDeletedUsers(img *metadata.Image) {
	var names []string
	for _, id := range img.Scram().IDs() {
		if isDeletedAtSource(img, id.User) {
			names = append(names, id.User)
		}
	}
	if len(names) > 0 {
		f.addProblem("", "Nothing is forwarded for %s, because the source has deleted their SCRAM credentials (risk %s). "+
			"Delete the same credentials here, for example with `gregor user delete`.", first(maxNamedUsers, slices.Compact(names)), riskDeletedUsers)
	}
}
