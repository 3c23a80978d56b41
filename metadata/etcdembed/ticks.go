package etcdembed

import (
	"errors"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

// Raft's ticks drive only elections and heartbeats; leases and requests have clocks of their own. So the only member of a cluster
// ticks fast until it has elected itself, and then hardly at all, because the ticks would be most of what an idle broker costs.
const (
	electionTick = 5 * time.Millisecond
	idleTick     = 10 * time.Second
)

// paceTicks sets the speed of Raft's clock until the server stops. With other members, the interval is tick. etcd dials a member as
// soon as it has added it, so dialed is the sign that the cluster has grown. As in divert, etcd has no option for this, and every
// start fails if it renames the field.
func paceTicks(server *etcdserver.EtcdServer, tick time.Duration, dialed <-chan struct{}) error {
	ticker := addressAt[*time.Ticker](server, "r.ticker")
	if ticker == nil {
		return errors.New("this version of etcd has no ticker for Raft")
	}
	server.GoAttach(func() {
		for current := tick; ; {
			leaderChanged := server.LeaderChangedNotify()
			if want := wantedTick(server, tick); want != current {
				current = want
				(*ticker).Reset(want)
			}
			select {
			case <-dialed:
			case <-leaderChanged:
			case <-time.After(idleTick): // The other members may have been removed.
			case <-server.StoppingNotify():
				return
			}
		}
	})
	return nil
}

func wantedTick(server *etcdserver.EtcdServer, tick time.Duration) time.Duration {
	switch members := server.Cluster().Members(); {
	case len(members) != 1 || members[0].ID != server.MemberID():
		return tick
	case server.Leader() == server.MemberID():
		return idleTick
	}
	return min(tick, electionTick)
}
