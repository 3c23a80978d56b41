package metadata

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// allocated is how many bytes f allocates.
func allocated(f func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc - before.TotalAlloc)
}

func numberedACL(n int) ACL {
	return ACL{
		ACLResource{ACLTopic, []ACLPattern{ACLPatternLiteral, ACLPatternPrefixed}[n%2], fmt.Sprint("orders-", n)},
		ACLEntry{fmt.Sprint("User:u", n), "*", ACLWrite, ACLAllow},
	}
}

func exactFilter(a ACL) ACLFilter {
	return ACLFilter{a.Type, &a.Name, a.Pattern, &a.Principal, &a.Host, a.Operation, a.Permission}
}

// metadataKinds make the writes that store the object with a number, for each kind of which a cluster can have many.
var metadataKinds = map[string]func(n int) []Op{
	"topics": func(n int) []Op {
		id := ID{1, byte(n), byte(n >> 8), byte(n >> 16)}
		return []Op{
			putPart(id, 0, &Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}, 0).Op,
			putTopic(&Topic{Name: fmt.Sprint("t", n), ID: id}, 1, nil, 0).Op,
		}
	},
	"group configs": func(n int) []Op {
		return []Op{putConfig(Empty(), ConfigResource{ConfigGroup, fmt.Sprint("g", n)}, map[string]string{"k": "v"}).Op}
	},
	"ACLs": func(n int) []Op {
		a := numberedACL(n)
		return []Op{aclWrites(a.ACLResource, nil, []ACLEntry{a.ACLEntry}, aclPartBytes)[0].Op}
	},
	"SCRAM users": func(n int) []Op {
		return []Op{{Key: scramKey(ScramID{fmt.Sprint("u", n), ScramSHA256}), Value: encode(scramRecord{V: 1})}}
	},
	"quotas": func(n int) []Op {
		entity := QuotaEntity{User: QuotaName{Given: true, Name: fmt.Sprint("u", n)}}
		return []Op{{Key: quotaKey(entity), Value: encode(quotaRecord{V: 1, Quotas: map[string]float64{QuotaProducerBytes: 1}})}}
	},
	"delegation tokens": func(n int) []Op {
		return []Op{{Key: fmt.Sprint(prefixTokens, n), Value: encode(tokenRecord{V: 1})}}
	},
}

func listingOf(kind func(int) []Op, count int) (kvs []KV) {
	for n := range count {
		for _, op := range kind(n) {
			kvs = append(kvs, KV{Key: op.Key, Value: op.Value, ModRevision: 1})
		}
	}
	return kvs
}

