package broker

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/internal/incident"
)

// noteIncident counts what happens to a client outside of a response.
func (c *conn) noteIncident(kind, request, detail string) {
	in := incident.Incident{Kind: kind, Request: request, Client: c.clientID, Principal: c.info.Principal, Host: c.info.RemoteHost}
	c.s.o.Handler.Incidents.Add(in, detail)
}

// noteFailedLogin leaves out connections that just end, such as the probes of a load balancer.
func (c *conn) noteFailedLogin(err error) {
	if op, ok := errors.AsType[*net.OpError](err); errors.Is(err, io.EOF) || ok && op.Op == "read" {
		return
	}
	in := incident.Incident{Kind: incident.LoginFailed, Client: c.clientID, Host: c.info.RemoteHost}
	detail := fmt.Sprintf("listener %s: %v", c.info.Listener, err)
	if c.session != nil && c.session.TokenRejection() != nil {
		in.TokenCause = incident.TokenCauseOf(detail)
	}
	if wrong, ok := errors.AsType[wrongSecret](err); ok {
		in.ClaimedUser = wrong.ClaimedUser().String()
	}
	c.s.o.Handler.Incidents.Add(in, detail)
}

// wrongSecret is the error for the failed login of a user that exists.
type wrongSecret interface {
	error
	ClaimedUser() auth.Principal
}

// noteUnreadable reports the end of a connection whose request could not be read. The client sees only a closed connection.
func (c *conn) noteUnreadable(err error) {
	request := ""
	if c.request != nil {
		request = apiname.Of(c.request.Header.Key)
	}
	switch {
	case errors.Is(err, kerr.UnsupportedVersion):
		c.noteIncident(incident.UnservedVersion, request, err.Error())
	case errors.Is(err, kerr.InvalidRequest), errors.Is(err, errMemory), errors.Is(err, errSlow):
		c.noteIncident(incident.UnreadableRequest, request, err.Error())
	}
}

// rejectSize returns errFrameSize. The first bytes of another protocol look like the size of a huge frame.
func (c *conn) rejectSize(size int) error {
	const tlsHandshake, httpGet = 0x1603, 0x47455420
	detail := fmt.Sprintf("a request of %d bytes is out of range; socket.request.max.bytes is %d", size, c.s.o.MaxRequestBytes)
	switch {
	case size>>16 == tlsHandshake:
		detail = "the client uses TLS, but the listener " + c.info.Listener + " does not"
	case size == httpGet:
		detail = "the client sent HTTP to the Kafka listener " + c.info.Listener
	}
	c.noteIncident(incident.UnreadableRequest, "", detail)
	return errFrameSize
}

// quotasOf names the quotas that can throttle a request.
func quotasOf(key int16) string {
	switch key {
	case keyProduce:
		return "the client exceeds its producer_byte_rate or request_percentage"
	case keyFetch, keyShareFetch:
		return "the client exceeds its consumer_byte_rate or request_percentage"
	case keyCreateTopics, keyDeleteTopics, keyCreatePartitions:
		return "the client exceeds its controller_mutation_rate or request_percentage"
	}
	return "the client exceeds its request_percentage"
}
