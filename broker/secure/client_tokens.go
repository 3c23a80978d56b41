package secure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// UsesTokens reports whether a client's properties ask for SASL/OAUTHBEARER.
func UsesTokens(props map[string]string) bool {
	word := func(key string) string { return strings.ToUpper(strings.TrimSpace(props[key])) }
	return strings.HasPrefix(word("security.protocol"), "SASL_") && word("sasl.mechanism") == auth.OAuthBearer
}

// TokenProperties reads where a client gets its OAuth tokens, from the properties of Kafka's Java client or of librdkafka. The result
// has one spelling for each setting, and the endpoint's CA as text.
func TokenProperties(props map[string]string) (map[string]string, error) {
	get := func(key string) string { return strings.TrimSpace(props[key]) }
	if get(tokensource.URLKey) == "" {
		return nil, fmt.Errorf("OAUTHBEARER needs %s: the provider's token endpoint, or file:/PATH for a file with a token", tokensource.URLKey)
	}
	entry := &auth.LoginEntry{}
	if get(jaasKey) != "" {
		var err error
		if entry, err = auth.ParseLoginEntry(props[jaasKey]); err != nil {
			return nil, fmt.Errorf("%s: %w", jaasKey, err)
		}
	}
	ca, err := endpointCA(get("https.ca.location"), entry)
	if err != nil {
		return nil, fmt.Errorf("the CA of the token endpoint: %w", err)
	}
	result := map[string]string{
		tokensource.URLKey:          get(tokensource.URLKey),
		tokensource.ClientIDKey:     cmp.Or(get(tokensource.ClientIDKey), entry.Option("clientId"), get("sasl.oauthbearer.client.id")),
		tokensource.ClientSecretKey: cmp.Or(get(tokensource.ClientSecretKey), entry.Option("clientSecret"), get("sasl.oauthbearer.client.secret")),
		tokensource.ScopeKey:        cmp.Or(get(tokensource.ScopeKey), entry.Option("scope")),
		tokensource.ExtensionsKey:   cmp.Or(extensionsOf(entry), get(tokensource.ExtensionsKey)),
		tokensource.CAKey:           cmp.Or(ca, get(tokensource.CAKey)),
	}
	maps.DeleteFunc(result, func(_, value string) bool { return value == "" })
	return result, nil
}

// endpointCA reads librdkafka's file, or else the trust store among the options of the login entry.
func endpointCA(path string, entry *auth.LoginEntry) (string, error) {
	if path != "" && path != "probe" { // "probe" asks for the system's CAs
		return textfile.Read(path)
	}
	stores, err := StoresAsText(entry.Options)
	return stores["ssl.truststore.certificates"], err
}

func extensionsOf(entry *auth.LoginEntry) string {
	var pairs []string
	for option, value := range entry.Options {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			pairs = append(pairs, name+"="+value)
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

// useTokens makes the dialer authenticate with OAUTHBEARER.
func (d *Dialer) useTokens(props map[string]string, tokens sasl.Mechanism) error {
	if tokens == nil {
		settings, err := TokenProperties(props)
		if err != nil {
			return err
		}
		source, err := tokensource.New(settings)
		if err != nil {
			return err
		}
		tokens = source.Mechanism()
	}
	d.mechanism = auth.OAuthBearer
	d.login = func(ctx context.Context) (auth.Client, error) {
		session, first, err := tokens.Authenticate(ctx, "")
		return &bearerClient{session: session, first: first}, err
	}
	return nil
}

// bearerClient adapts a session of franz-go to auth.Client.
type bearerClient struct {
	session sasl.Session
	// first is nil once it is sent.
	first []byte
}

func (c *bearerClient) Step(challenge []byte) (message []byte, done bool, err error) {
	if c.first != nil {
		message, c.first = c.first, nil
		return message, false, nil
	}
	done, message, err = c.session.Challenge(challenge)
	return message, done, err
}
