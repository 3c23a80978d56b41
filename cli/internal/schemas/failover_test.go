package schemas

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedRegistry responds with one status after the other. 0 is a broken connection.
type scriptedRegistry struct {
	t        *testing.T
	statuses []int
	hosts    string
}

func (s *scriptedRegistry) RoundTrip(req *http.Request) (*http.Response, error) {
	want := map[string]string{"a": "/subjects/x%2Fy?q=1 schema", "b": "/api/subjects/x%2Fy?q=1 schema"}[req.URL.Host]
	if body, _ := io.ReadAll(req.Body); fmt.Sprintf("%s %s", req.URL.RequestURI(), body) != want {
		s.t.Errorf("sent %s with %q", req.URL, body)
	}
	status := s.statuses[len(s.hosts)]
	if s.hosts += req.URL.Host; status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

func TestRequestsAreRepeatedAtAllAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addresses, _ := ParseURLs("a,b/api")
		f := &failover{addresses: addresses, retries: defaultRetries}
		for _, step := range []struct {
			statuses []int
			hosts    string
		}{
			{[]int{404}, "a"},
			{[]int{429, 0, 503, 200}, "abab"},
			{[]int{200}, "b"},
			{[]int{408, 500, 502, 504, 0, 0, 503, 503}, "babababa"},
		} {
			registry := &scriptedRegistry{t: t, statuses: step.statuses}
			f.client = &http.Client{Transport: registry}
			resp, err := (&http.Client{Transport: f}).Post("http://a/subjects/x%2Fy?q=1", "", strings.NewReader("schema"))
			if err != nil || resp.StatusCode != step.statuses[len(step.statuses)-1] || registry.hosts != step.hosts {
				t.Errorf("%v: asked %s, and got %v, %v", step.statuses, registry.hosts, resp, err)
			}
		}
	})
}

// hungRegistry counts its requests, and responds to none.
type hungRegistry struct{ requests int }

func (h *hungRegistry) RoundTrip(req *http.Request) (*http.Response, error) {
	h.requests++
	<-req.Context().Done()
	return nil, req.Context().Err()
}

func TestRetriesEndWithTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addresses, _ := ParseURLs("a,b")
		registry := &hungRegistry{}
		f := &failover{addresses: addresses, retries: defaultRetries, retryFor: time.Second, client: &http.Client{Transport: registry, Timeout: time.Second}}
		began := time.Now()
		if _, err := (&http.Client{Transport: f}).Get("http://a/subjects"); err == nil || registry.requests != 2 || time.Since(began) != 2*time.Second {
			t.Errorf("%d requests in %v: %v", registry.requests, time.Since(began), err)
		}
	})
}
