package metadata

import "testing"

func TestLinkHoldsAllButItsMovedGroups(t *testing.T) {
	link := Link{State: LinkShadow, Groups: GroupsByOffsets}
	link.SetGroup(MovedGroup{Name: "c", Place: GroupReturning})
	link.SetGroup(MovedGroup{Name: "a", Place: GroupArriving})
	link.SetGroup(MovedGroup{Name: "b", Place: GroupMoved})
	later := link
	later.SetGroup(MovedGroup{Name: "b", Place: GroupAtSource})
	for _, name := range []string{"a", "b", "c", "d"} {
		if link.Holds(name) != (name != "b") || !later.Holds(name) || !link.HoldsTransaction(name) {
			t.Errorf("%s in %v, and later in %v", name, link.MovedGroups, later.MovedGroups)
		}
	}
}

func TestForwardingLinkReservesTheTopicsThatItDoesNotCopy(t *testing.T) {
	for _, forward := range []bool{false, true} {
		reserves := (&Link{State: LinkShadow, Groups: GroupsByOffsets, Topics: "orders", Forward: forward}).Reserves()
		if !reserves("orders") || reserves("payments") != forward || reserves("here-test") || reserves(OffsetsTopic) {
			t.Errorf("with forwarding %v, other names are reserved", forward)
		}
	}
}
