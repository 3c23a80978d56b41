package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// conn is a connection that is opened again after an error. It logs in if it has a user.
type conn struct {
	addr, user string
	*wire.Conn
}

func (c *conn) close() {
	if c != nil && c.Conn != nil {
		_ = c.Close() // no response is awaited any more
		c.Conn = nil
	}
}

// open returns when the broker serves the connection, so that the next request is not overtaken by those of other connections.
func (c *conn) open() (err error) {
	if c.Conn != nil {
		return nil
	}
	if c.Conn, err = wire.Dial(c.addr); err != nil {
		return err
	}
	if c.user == "" {
		_, err = c.call(build(kmsg.ApiVersions, 0, nil))
	} else if _, err = c.call(build(kmsg.SASLHandshake, 1, M{"Mechanism": "PLAIN"})); err == nil {
		_, err = c.call(build(kmsg.SASLAuthenticate, 1, M{"SASLAuthBytes": []byte("\x00" + c.user + "\x00" + password)}))
	}
	return err
}

// call returns an empty response beside an error, so that an action can go on. The error is compared in the response's place.
func (c *conn) call(req kmsg.Request) (kmsg.Response, error) {
	if err := c.open(); err != nil {
		return req.ResponseKind(), err
	}
	resp, err := c.Do(req)
	if err != nil {
		c.close()
		return req.ResponseKind(), err
	}
	return resp, nil
}
