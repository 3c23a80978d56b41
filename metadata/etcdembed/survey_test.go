package etcdembed

import (
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/gregor-broker/gregor/metadata/etcd"
)

func TestSurveyTellsEmptyMembersFromAllOthers(t *testing.T) {
	member := func(kind, members string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if kind == "" {
				panic(http.ErrAbortHandler)
			}
			if w.Header().Set(memberHeader, kind); members == "" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			io.WriteString(w, members)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	silent := member("", "")
	for name, c := range map[string]struct {
		address string
		want    etcd.Others
	}{
		"waits without data":        {member(memberNew, ""), etcd.Others{}},
		"does not respond":          {silent, etcd.Others{Silent: []string{silent}}},
		"starts with data":          {member(memberOld, ""), etcd.Others{HaveData: true}},
		"has joined since it began": {member(memberNew, `[{"name":"1"}]`), etcd.Others{HaveData: true}},
	} {
		// On a loaded machine, the question may time out.
		var got etcd.Others
		for range 10 {
			got = inspectOthers(t.Context(), etcd.ServerOptions{Name: "0", Members: map[string]string{"0": silent, "1": c.address}})
			if len(got.Silent) == len(c.want.Silent) {
				break
			}
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("a member that %s: %+v", name, got)
		}
	}
}
