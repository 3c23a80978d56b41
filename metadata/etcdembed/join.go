package etcdembed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// ErrLostData says that the cluster knows this member as one that has worked,
// while its directory is empty: it acknowledged what it no longer has, and may
// only come back as a new member.
var ErrLostData = errors.New("the directory of this member of the metadata's quorum is empty, but the others know it as one that has worked")

// lostData is ErrLostData with the cure.
func lostData(o *Options) error {
	if o.AutoJoin {
		return fmt.Errorf("%w: check node.id, or remove the member with gregor kafka-metadata-quorum remove-controller", ErrLostData)
	}
	return fmt.Errorf("%w: mount its disk, or start with controller.quorum.auto.join.enable=true to replace the member", ErrLostData)
}

// probeTimeout bounds a question to another member.
const probeTimeout = time.Second

// remoteMember is a member as others describe it.
type remoteMember struct {
	ID         types.ID `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"isLearner"`
}

// at says whether a member is reached at an address.
func (m *remoteMember) at(address string) bool {
	return slices.ContainsFunc(m.PeerURLs, func(u string) bool { return addressOf(u) == address })
}

func (m *remoteMember) address() string { return addressOf(cmp.Or(m.PeerURLs...)) }

// hasWorked says that the member has been part of a majority, with which it published its client URL.
func (m *remoteMember) hasWorked() bool { return len(m.ClientURLs) > 0 }

func listsAddress(members []remoteMember, address string) bool {
	return slices.ContainsFunc(members, func(m remoteMember) bool { return m.at(address) })
}

// memberResponse is what another member reports. The zero value stands for a member that does not respond.
type memberResponse struct {
	// members are all that it knows, nil as long as it does not tell.
	members []remoteMember
	// isNew tells that it had no data when it started, unclear that it had and does not
	// tell yet what is in there.
	isNew, unclear bool
	// standalone is the value of standaloneHeader.
	standalone string
	// cluster and status come with members.
	cluster string
	status  memberStatus
}

// formed tells that the member is part of a cluster that has worked.
func (a memberResponse) formed() bool {
	return slices.ContainsFunc(a.members, func(m remoteMember) bool { return m.hasWorked() })
}

// lists tells that the member knows of one at an address.
func (a memberResponse) lists(address string) bool { return listsAddress(a.members, address) }

// getsVote tells that the server at an address has no vote yet, and is on its way to get one.
func (a memberResponse) getsVote(address string, autoJoin bool) bool {
	i := slices.IndexFunc(a.members, func(m remoteMember) bool { return m.at(address) })
	return i < 0 && autoJoin || i >= 0 && a.members[i].IsLearner
}

// askAll asks members at the same time, and waits for all.
func askAll(ctx context.Context, o *Options, addresses []string) []memberResponse {
	return askUntil(ctx, o, addresses, func(memberResponse) bool { return false })
}

// askUntil is askAll, but waits for no other member after an answer that is enough.
func askUntil(ctx context.Context, o *Options, addresses []string, enough func(memberResponse) bool) []memberResponse {
	responses := make([]memberResponse, len(addresses))
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() {
			if responses[i] = ask(ctx, o, a); enough(responses[i]) {
				cancel()
			}
		})
	}
	wg.Wait()
	return responses
}

// maxMembersResponseBytes limits the size of a member's list of members.
const maxMembersResponseBytes = 1 << 20

func ask(ctx context.Context, o *Options, address string) memberResponse {
	return askFor(ctx, o, address, "/members")
}

func askFor(ctx context.Context, o *Options, address, path string) (a memberResponse) {
	resp, err := getFromPeer(ctx, o, address, path)
	if err != nil {
		return memberResponse{}
	}
	defer func() { _ = resp.Body.Close() }()
	a.isNew = resp.Header.Get(memberHeader) == memberNew
	a.standalone = resp.Header.Get(standaloneHeader)
	if resp.StatusCode != http.StatusOK {
		a.unclear = !a.isNew
		return a
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxMembersResponseBytes)).Decode(&a.members); err != nil {
		return memberResponse{}
	}
	a.cluster = resp.Header.Get(clusterHeader)
	if status := resp.Header.Get(statusHeader); status != "" && json.Unmarshal([]byte(status), &a.status) != nil {
		return memberResponse{}
	}
	return a
}

