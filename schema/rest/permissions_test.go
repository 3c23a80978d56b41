package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/webaccess"
)

// A leader of version 0.3.0 ignores call.Client. It must not serve a client that only ACLs of subjects allow.
func TestOlderLeaderServesNoClientOfSingleSubjects(t *testing.T) {
	older := newCalls(Cluster{Forward: func(_ context.Context, _ int32, message []byte) ([]byte, error) {
		var m struct{ Args *struct{ Method string } }
		if err := json.Unmarshal(message, &m); err != nil || m.Args == nil {
			return []byte(`{"code":42}`), nil //nolint:nilerr // the error travels in the response
		}
		return []byte(`{"results":{"Status":200}}`), nil
	}}, nil, zerolog.Nop())
	for bySubjectOnly, want := range map[bool]int{false: http.StatusOK, true: http.StatusInternalServerError} {
		r, err := older.there(t.Context(), 2, &call{Method: http.MethodGet, Client: &webaccess.Client{}, bySubjectOnly: bySubjectOnly})
		if err != nil || r.Status != want || bySubjectOnly != strings.Contains(string(r.Body), "upgrade") {
			t.Errorf("%v: %d %s, %v", bySubjectOnly, r.Status, r.Body, err)
		}
	}
}
