package etcdembed

import "testing"

// TestAbsentVoterMayHaveTheMetadata: two empty controllers of three form no second cluster.
func TestAbsentVoterMayHaveTheMetadata(t *testing.T) {
	empty, absent := memberResponse{isNew: true}, memberResponse{}
	if !mayForm([]memberResponse{empty, absent}, false) {
		t.Error("a majority does not form a cluster by default")
	}
	if mayForm([]memberResponse{empty, absent}, true) {
		t.Error("a cluster forms although a voter has not answered")
	}
	if !mayForm([]memberResponse{empty, empty}, true) {
		t.Error("no cluster forms although all voters are empty")
	}
}