// getFromPeer sends a GET request to a member's peer port, on a connection of its own.
func getFromPeer(ctx context.Context, o *Options, address, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: o.Dial}}
	return client.Do(req)
}

// askPause is the time between two rounds of questions to the others.
const askPause = 100 * time.Millisecond

// outsiderPause takes its place where the wait may be long.
const outsiderPause = time.Second

// prepare finds out how a member without data comes into its cluster: as one of
// the first members, or into a cluster that is there. In the second case it
// sets o.Join and o.Members.
//
// Nothing is written before that is known. See mayForm.
func prepare(ctx context.Context, o *Options) error {
	self := o.Members[o.Name]
	if self == "" {
		return nil
	}
	others := o.others()
	if err := discardRemovedLearner(ctx, o, others); err != nil || Started(o.Dir) {
		return err
	}
	checked := o.CheckCluster == nil && o.CheckMetadata == nil
	var replacing replacement
	for told := ""; ; {
		responses := withoutUnconfirmed(askAll(ctx, o, others))
		if ctx.Err() != nil {
			return ctx.Err() // nobody had the time to answer
		}
		why, pause := "this controller has no metadata: waiting for a majority of the others", askPause
		if o.FormWithAll {
			why = "this controller has no metadata: waiting for the others, all of which have to answer before a new cluster forms"
		}
		former, members := predecessor(responses, o.Name)
		o.AutoJoin = o.AutoJoin || former == nil && isInitialController(o, responses)
		replaces := former != nil && o.AutoJoin
		switch i := slices.IndexFunc(responses, memberResponse.formed); {
		case i < 0 && !o.Former && o.Standalone:
			o.Members, o.Contacts = map[string]string{o.Name: self}, others
			return nil
		case i < 0 && !o.Former && len(o.Contacts) == 0 && !anyLeavesOut(responses, self) && mayForm(responses, o.FormWithAll):
			return nil
		case i >= 0 && !checked && (replaces || responses[i].getsVote(self, o.AutoJoin)):
			// A member that gets a vote and then fails to start would count against the majority.
			rejection, err := checkQuorum(ctx, o, slices.DeleteFunc(slices.Clone(responses[i].members), func(m remoteMember) bool { return m.at(self) }))
			if err != nil {
				why, pause = "this controller has no metadata, and can join only while a majority of the voters works: "+err.Error(), outsiderPause
				break
			}
			if rejection != nil {
				return rejection
			}
			checked = true
			continue
		case replaces:
			var err error
			if why, err = replacing.advance(ctx, o, former, members); err != nil {
				return err
			}
			pause = searchPause
		case i >= 0 && responses[i].lists(self):
			if entered, err := enter(ctx, o, responses[i].members, self); entered || err != nil {
				return err
			}
		case i >= 0 && o.AutoJoin:
			// The next round sees the members as they are then: others may have joined meanwhile.
			why = "joining the controllers"
			if err := addLearner(ctx, o, responses[i].members, self); err != nil {
				why, pause = "the controllers take no other one yet: "+err.Error(), outsiderPause
			}
		case !o.AutoJoin && (i >= 0 || len(o.Contacts) > 0):
			why, pause = "this controller is not part of the quorum: gregor kafka-metadata-quorum add-controller or controller.quorum.auto.join.enable=true adds it", outsiderPause
		}
		if why != told {
			told = why
			o.Log.Info().Str("dir", o.Dir).Strs("configured", others).Msg(why)
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// withoutUnconfirmed drops the lists of members whose addresses may lead to another cluster.
func withoutUnconfirmed(responses []memberResponse) []memberResponse {
	for i, a := range responses {
		if a.status.Unsettled {
			responses[i] = memberResponse{unclear: true}
		}
	}
	return responses
}

// anyLeavesOut tells that a member belongs to a cluster without this address. A restored member is
// such a cluster, and for a moment after its start it looks like one that has never worked.
func anyLeavesOut(responses []memberResponse, address string) bool {
	return slices.ContainsFunc(responses, func(a memberResponse) bool { return a.members != nil && !a.lists(address) })
}

// mayForm tells whether a member without data may form a cluster with the others,
// none of whom knows one that has worked: if a majority is new, so that there was none,
// or if all are there. One with data that is as good as new began to form a cluster, or
// has not heard of it since.
//
// A majority is also new where voters were added to a single one, or lost their disks. withAll is for such places.
func mayForm(others []memberResponse, withAll bool) bool {
	isNew, there := 1, 1
	for _, a := range others {
		switch {
		case a.unclear, a.standalone == formsAlone:
			return false
		case a.isNew:
			isNew++
			there++
		case a.members != nil:
			there++
		}
	}
	all := len(others) + 1
	return isNew*2 > all && !withAll || there == all
}

// enter finds out how a member without data comes into a cluster that lists
// it. It has not entered, without an error, while too few of them are there to
// say that it never worked.
func enter(ctx context.Context, o *Options, members []remoteMember, self string) (entered bool, err error) {
	listed := func(m remoteMember) bool { return m.at(self) }
	own := slices.IndexFunc(members, listed)
	var others []string
	for i, m := range members {
		if i != own && len(m.PeerURLs) > 0 {
			others = append(others, addressOf(m.PeerURLs[0]))
		}
	}
	// Whatever a member acknowledged, it did with a majority. One that was down
	// then does not know that it has worked; one of a majority of the others does.
	told := 0
	for _, a := range askAll(ctx, o, others) {
		if i := slices.IndexFunc(a.members, listed); i >= 0 && a.members[i].ID == members[own].ID {
			told++
			if a.members[i].hasWorked() {
				return false, lostData(o)
			}
		}
	}
	if told*2 <= len(others) {
		return false, nil
	}
	if err := awaitListed(ctx, o, members, self); err != nil {
		return false, fmt.Errorf("join the controllers: %w", err)
	}
	o.Join = true
	o.Members = map[string]string{}
	for _, m := range members {
		for _, u := range m.PeerURLs {
			address := addressOf(u)
			switch {
			case address == self:
				o.Members[o.Name] = self
			case m.Name == "" || m.Name == o.Name:
				o.Members[address] = address // until it says its name itself
			default:
				o.Members[m.Name] = address
			}
		}
	}
	return true, nil
}

// listedPause is the time between two questions whether a member is known.
const listedPause = 50 * time.Millisecond

// awaitListed waits until every member that answers knows of the new one. A
// server that starts takes the first answer it gets for the truth, and that may
// come from a member that is behind.
func awaitListed(ctx context.Context, o *Options, members []remoteMember, self string) error {
	for _, m := range members {
		if m.at(self) {
			continue
		}
		for !listed(ctx, o, m, self) {
			if err := backoff.Sleep(ctx, listedPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// listed says whether a member knows of one at this address and can be joined, or does not answer.
func listed(ctx context.Context, o *Options, m remoteMember, self string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for _, peer := range m.PeerURLs {
		if members := ask(ctx, o, addressOf(peer)).members; members != nil {
			return slices.ContainsFunc(members, func(other remoteMember) bool { return other.at(self) }) && !lacksVersion(ctx, o, addressOf(peer))
		}
	}
	return true
}

// lacksVersion says that a member's cluster is so new that it has no version yet. A server that joins then fails to start,
// because it finds no member that it is compatible with.
func lacksVersion(ctx context.Context, o *Options, address string) bool {
	resp, err := getFromPeer(ctx, o, address, "/version")
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	var versions struct {
		Cluster string `json:"etcdcluster"`
	}
	return json.NewDecoder(io.LimitReader(resp.Body, maxMembersResponseBytes)).Decode(&versions) == nil && versions.Cluster == "not_decided"
}
