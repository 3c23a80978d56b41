package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// withLogin adds the session's login to properties that need one and have none.
func (s *Session) withLogin(props Properties) (Properties, error) {
	if s.Login == nil || props["sasl.jaas.config"] != "" || !strings.Contains(strings.ToUpper(props["security.protocol"]), "SASL_") {
		return props, nil
	}
	entry, err := s.Login(strings.ToUpper(strings.TrimSpace(props["sasl.mechanism"])))
	if err != nil {
		return nil, err
	}
	props = maps.Clone(props)
	props["sasl.jaas.config"] = entry
	return props, nil
}

// sharedTokens lets all clients of a command use one token. gregor top connects every few seconds, and providers limit or bill tokens.
type sharedTokens struct {
	settings map[string]string
	source   *tokensource.Source
}

func (s *Session) tokenSource(props Properties) (*tokensource.Source, error) {
	settings, err := secure.TokenProperties(props)
	if err != nil {
		return nil, err
	}
	if last, ok := s.tokens.Load().(*sharedTokens); ok && maps.Equal(last.settings, settings) {
		return last.source, nil
	}
	source, err := tokensource.New(settings)
	if err == nil {
		s.tokens.Store(&sharedTokens{settings, source})
	}
	return source, err
}

// dialer makes short-lived connections with the TLS and SASL of the properties.
func (s *Session) dialer(props Properties) (secure.DialFunc, error) {
	if !secure.UsesTokens(props) {
		return secure.ClientDialer(props, s.DialContext)
	}
	tokens, err := s.tokenSource(props)
	if err != nil {
		return nil, err
	}
	return secure.ClientDialerWithTokens(props, tokens.Mechanism(), s.DialContext)
}

// securityOptions makes a client connect with the TLS and SASL of the properties. others are the client's other options.
func (s *Session) securityOptions(ctx context.Context, props Properties, others ...kgo.Opt) ([]kgo.Opt, error) {
	var opts []kgo.Opt
	// kgo authenticates with tokens itself, because it can then present the next token on a connection that is in use (KIP-368).
	if secure.UsesTokens(props) {
		tokens, err := s.tokenSource(props)
		if err != nil {
			return nil, err
		}
		if _, err := tokens.Token(ctx); err != nil { // so that no broker is blamed for the provider
			return nil, err
		}
		opts = append(opts, kgo.SASL(&warningMechanism{Mechanism: tokens.Mechanism(), out: s.Err}))
		props = maps.Clone(props)
		props["security.protocol"] = strings.Replace(strings.ToUpper(props["security.protocol"]), "SASL_", "", 1)
	}
	dial, err := secure.ClientDialer(props, s.dialInTime)
	return append(opts, kgo.Dialer(watchRejections(limitResponses(dial, others), others))), err
}

// warningMechanism warns once for each outage of the provider, because kgo retries in silence.
type warningMechanism struct {
	sasl.Mechanism
	out     io.Writer
	failing atomic.Bool
}

// Authenticate implements sasl.Mechanism.
func (m *warningMechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	session, first, err := m.Mechanism.Authenticate(ctx, host)
	failed := err != nil && ctx.Err() == nil
	if failedBefore := m.failing.Swap(failed); failed && !failedBefore && m.out != nil {
		fmt.Fprintln(m.out, "warning:", err)
	}
	return tokenExchange{session}, first, err
}