func mustLoad(t *testing.T, kvs []KV) *Image {
	t.Helper()
	img, err := FromKVs(kvs, 1)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// TestMetadataCostIsLinear: ten times the objects cost about ten times as much to load, and hardly more to change one.
func TestMetadataCostIsLinear(t *testing.T) {
	n := testutil.Size(200, 500)
	for name, kind := range metadataKinds {
		var load, change [2]float64
		for i, count := range []int{n, 10 * n} {
			var img *Image
			kvs, one := listingOf(kind, count), changesOf(kind(count))
			load[i] = allocated(func() { img = mustLoad(t, kvs) })
			change[i] = allocated(func() {
				if _, err := img.With(one); err != nil {
					t.Fatal(err)
				}
			})
		}
		t.Logf("%-17s bytes to load %8.0f and %9.0f, to add one %6.0f and %6.0f", name, load[0], load[1], change[0], change[1])
		if load[1] > 15*load[0] || change[1] > 64<<10 {
			t.Errorf("%s cost more than they should", name)
		}
	}
}

func TestACLSearchesUseAnIndex(t *testing.T) {
	img := mustLoad(t, listingOf(metadataKinds["ACLs"], 5000))
	a := numberedACL(4321)
	anyACL := ACLFilter{Type: ACLResourceAny, Pattern: ACLPatternAny, Operation: ACLOperationAny, Permission: ACLPermissionAny}
	byName, byPrincipal := anyACL, anyACL
	byName.Name, byPrincipal.Principal = &a.Name, &a.Principal
	for _, f := range []ACLFilter{exactFilter(a), byName, byPrincipal} {
		if matched, examined := img.acls.search(&f); !slices.Equal(matched, []ACL{a}) || examined != 1 {
			t.Errorf("%+v matches %v after %d ACLs", f, matched, examined)
		}
	}
	results, plans := DeleteACLs(img, slices.Repeat([]ACLFilter{anyACL}, 1000))
	if !errors.Is(results[0].Err, kerr.InvalidRequest) || len(plans) > 0 {
		t.Errorf("a response of five million ACLs: %v", results[0].Err)
	}
}

// TestACLIndexesAgreeWithAScan creates and deletes ACLs at random.
func TestACLIndexesAgreeWithAScan(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(of ...string) string { return of[rng.IntN(len(of))] }
	random := func() ACL {
		return ACL{
			ACLResource{[]ACLResourceType{ACLTopic, ACLGroup}[rng.IntN(2)], []ACLPattern{ACLPatternLiteral, ACLPatternPrefixed}[rng.IntN(2)], pick("*", "a", "ab", "abc", "b")},
			ACLEntry{pick("User:*", "User:a", "User:ab"), "*", []ACLOperation{ACLRead, ACLWrite}[rng.IntN(2)], ACLAllow},
		}
	}
	img := Empty()
	for step := range 1000 {
		f := exactFilter(random())
		f.Pattern = []ACLPattern{f.Pattern, ACLPatternAny, ACLPatternMatch}[rng.IntN(3)]
		f.Type = []ACLResourceType{f.Type, ACLResourceAny}[rng.IntN(2)]
		f.Name, f.Principal = []*string{f.Name, f.Name, nil}[rng.IntN(3)], []*string{f.Principal, nil}[rng.IntN(2)]
		all := img.acls.All()
		if len(all) != img.acls.Len() {
			t.Fatalf("step %d: %d ACLs, counted %d", step, len(all), img.acls.Len())
		}
		if got, want := img.acls.Select(f), slices.DeleteFunc(all, func(a ACL) bool { return !f.matches(a) }); !slices.Equal(got, want) {
			t.Fatalf("step %d: %+v selects %v, want %v", step, f, got, want)
		}
		_, plans := CreateACLs(img, []ACL{random(), random()})
		if step%4 == 0 {
			_, plans = DeleteACLs(img, []ACLFilter{f})
		}
		for _, p := range plans {
			img = committed(t, img, p)
		}
	}
}

// TestQuotasOfOneUserUseAnIndex: an operator describes the quotas of each of its users again and again.
func TestQuotasOfOneUserUseAnIndex(t *testing.T) {
	user, client := QuotaName{Given: true, Name: "u42"}, QuotaName{Given: true, Name: "c"}
	kvs := listingOf(metadataKinds["quotas"], 5000)
	for _, entity := range []QuotaEntity{{User: user, Client: client}, {Client: client}, {User: QuotaName{Given: true, Default: true}}} {
		kvs = append(kvs, KV{Key: quotaKey(entity), Value: encode(quotaRecord{V: 1, Quotas: map[string]float64{QuotaProducerBytes: 1}}), ModRevision: 1})
	}
	quotas := mustLoad(t, kvs).Quotas()
	for _, name := range []QuotaName{user, {Given: true, Default: true}, {Given: true, Name: "nobody"}} {
		var got []*QuotaEntry
		bytes := allocated(func() { got = quotas.OfUser(name) })
		want := slices.DeleteFunc(quotas.All(), func(e *QuotaEntry) bool { return e.Entity.User != name })
		if !slices.Equal(got, want) || bytes > 64<<10 {
			t.Errorf("%+v: %d entries with %.0f bytes allocated, want %d", name, len(got), bytes, len(want))
		}
	}
}
