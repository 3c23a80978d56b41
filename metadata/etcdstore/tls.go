package etcdstore

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc/credentials"
)

// renewedTLS asks for the configuration at each handshake. A tls.Config can renew its own
// certificate, but not the authorities that it trusts.
type renewedTLS struct {
	credentials.TransportCredentials
	current func() *tls.Config
}

func (r renewedTLS) ClientHandshake(ctx context.Context, serverName string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := r.current()
	if config.ServerName != "" {
		serverName = config.ServerName // gRPC replaces the configured name with the authority
	}
	secured, info, err := credentials.NewTLS(config).ClientHandshake(ctx, serverName, conn)
	if err != nil {
		return nil, nil, err
	}
	return alertingConn{secured}, info, nil
}

func (r renewedTLS) Clone() credentials.TransportCredentials { return r }

// alertingConn reports why a server has closed the connection. With TLS 1.3, a server rejects a
// client certificate after the client's handshake has ended, so the first write fails with only
// "broken pipe" while the server's alert waits to be read.
type alertingConn struct{ net.Conn }

func (c alertingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err == nil || c.SetReadDeadline(time.Now().Add(100*time.Millisecond)) != nil {
		return n, err
	}
	var alert *net.OpError
	if _, readErr := c.Read(make([]byte, 1)); errors.As(readErr, &alert) && alert.Op == "remote error" {
		return n, readErr
	}
	return n, err
}
