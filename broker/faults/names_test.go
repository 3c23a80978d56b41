package faults

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRulesThatCannotMatch(t *testing.T) {
	for selector, want := range map[string]string{
		`"api":"Fetch","group":"g"`:                                      "Fetch names no group; use client_id",
		`"api":"Produce","group":"g"`:                                    "names no group",
		`"api":"OffsetCommit","transactional_id":"t"`:                    "names no transactional id",
		`"api":"EndTxn","topic":"t"`:                                     "has no list of topics",
		`"api":"Heartbeat","topic":"t"`:                                  "has no list of topics",
		`"api":"Vote"`:                                                   "does not serve",
		`"api":"SaslAuthenticate"`:                                       "authenticates",
		`"api":"FindCoordinator","group":"g","transactional_id":"t"`:     "either",
		`"topic":"t","partition":-1`:                                     "numbered from 0",
		`"api":"Fetch","topic":"t","error":"FETCH_SESSION_ID_NOT_FOUND"`: "whole request",

		`"api":"TxnOffsetCommit","group":"g","transactional_id":"t","topic":"t"`: "",
		`"api":"Produce","transactional_id":"t","topic":"t"`:                     "",
		`"api":"ShareFetch","group":"g","topic":"t"`:                             "",
		`"api":"OffsetFetch","group":"g","topic":"t"`:                            "",
		`"api":"DescribeGroups","group":"g"`:                                     "",
		`"api":"FindCoordinator","group":"g"`:                                    "",
		`"api":"Metadata","topic":"t"`:                                           "",
	} {
		var r Rule
		if err := json.Unmarshal([]byte(`{"delay":1,"warning":"of a copied rule",`+selector+`}`), &r); err != nil {
			t.Fatal(err)
		}
		if added, err := new(Set).Add(r); err != nil || (added.Warning == "") != (want == "") || !strings.Contains(added.Warning, want) {
			t.Errorf("%s: error %v and warning %q, want the warning %q", selector, err, added.Warning, want)
		}
	}
}

func TestWhereRequestsNameAGroup(t *testing.T) {
	for _, c := range []struct {
		req             kmsg.Request
		withAPI, always bool
	}{
		{&kmsg.HeartbeatRequest{Group: "g"}, true, true},
		{&kmsg.HeartbeatRequest{Group: "other"}, false, false},
		{&kmsg.ShareFetchRequest{GroupID: new("g")}, true, true},
		{&kmsg.ShareFetchRequest{}, false, false},
		{&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "other"}, {Group: "g"}}}, true, true},
		{&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, true, false},
		{&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, true, false},
		{&kmsg.FindCoordinatorRequest{CoordinatorKey: "g", CoordinatorType: 1}, false, false},
	} {
		for api, want := range map[string]bool{kmsg.NameForKey(c.req.Key()): c.withAPI, "": c.always} {
			s := &Set{}
			if _, err := s.Add(Rule{API: api, Group: "g", Close: true}); err != nil {
				t.Fatal(err)
			}
			if got := len(s.For(Request{Key: c.req.Key(), Body: c.req})) == 1; got != want {
				t.Errorf("a rule with the API %q matches %+v: %v", api, c.req, got)
			}
		}
	}
}
