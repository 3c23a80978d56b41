package etcdembed

import (
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

func TestOnlyAMajorityOfItsOwnVotersProvesThatAMemberWasReplaced(t *testing.T) {
	own, successor := remoteMember{ID: 3, PeerURLs: []string{"http://c:1"}}, remoteMember{ID: 4, PeerURLs: []string{"http://c:1"}}
	from := func(id types.ID, listed ...remoteMember) memberResponse {
		return memberResponse{status: memberStatus{ID: id}, members: listed}
	}
	for name, answers := range map[string][]memberResponse{
		"replaced":               {from(1, successor), from(2, successor)},
		"still a member":         {from(1, own), from(2, own)},
		"one voter is behind":    {from(1, successor), {}},
		"removed by an operator": {from(1), from(2)},
		"a restored cluster":     {from(7, successor), from(8, successor)},
	} {
		if got := wasReplaced(own, []remoteMember{{ID: 1}, {ID: 2}, own}, answers); got != (name == "replaced") {
			t.Errorf("%s: %v", name, got)
		}
	}
}
