package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Commit is one attempt to commit an offset. An attempt that is neither acknowledged nor rejected may take effect at any time.
type Commit struct {
	// Offset is Deleted for the deletion of the offset or of its group.
	Offset      int64
	Sent, Acked time.Time
	Refused     bool
	// over is when an attempt without a response could no longer be under way.
	over time.Time
}

// Deleted is the offset of a group that has none.
const Deleted = -1

// Register is the committed offset of one group for one partition.
type Register struct{ commits []*Commit }

// Send notes a commit before it is sent, and returns the metadata by which it is recognized.
func (r *Register) Send(c *Commit) string {
	r.commits = append(r.commits, c)
	return strconv.Itoa(len(r.commits) - 1)
}

// Fetched checks an OffsetFetch response. The response must reflect all commits that were acknowledged before asOf. Commits
// that were sent before mayExpire may be gone. An offset without metadata is one that the coordinator has supplied in place of none.
func (r *Register) Fetched(offset int64, metadata string, asOf, mayExpire time.Time) error {
	since := mayExpire
	if metadata == "" {
		offset = Deleted
	}
	if offset < 0 {
		for _, c := range r.commits {
			if c.Offset != Deleted || c.Refused {
				continue
			}
			done := cmp.Or(c.Acked, c.over)
			if done.IsZero() {
				return nil
			}
			if done.After(since) {
				since = done
			}
		}
	} else {
		n, err := strconv.Atoi(metadata)
		if err != nil || n < 0 || n >= len(r.commits) || r.commits[n].Offset != offset || r.commits[n].Refused {
			return fmt.Errorf("P24 committed offset register: offset %d (%q) was refused or never committed", offset, metadata)
		}
		if since = r.commits[n].Acked; since.IsZero() {
			return nil
		}
	}
	for _, c := range slices.Backward(r.commits) {
		if c.Sent.After(since) && (offset >= 0 || c.Offset != Deleted) && !c.Acked.IsZero() && c.Acked.Before(asOf) {
			return fmt.Errorf("P24 committed offset register: got offset %d, but %d was committed later, at %s", offset, c.Offset, c.Acked.Format(time.TimeOnly))
		}
	}
	return nil
}

// RestsSince says that a commit was acknowledged before a time, and that no attempt can have replaced it afterwards.
func (r *Register) RestsSince(t time.Time) bool {
	isOlder := func(c *Commit) bool { return !c.Acked.IsZero() && c.Acked.Before(t) }
	mayBeNewer := func(c *Commit) bool { return !c.Refused && !isOlder(c) }
	return slices.ContainsFunc(r.commits, isOlder) && !slices.ContainsFunc(r.commits, mayBeNewer)
}

// MayBeDeletedAfter says that a deletion may have taken effect after a time.
func (r *Register) MayBeDeletedAfter(t time.Time) bool {
	return slices.ContainsFunc(r.commits, func(c *Commit) bool {
		done := cmp.Or(c.Acked, c.over)
		return c.Offset == Deleted && !c.Refused && (done.IsZero() || done.After(t))
	})
}

// Settle notes that no request is under way any more.
func (r *Register) Settle(now time.Time) {
	for _, c := range r.commits {
		c.over = cmp.Or(c.over, now)
	}
}

// Last is the offset of the last commit that was acknowledged, or 0.
func (r *Register) Last() int64 {
	for _, c := range slices.Backward(r.commits) {
		if !c.Acked.IsZero() {
			return max(0, c.Offset)
		}
	}
	return 0
}
