package metadata

import (
	"slices"
)

// keySourceUsers remembers the SCRAM credentials that the link has seen at the source. Without it, a user whom the source has deleted
// would look like a user of another mechanism, who never had a credential.
const keySourceUsers = "follow_users"

// sourceUsersRecord has sorted lists of the digests of ScramIDs.
type sourceUsersRecord struct {
	V int `json:"v"`
	// Link is the link's id, because the key of a link that release 0.8 has removed is still there. STORED(0.8)
	Link    string   `json:"link"`
	Present []string `json:"present,omitempty"`
	Deleted []string `json:"deleted,omitempty"`
	// TooMany says that the lists are out of date, because they would have more than MaxCopiedAccess entries.
	TooMany bool `json:"tooMany,omitempty"`
}

func (r sourceUsersRecord) version() int { return r.V }

func (i *Image) sourceUsers() sourceUsersRecord {
	if l := i.Link(); l != nil && l.ID == i.follow.users.Link {
		return i.follow.users
	}
	return sourceUsersRecord{}
}

// SourceUser is what the link has seen of a user's SCRAM credentials at the source.
type SourceUser struct{ Present, Deleted []ScramMechanism }

// SourceUser returns empty lists for a user who has had no credential at the source since the link was added.
func (i *Image) SourceUser(name string) (u SourceUser) {
	r := i.sourceUsers()
	if len(r.Present)+len(r.Deleted) == 0 {
		return u
	}
	for _, mechanism := range []ScramMechanism{ScramSHA256, ScramSHA512} {
		digest := digestOf(ScramID{name, mechanism})
		if inSorted(r.Present, digest) {
			u.Present = append(u.Present, mechanism)
		} else if inSorted(r.Deleted, digest) {
			u.Deleted = append(u.Deleted, mechanism)
		}
	}
	return u
}

// HasTooManySourceUsers says that SourceUser is out of date, because the source has had more than MaxCopiedAccess credentials.
func (i *Image) HasTooManySourceUsers() bool { return i.sourceUsers().TooMany }

// KnowsSourceUsers says whether the image reflects a listing of the source's credentials.
func (i *Image) KnowsSourceUsers(listed []ScramID) bool {
	return listed != nil && len(sourceUsersPlans(i, listed)) == 0
}

func inSorted(digests []string, digest string) bool {
	_, found := slices.BinarySearch(digests, digest)
	return found
}

// sourceUsersPlans stores a listing of the source's credentials. A listing that is nil is unknown, and changes nothing.
func sourceUsersPlans(img *Image, listed []ScramID) []Plan {
	if listed == nil || img.Link() == nil {
		return nil
	}
	old, next := img.sourceUsers(), sourceUsersRecord{}
	for _, id := range listed {
		next.Present = append(next.Present, digestOf(id))
	}
	slices.Sort(next.Present)
	next.Deleted = slices.DeleteFunc(slices.Concat(old.Present, old.Deleted), func(digest string) bool { return inSorted(next.Present, digest) })
	slices.Sort(next.Deleted)
	if len(next.Present)+len(next.Deleted) > MaxCopiedAccess {
		next = sourceUsersRecord{Present: old.Present, Deleted: old.Deleted, TooMany: true}
	}
	if next.TooMany == old.TooMany && slices.Equal(next.Present, old.Present) {
		return nil
	}
	next.V, next.Link = 1, img.Link().ID
	return []Plan{{Commit: []Change{{Op: Op{Kind: OpPut, Key: keySourceUsers, Value: encode(next)}, Expect: Unchecked}}}}
}
