package rest

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gregor-broker/gregor/broker/webaccess"
)

// Ask handles a request, whose path may have a query, for a user who is already identified: the
// viewer of a page. The viewer's permissions apply.
func (s *Server) Ask(ctx context.Context, who webaccess.Client, method, path string, body []byte) (status int, response []byte) {
	r, err := http.NewRequestWithContext(ctx, method, path, http.NoBody)
	if err != nil {
		return http.StatusBadRequest, nil
	}
	c, route, rejectedReply := parse(nowhere{}, r)
	if rejectedReply != nil {
		return rejectedReply.Status, rejectedReply.Body
	}
	if route.changes() { // pages also try reads that the viewer has not asked for
		defer func() { s.observe(who, route, c, reply{Status: status, Body: response}) }()
	}
	if err := s.authorize(who, route, c); err != nil {
		return http.StatusForbidden, failed(err).Body
	}
	c.Body = body
	out := s.calls.do(ctx, c)
	return out.Status, out.Body
}

// HasSubject says whether a subject has a version, in any context. It asks for no right: a user who writes to
// a topic has to learn that its consumers expect a schema.
func (s *Server) HasSubject(ctx context.Context, subject string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTime)
	defer cancel()
	status := s.calls.do(ctx, &call{Method: http.MethodGet, Path: []string{"subjects", subject, "versions", "latest"}}).Status
	if status != http.StatusOK && status != http.StatusNotFound {
		return false, fmt.Errorf("The schema registry answers %d.", status)
	}
	return status == http.StatusOK, nil
}

// nowhere takes the headers that a client would get.
type nowhere struct{}

func (nowhere) Header() http.Header         { return http.Header{} }
func (nowhere) Write(b []byte) (int, error) { return len(b), nil }
func (nowhere) WriteHeader(int)             {}
