package etcdembed

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

// routes decides where the other members are dialed. The store says who votes, but changing a stored address takes a majority,
// which members that have moved cannot reach through the stored addresses. So a member is dialed at the first of these:
//
//  1. The address that the member itself has announced, in a request or in a response.
//  2. While this server starts, the address at which a controller of the configuration dials the member.
//  3. The stored address.
//
// A server whose own address has changed may run on a copy, whose stored addresses lead to the original cluster. It uses a
// stored address only if its configuration names that address too, until finishJoin has corrected the store. If its directory
// is known to be no copy (location.go), it also asks at the stored addresses who runs there.
type routes struct {
	// server is set before the first request.
	server *etcdserver.EtcdServer
	// configured has the addresses of the other controllers in the configuration.
	configured []string
	// former has the stored addresses of all members, if this server has moved and is no copy.
	former []string
	// atStart is what the database held before the server started.
	atStart database
	moved   atomic.Bool
	// movedAlone says that a member whose stored address is right has responded, so that the store has no addresses of another cluster.
	movedAlone atomic.Bool

	mu                  sync.Mutex
	announced, reported map[types.ID]string
}

func newRoutes(o *Options, stored database) *routes {
	r := &routes{configured: o.others(), atStart: stored, announced: map[types.ID]string{}, reported: map[types.ID]string{}}
	r.moved.Store(len(stored.members) > 0 && !slices.ContainsFunc(stored.members, func(m remoteMember) bool {
		return m.at(cmp.Or(o.Members[o.Name], unusedAddress)) && (m.Name == o.Name || !m.hasWorked())
	}))
	if r.moved.Load() && isOriginal(o, stored) {
		for _, m := range stored.members {
			if !strings.HasSuffix(m.address(), unknownHost) && m.address() != unusedAddress {
				r.former = append(r.former, m.address())
			}
		}
	}
	return r
}

// unknownHost ends the stored address of a member that has not been seen since its cluster moved. No resolver knows the domain.
const unknownHost = ".address-unknown.invalid:1"

// replays reports whether the server is still applying its own log again, during which the members have their former addresses.
func (r *routes) replays() bool { return int64(r.server.AppliedIndex()) < r.atStart.applied }

// choose returns the URL to dial for a member that etcd would dial at stored, or "" if the member must not be dialed.
func (r *routes) choose(id types.ID, stored string) string {
	r.mu.Lock()
	url := cmp.Or(r.announced[id], r.reported[id])
	r.mu.Unlock()
	switch address := addressOf(stored); {
	case url != "":
		return url
	case slices.Contains(r.configured, address):
		return stored
	case r.moved.Load(), strings.HasSuffix(address, unknownHost):
		return ""
	case r.replays() && !listsAddress(r.atStart.members, address):
		return ""
	}
	return stored
}

// ofRequest is choose for one of etcd's requests. Only streams name their receiver.
func (r *routes) ofRequest(req *http.Request) string {
	stored := req.URL.Scheme + "://" + req.URL.Host
	if id, err := types.IDFromString(req.Header.Get("X-Raft-To")); err == nil {
		// When etcd replays its log, it takes even those for peers whose addition it had refused. The member that
		// joined later at the same address would warn of each request, twenty times a second.
		if r.server.Cluster().Member(id) == nil {
			return ""
		}
		return r.choose(id, stored)
	}
	for _, m := range r.peers() {
		if slices.Contains(m.PeerURLs, stored) {
			return r.choose(m.ID, stored)
		}
	}
	return r.choose(0, stored)
}

// peers are all members but this one.
func (r *routes) peers() []*membership.Member {
	return slices.DeleteFunc(r.server.Cluster().Members(), func(m *membership.Member) bool { return m.ID == r.server.MemberID() })
}

// urls has the URLs of the peers that may be dialed.
func (r *routes) urls() map[types.ID]string {
	urls := map[types.ID]string{}
	for _, m := range r.peers() {
		if url := r.choose(m.ID, m.PeerURLs[0]); url != "" {
			urls[m.ID] = url
		}
	}
	return urls
}

// addresses are the hosts and ports of urls.
func (r *routes) addresses() (addresses []string) {
	for _, url := range r.urls() {
		addresses = append(addresses, addressOf(url))
	}
	return addresses
}

// noteSender learns a member's address from the headers that etcd sends with each of Raft's requests.
func (r *routes) noteSender(h http.Header) {
	if id, err := types.IDFromString(h.Get("X-Server-From")); err == nil && h.Get(clusterHeader) == r.server.Cluster().ID().String() {
		r.announce(id, h.Get("X-PeerURLs"))
	}
}

func (r *routes) announce(id types.ID, url string) {
	if _, err := types.NewURLs([]string{url}); err != nil || r.server.Cluster().Member(id) == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.announced[id] = url
}

// isAnnounced reports whether a member has said that it is at an address.
func (r *routes) isAnnounced(address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(r.announced)), func(url string) bool { return addressOf(url) == address })
}

// learn takes the addresses from the response of a member of this cluster.
func (r *routes) learn(a memberResponse) {
	r.announce(a.status.ID, a.status.URL)
	if !a.status.Unsettled {
		r.movedAlone.Store(true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.reported, a.status.Peers)
}

// trustStore ends the start: the stored addresses are up to date, and are those of this cluster.
func (r *routes) trustStore() {
	r.moved.Store(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.reported)
}
