package etcdstore_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

var breakingValue = []byte("this value breaks the connection")

// breakingConn closes in place of sending breakingValue.
type breakingConn struct{ net.Conn }

func (c breakingConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, breakingValue) {
		return len(p), c.Close()
	}
	return c.Conn.Write(p)
}

// A starting node repeats a write after ErrUnavailable, and ends after other errors.
func TestWriteOnABrokenConnectionIsUnavailable(t *testing.T) {
	t.Parallel()
	s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
		Options:   etcdstore.Options{Log: zerolog.Nop()},
		Endpoints: []string{startServer(t)},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return breakingConn{conn}, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Key: "k", Value: breakingValue}}})
	if !errors.Is(err, metadata.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}
