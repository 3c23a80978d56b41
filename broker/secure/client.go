package secure

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregor-broker/gregor/config"
)

// DialFunc connects, as the DialContext of a net.Dialer does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// ClientDialer connects as a client's security.protocol, ssl.* and sasl.* say. A client is to a broker
// what brokers are to each other, so the keys are read as those of a listener that only
// exists here. below makes the connections that are then secured.
func ClientDialer(props map[string]string, below DialFunc) (DialFunc, error) {
	return ClientDialerWithTokens(props, nil, below)
}

// ClientDialerWithTokens is ClientDialer for dialers that share their OAuth tokens. If the properties ask for OAUTHBEARER and tokens is
// nil, the dialer gets its own tokens.
func ClientDialerWithTokens(props map[string]string, tokens sasl.Mechanism, below DialFunc) (DialFunc, error) {
	const (
		listener  = "CLIENT"
		mechanism = "sasl.mechanism.inter.broker.protocol"
	)
	protocol := strings.ToUpper(strings.TrimSpace(props["security.protocol"]))
	switch protocol {
	case "", "PLAINTEXT":
		return below, nil
	case "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, fmt.Errorf("Invalid value %s for configuration security.protocol: String must be one of (case insensitive): PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", props["security.protocol"])
	}
	source := config.Source{Name: "the client's properties"}
	for key, value := range props {
		if strings.HasPrefix(key, "ssl.") {
			source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
		}
	}
	if UsesTokens(props) { // nodes have no tokens, so NewDialer sets up only TLS
		protocol = strings.TrimPrefix(protocol, "SASL_")
	}
	ownKey := ""
	if strings.HasPrefix(protocol, "SASL") {
		name := strings.ToUpper(strings.TrimSpace(props["sasl.mechanism"]))
		if name == "" {
			name = "GSSAPI"
		}
		ownKey = "listener.name.client." + strings.ToLower(name) + ".sasl.jaas.config"
		source.Lines = append(source.Lines, config.Line{Key: mechanism, Value: name})
		if jaas := props["sasl.jaas.config"]; jaas != "" {
			source.Lines = append(source.Lines, config.Line{Key: ownKey, Value: jaas})
		}
	}
	values, _, err := config.Build(source)
	if err != nil {
		return nil, err
	}
	d, err := NewDialer(values, listener, protocol, mechanism, nil)
	if err != nil {
		// Name the keys that the client's file has.
		switch key, cause := KeyOf(err); key {
		case "":
			return nil, err
		case mechanism:
			return nil, fmt.Errorf("sasl.mechanism: %w", cause)
		case ownKey:
			if props["sasl.jaas.config"] == "" {
				cause = errors.New("is not set")
			}
			return nil, fmt.Errorf("sasl.jaas.config: %w", cause)
		default:
			return nil, fmt.Errorf("%s: %w", key, cause)
		}
	}
	if UsesTokens(props) {
		if err := d.useTokens(props, tokens); err != nil {
			return nil, err
		}
	}
	d.below = below
	return d.DialContext, nil
}

// StoresAsText reads the key store and the trust store that a client's properties name. It
// returns the properties that say the same in PEM, with no file and no password.
func StoresAsText(props map[string]string) (map[string]string, error) {
	source := config.Source{Name: "the client's properties"}
	for key, value := range props {
		if strings.HasPrefix(key, "ssl.") {
			source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
		}
	}
	values, _, err := config.Build(source)
	if err != nil {
		return nil, err
	}
	settings := readTLS(values, "CLIENT", false)
	own, err := settings.keyStore()
	if err != nil {
		return nil, err
	}
	trusted, err := settings.trustStore()
	if err != nil {
		return nil, err
	}
	text := map[string]string{}
	add := func(key, kind string, der []byte) {
		text[key] += string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	if own != nil {
		key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
		if err != nil {
			return nil, wrong("ssl.keystore.location", err)
		}
		text["ssl.keystore.type"] = typePEM
		add("ssl.keystore.key", "PRIVATE KEY", key)
		for _, der := range own.Certificate {
			add("ssl.keystore.certificate.chain", "CERTIFICATE", der)
		}
	}
	for _, c := range trusted {
		text["ssl.truststore.type"] = typePEM
		add("ssl.truststore.certificates", "CERTIFICATE", c.Raw)
	}
	return text, nil
}
