package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

const seeCannotConnect = "See docs/emergencies/cannot-connect.md"

// wrongProtocol says how a listener differs from the client's security.protocol.
type wrongProtocol string

func (w wrongProtocol) Error() string { return string(w) }

// explain finds out which protocol a listener speaks that has closed the connection. It sends no password.
func (c *checkup) explain(ctx context.Context, address string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" || ctx.Err() != nil || connectionFinding("", err).Check != "connection" {
		return err
	}
	protocol := strings.ToUpper(c.props["security.protocol"])
	usesTLS, usesSASL := strings.Contains(protocol, "SSL"), strings.Contains(protocol, "SASL")
	switch {
	case !usesTLS && c.speaksTLS(ctx, address):
		return wrongProtocol("requires TLS, which this client does not use")
	case usesTLS && c.mechanisms(ctx, c.dialTCP, address) != nil:
		return wrongProtocol("does not use TLS, but this client does")
	case !usesSASL:
		if offered := c.mechanisms(ctx, c.dial, address); len(offered) > 0 {
			return wrongProtocol("requires SASL (" + strings.Join(offered, ", ") + "), which this client does not use")
		}
	}
	return err
}

// speaksTLS trusts no certificate, so the handshake never completes.
func (c *checkup) speaksTLS(ctx context.Context, address string) bool {
	conn, err := c.dialTCP(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(address)
	err = tls.Client(conn, &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}).HandshakeContext(ctx)
	_, showedCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	return showedCertificate
}

// mechanisms returns the SASL mechanisms of a listener, or nil if the listener does not respond in Kafka's protocol.
func (c *checkup) mechanisms(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), address string) []string {
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil
	}
	defer conn.Close()
	resp, err := (&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}).RequestWith(ctx, &brokerConn{Conn: conn, clientID: c.clientID})
	if err != nil {
		return nil
	}
	return append([]string{}, resp.SupportedMechanisms...)
}

// connectionFinding names the cause for which a client cannot use an address.
func connectionFinding(subject string, err error) diagnosis.Finding {
	const seeSecurity, setProtocol = " See docs/emergencies/access-denied.md", "Correct security.protocol in the file of --config, or use the port of another listener."
	const seeTokens = " See docs/single-sign-on.md#when-a-login-fails"
	finding := func(check, what, cure string) diagnosis.Finding {
		f := diagnosis.Finding{Check: check, Severity: diagnosis.Error, Summary: subject + " " + what, Cure: cure}
		if err.Error() != what {
			f.Detail = err.Error()
		}
		return f
	}
	var (
		protocol wrongProtocol
		invalid  x509.CertificateInvalidError
		op       *net.OpError
		timeout  net.Error
	)
	switch {
	case errors.Is(err, tokensource.ErrNoToken):
		return finding("login", "needs a token, which this client cannot get", "Check the token file, or the token endpoint, the client id and the secret."+seeTokens)
	case errors.Is(err, tokensource.ErrRejected):
		return finding("login", "rejects the token", "Find the reason in the broker's log."+seeTokens)
	case errors.As(err, &protocol):
		return finding("protocol", string(protocol), setProtocol+seeSecurity)
	case errors.Is(err, kerr.IllegalSaslState):
		return finding("protocol", "does not use SASL, but this client does", setProtocol+seeSecurity)
	case errors.Is(err, kerr.MismatchedEndpointType):
		return finding("protocol", "is a controller's listener", "Use the port of a broker's listener. "+seeCannotConnect)
	case errors.Is(err, ErrNotGregor):
		return finding("protocol", "is not a gregor broker", "Check the address. "+seeCannotConnect)
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return finding("login", "does not offer this client's SASL mechanism", "Correct sasl.mechanism."+seeSecurity)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return finding("login", "rejects the user name or the password", "Correct sasl.jaas.config, and check that the user exists for this sasl.mechanism."+seeSecurity)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return finding("certificate", "has a certificate that has expired or is not valid yet",
			"Check this machine's clock, and replace the broker's key store. See docs/tls.md#renewal")
	case errors.As(err, new(x509.HostnameError)):
		return finding("certificate", "has a certificate for other names", "Use a name from the certificate, or issue a certificate with this name."+seeSecurity)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return finding("certificate", "has a certificate that this client does not trust", "Set ssl.truststore.location to the cluster's CA."+seeSecurity)
	case errors.As(err, &op) && op.Op == "remote error":
		return finding("certificate", "rejects this client's certificate or TLS settings", "Check ssl.keystore.location and the expiry of its certificate."+seeSecurity)
	case errors.As(err, &op) && op.Op == "dial":
		return finding("connection", "cannot be reached", "Check the address, that the broker runs, and the firewall. "+seeCannotConnect)
	case errors.As(err, &timeout) && timeout.Timeout():
		return finding("connection", "accepts connections, but does not respond",
			"Read the broker's log: it may be paused, waiting for a quorum at its start, or at its limit of connections or file descriptors. "+seeCannotConnect)
	}
	return finding("connection", "closes the connection",
		"Check the port, and read the broker's log: it may be at its limit of connections or file descriptors, or be cut off from its cluster. "+seeCannotConnect)
}
