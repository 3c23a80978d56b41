package source

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// The client keys that a source takes. Only the token endpoint names a file or a URL, and checkTokenEndpoint restricts it.
var (
	saslKeys  = []string{"sasl.mechanism", "sasl.jaas.config"}
	tlsKeys   = []string{"ssl.enabled.protocols", "ssl.cipher.suites", "ssl.endpoint.identification.algorithm"}
	storeKeys = []string{
		"ssl.keystore.type", "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.key.password",
		"ssl.truststore.type", "ssl.truststore.certificates",
	}
	inlineKeys = slices.Concat([]string{protocolKey}, saslKeys, tlsKeys, storeKeys, tokensource.Keys)
)

const protocolKey = "security.protocol"

// Inline turns a client's properties into those that New takes. It reads the stores that they
// name, and drops the keys that do not say how to connect. The caller has resolved placeholders,
// and has put the entry of a JAAS file into sasl.jaas.config.
func Inline(properties map[string]string) (map[string]string, error) {
	inline := map[string]string{}
	keep := func(keys ...string) {
		for _, key := range keys {
			if value, ok := properties[key]; ok {
				inline[key] = value
			}
		}
	}
	keep(protocolKey)
	protocol := word(properties[protocolKey])
	if secure.UsesTokens(properties) {
		keep("sasl.mechanism")
		tokens, err := secure.TokenProperties(properties)
		if err != nil {
			return nil, err
		}
		maps.Copy(inline, tokens)
	} else if strings.HasPrefix(protocol, "SASL_") {
		keep(saslKeys...)
	}
	if strings.HasSuffix(protocol, "SSL") {
		keep(tlsKeys...)
		stores, err := secure.StoresAsText(properties)
		if err != nil {
			return nil, err
		}
		maps.Copy(inline, stores)
	}
	if _, err := dialer(inline, nil); err != nil {
		return nil, err
	}
	return inline, nil
}

// HasLogin reports whether inline properties make a connection present a password or a token.
func HasLogin(properties map[string]string) bool {
	return properties["sasl.jaas.config"] != "" || secure.UsesTokens(properties)
}

func word(value string) string { return strings.ToUpper(strings.TrimSpace(value)) }

// checkTokenEndpoint keeps the author of a link from making a broker read any file or request any URL (CVE-2025-27817).
func checkTokenEndpoint(properties map[string]string, allowed []string) error {
	if endpoint, named := properties[tokensource.URLKey]; named && !slices.Contains(allowed, endpoint) {
		return fmt.Errorf("the key %q is rejected, because this broker's follow.token.endpoint.urls does not list its value", tokensource.URLKey)
	}
	return nil
}

// dialer connects as inline properties say.
func dialer(properties map[string]string, below secure.DialFunc) (secure.DialFunc, error) {
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if !slices.Contains(inlineKeys, key) {
			return nil, fmt.Errorf("the key %.100q is refused: a broker opens no file, URL or provider for a source, and takes only %s", key, strings.Join(inlineKeys, ", "))
		}
	}
	if strings.HasPrefix(word(properties[protocolKey]), "SASL_") {
		const choices = " is not supported for a source: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, or a client certificate"
		switch word(properties["sasl.mechanism"]) {
		case "", "GSSAPI":
			return nil, errors.New("sasl.mechanism: Kerberos (GSSAPI, the default)" + choices)
		case "AWS_MSK_IAM":
			return nil, errors.New("sasl.mechanism: MSK's IAM (AWS_MSK_IAM)" + choices)
		case "OAUTHBEARER":
			if properties["sasl.jaas.config"] != "" { // its options can name files
				return nil, fmt.Errorf("with OAUTHBEARER, a source takes these keys instead of sasl.jaas.config: %s", strings.Join(tokensource.Keys, ", "))
			}
		}
	}
	if below == nil {
		below = (&net.Dialer{}).DialContext
	}
	return secure.ClientDialer(properties, below)
}
