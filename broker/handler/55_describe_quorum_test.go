package handler

import "testing"

func TestTheQuorumsLeaderIsAVoter(t *testing.T) {
	members := []QuorumMember{{ID: 4, Revision: 9}, {ID: 1, Voter: true, Revision: -1}, {ID: 2, Voter: true, Revision: 9}, {ID: 3, Voter: true, Revision: 9}}
	for active, want := range map[int32]int32{1: 1, 3: 3, 4: 2, 5: 2, -1: -1} {
		if got := leadingVoter(members, active); got != want {
			t.Errorf("with the active controller %d, the leader is %d, want %d", active, got, want)
		}
	}
}
