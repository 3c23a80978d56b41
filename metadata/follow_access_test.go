package metadata

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Whatever the source has changed, and wherever earlier syncs were interrupted, one sync leaves the source's ACLs and this cluster's own.
func TestEverySyncEndsWithTheSourcesACLs(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for _, nameBytes := range []int{1, aclRewriteBytes / 3} { // long names split a resource into parts
		var all []ACL
		for n := range 12 {
			entry := ACLEntry{fmt.Sprintf("User:%0*d", nameBytes, n), "*", ACLRead, []ACLPermission{ACLAllow, ACLDeny}[n%2]}
			all = append(all, ACL{ACLResource{ACLTopic, ACLPatternLiteral, fmt.Sprint("t", n%3)}, entry})
		}
		own := all[:1]
		img := imageOf(t, keyCluster, clusterRecord{Features: map[string]int16{ElectionFeature: 1}})
		_, plans := CreateACLs(img, own)
		img = committed(t, img, append(plans, Plan{Commit: []Change{putLink(Link{Name: "old", ID: "1", State: LinkShadow}, 0)}})...)
		for round := range testutil.Size(25, 100) {
			source := slices.DeleteFunc(slices.Clone(all), func(ACL) bool { return random.IntN(2) == 0 })
			outcome, plans := SyncAccess(img, "1", SourceAccess{ACLs: source})
			if outcome.Err != nil {
				t.Fatal(outcome)
			}
			if random.IntN(4) == 0 {
				img = committed(t, img, plans[:random.IntN(len(plans)+1)]...)
				continue
			}
			img = committed(t, img, plans...)
			want := slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(own, source)), ACL.Compare))
			if got := img.ACLs().All(); !slices.Equal(got, want) || img.ACLs().Len() != len(want) {
				t.Fatalf("names of %d bytes, round %d: the %d ACLs are not the %d wanted", nameBytes, round, len(got), len(want))
			}
		}
	}
}

func TestSyncWritesANewDenyFirst(t *testing.T) {
	acl := func(prefix string, permission ACLPermission) ACL {
		return ACL{ACLResource{ACLTopic, ACLPatternPrefixed, prefix}, ACLEntry{"User:eve", "*", ACLRead, permission}}
	}
	img := committed(t, Empty(), Plan{Commit: []Change{putLink(Link{Name: "old", ID: "1", State: LinkShadow}, 0)}})
	_, plans := SyncAccess(img, "1", SourceAccess{ACLs: []ACL{acl("s", ACLDeny)}})
	img = committed(t, img, plans...)
	_, plans = SyncAccess(img, "1", SourceAccess{ACLs: []ACL{acl("sa", ACLAllow), acl("sal", ACLDeny)}})
	for n, plan := range plans {
		img = committed(t, img, plan)
		if a := img.ACLs().Decide(ACLQuestion{Principal: "User:eve", Operation: ACLRead, Type: ACLTopic, Name: "salaries"}); !a.Found || a.Allowed() {
			t.Errorf("the topic is open after write %d", n)
		}
	}
}

func TestSourceUsersOutlastUnknownAndOversizedListings(t *testing.T) {
	link := func(id string) Plan {
		return Plan{Commit: []Change{putLink(Link{Name: "old", ID: id, State: LinkShadow}, Unchecked)}}
	}
	img := committed(t, imageOf(t, keyCluster, clusterRecord{Features: map[string]int16{ElectionFeature: 1}}), link("1"))
	bob, crowd := ScramID{"bob", ScramSHA512}, make([]ScramID, MaxCopiedAccess)
	for i := range crowd {
		crowd[i] = ScramID{fmt.Sprint(i), ScramSHA256}
	}
	for i, step := range []struct {
		listed           []ScramID
		present, deleted int
		tooMany          bool
	}{
		{listed: []ScramID{bob}, present: 1},
		{listed: nil, present: 1},
		{listed: []ScramID{}, deleted: 1},
		{listed: crowd, deleted: 1, tooMany: true},
		{listed: []ScramID{bob}, present: 1},
	} {
		_, plans := SyncAccess(img, "1", SourceAccess{Credentials: step.listed})
		img = committed(t, img, plans...)
		u := img.SourceUser("bob")
		if len(u.Present) != step.present || len(u.Deleted) != step.deleted || img.HasTooManySourceUsers() != step.tooMany ||
			img.KnowsSourceUsers(step.listed) != (step.listed != nil) {
			t.Errorf("step %d: %+v, too many: %t", i, u, img.HasTooManySourceUsers())
		}
	}
	if u := committed(t, img, link("2")).SourceUser("bob"); len(u.Present) > 0 {
		t.Errorf("another link knows %+v", u)
	}
}
