package etcdembed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/gregor-broker/gregor/metadata/etcd"
)

// replaceTimeout is how long a member must be silent before a server with its name and an empty directory takes its place.
// It outlasts the pauses that the failure detector tolerates.
const replaceTimeout = 5 * time.Second

// replacement removes the member that a server was before it lost its directory. The server then joins as a new member, so no
// promise of the former member is broken. Only prepare's goroutine uses it.
type replacement struct {
	// silentSince is when all other voters were first seen healthy and unable to reach the member.
	silentSince time.Time
}

// predecessor finds the member with this name that has worked, and the list that has the member. A member that is behind may not know it.
func predecessor(responses []memberResponse, name string) (former *remoteMember, members []remoteMember) {
	for _, a := range responses {
		if i := slices.IndexFunc(a.members, func(m remoteMember) bool { return m.Name == name && m.hasWorked() }); i >= 0 {
			return &a.members[i], a.members
		}
	}
	return nil, nil
}

// advance takes the next step, and returns what the server is waiting for. The voters probe the member, because on this machine the
// member's host name may lead to this server.
func (r *replacement) advance(ctx context.Context, o *Options, former *remoteMember, members []remoteMember) (waitsFor string, _ error) {
	others := slices.DeleteFunc(slices.Clone(members), func(m remoteMember) bool { return m.ID == former.ID || m.IsLearner })
	for _, m := range others {
		asking, cancel := context.WithTimeout(ctx, 2*probeTimeout)
		a := askFor(asking, o, m.address(), "/members?"+probeParameter+"="+former.ID.String())
		cancel()
		switch {
		case a.status.ProbedRuns:
			return "", runsAlready(o.Name, former.address())
		case a.status.ID != m.ID || !a.status.HasLeader:
			r.silentSince = time.Time{}
			return fmt.Sprintf("this controller has lost its metadata, and rejoins when all other voters are healthy: "+
				"controller %s at %s is down or has no majority", m.Name, m.address()), nil
		}
	}
	if len(others) == 0 { // the only voter has just listed itself
		return "", runsAlready(o.Name, former.address())
	}
	if r.silentSince.IsZero() {
		r.silentSince = time.Now()
	}
	if time.Since(r.silentSince) < replaceTimeout {
		return "this controller has lost its metadata: making sure that no other process runs with its node.id", nil
	}
	if err := removeMember(ctx, o, others, former); err != nil {
		return "this controller has lost its metadata, and cannot leave the quorum yet: " + err.Error(), nil //nolint:nilerr // it is tried again
	}
	return "this controller has lost its metadata, and has left the quorum in order to join again", nil
}

// removeMember goes by the id, because another process may have joined under the name meanwhile.
func removeMember(ctx context.Context, o *Options, voters []remoteMember, m *remoteMember) error {
	client, err := dialVoters(o, voters)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if _, err = client.MemberRemove(ctx, uint64(m.ID)); errors.Is(err, rpctypes.ErrMemberNotFound) {
		err = nil
	}
	return errors.Join(err, client.Close())
}

// discardReplaced sets the directory aside if a majority of its own voters has another member at this server's address. The node has
// then run on an empty directory in between, as when its disk was not mounted, and now replaces that member in turn. A member that
// an operator has removed has no such successor, and the members of a restored cluster are not among the directory's voters.
func discardReplaced(ctx context.Context, o *Options) error {
	if !o.AutoJoin || !Started(o.Dir) {
		return nil
	}
	stored, err := checkDatabase(databaseFile(o.Dir))
	voters := slices.DeleteFunc(stored.members, func(m remoteMember) bool { return m.IsLearner })
	own := slices.IndexFunc(voters, func(m remoteMember) bool { return m.Name == o.Name && m.at(o.Members[o.Name]) })
	if err != nil || own < 0 {
		return err
	}
	var others []string // the configuration may name only one of them
	for i, m := range voters {
		if i != own && !strings.HasSuffix(m.address(), unknownHost) {
			others = append(others, m.address())
		}
	}
	knowsThisMember := func(a memberResponse) bool { return listsID(a.members, voters[own].ID) }
	if !wasReplaced(voters[own], voters, askUntil(ctx, o, others, knowsThisMember)) {
		return nil
	}
	aside, err := etcd.SetAside(o.Dir)
	if err == nil {
		o.Former = true
		o.Log.Warn().Str("set_aside", aside).Msg("this controller was replaced while its disk was away, and joins again")
	}
	return err
}

func wasReplaced(own remoteMember, voters []remoteMember, responses []memberResponse) bool {
	witnesses := map[types.ID]bool{}
	for _, a := range withoutUnconfirmed(responses) {
		if listsID(voters, a.status.ID) && !listsID(a.members, own.ID) && a.lists(own.address()) {
			witnesses[a.status.ID] = true
		}
	}
	return len(witnesses)*2 > len(voters)
}

func listsID(members []remoteMember, id types.ID) bool {
	return slices.ContainsFunc(members, func(m remoteMember) bool { return m.ID == id })
}
