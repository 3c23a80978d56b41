package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/registry"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLargeListIsSentInParts: the client gets the list that one response would have, and no message
// between the brokers is much larger than a part.
func TestLargeListIsSentInParts(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	const schemaBytes, subjects = 500 << 10, 12
	s, img := newSession(t), ledBy(t, 2)
	schema := schemaBody(registry.Avro, `{"type":"record","name":"R","doc":"`+strings.Repeat("x", schemaBytes)+`","fields":[]}`)
	for i := range subjects {
		s.want(fmt.Sprintf("POST /subjects/s%02d/versions", i), schema, 200)
	}
	var parts int
	var betweenParts func() *reply
	forward := func(ctx context.Context, _ int32, message []byte) ([]byte, error) {
		var m envelope
		if err := json.Unmarshal(message, &m); err != nil {
			return nil, err
		}
		if parts++; parts == 2 && betweenParts != nil {
			if r := betweenParts(); r != nil {
				return json.Marshal(enveloped{Results: r})
			}
		}
		r, err := finish(s.api.dispatch(ctx, m.Args, s.run))
		if err != nil {
			return nil, err
		}
		if len(r.Body) > partBytes+2*schemaBytes {
			t.Errorf("a part has %d bytes", len(r.Body))
		}
		return json.Marshal(enveloped{Results: &r})
	}
	broker := newCalls(Cluster{NodeID: 1, Image: func() *metadata.Image { return img }, Forward: forward}, nil, zerolog.Nop())
	list := func(query url.Values) ([]byte, error) {
		var got bytes.Buffer
		c := &call{Method: http.MethodGet, Path: []string{"schemas"}, Query: query, InParts: true}
		parts = 0
		err := broker.writeParts(t.Context(), &got, c, broker.do(t.Context(), c))
		return got.Bytes(), err
	}

	for _, query := range []url.Values{{}, {"offset": {"2"}, "limit": {"7"}}} {
		want := ask(t, s.api, s.run, http.MethodGet, "/schemas?"+query.Encode(), "").Body
		if got, err := list(query); err != nil || !bytes.Equal(got, want) || parts < 2 {
			t.Errorf("%v: %d bytes in %d parts, %v; want the same %d bytes as in one response", query, len(got), parts, err, len(want))
		}
	}

	want := ask(t, s.api, s.run, http.MethodGet, "/schemas", "").Body
	betweenParts = func() *reply {
		s.want("DELETE /subjects/s00", "", 200)
		return nil
	}
	if got, err := list(nil); err != nil || !bytes.Equal(got, want) {
		t.Errorf("a subject that was already sent is deleted: %d bytes, %v; want %d", len(got), err, len(want))
	}

	betweenParts = func() *reply { return new(rejection(http.StatusForbidden, "denied")) }
	if got, err := list(nil); err == nil || json.Valid(got) {
		t.Errorf("a list that lacks a part looks complete: %v", err)
	}
}
