package secure

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
)

// allowUnsecured is gregor's own key, without which tokens that nobody signed are
// refused.
const allowUnsecured = "sasl.oauthbearer.allow.unsecured.tokens"

const groupsClaim = "sasl.oauthbearer.groups.claim.name"

// validatorClass is the last part of the class that asks for signed tokens.
const validatorClass = "OAuthBearerValidatorCallbackHandler"

// bearer checks the tokens of one listener.
type bearer struct {
	rules auth.BearerRules
	// keys verify signatures; nil accepts tokens that have none.
	keys *keySet
	now  func() time.Time
	log  zerolog.Logger
}

// bearerSetting is a key's value for OAUTHBEARER on a listener, or else for the listener, or else for all listeners.
func bearerSetting(v *config.Values, listener, key string) string {
	text, ok := v.OfListener(listener, auth.OAuthBearer, key)
	if !ok {
		text, _ = v.ForListener(listener, key)
	}
	return strings.TrimSpace(text)
}

// newBearer reads the sasl.oauthbearer.* keys of a listener.
func newBearer(v *config.Values, listener string, entry *auth.LoginEntry, log zerolog.Logger) (*bearer, error) {
	get := func(key string) string { return bearerSetting(v, listener, key) }
	class, _ := v.OfListener(listener, auth.OAuthBearer, "sasl.server.callback.handler.class")
	switch {
	case class == "":
		return newUnsecured(get, listener, entry, log)
	case !strings.HasPrefix(class, "org.apache.kafka.common.security.oauthbearer.") || !strings.HasSuffix(class, "."+validatorClass):
		return nil, wrong("sasl.server.callback.handler.class", fmt.Errorf("%s is a Java class, which gregor cannot run", class))
	}
	b := &bearer{now: time.Now, rules: auth.BearerRules{
		Subject: get("sasl.oauthbearer.sub.claim.name"), Scope: get("sasl.oauthbearer.scope.claim.name"), Issued: true,
		Audiences: split(get("sasl.oauthbearer.expected.audience")), Issuer: get("sasl.oauthbearer.expected.issuer"),
		Groups: get(groupsClaim),
	}}
	seconds, err := strconv.Atoi(get("sasl.oauthbearer.clock.skew.seconds"))
	if err != nil {
		return nil, wrong("sasl.oauthbearer.clock.skew.seconds", err)
	}
	b.rules.Skew = time.Duration(seconds) * time.Second
	for _, c := range []struct {
		what  string
		given bool
	}{{"audience", len(b.rules.Audiences) > 0}, {"issuer", b.rules.Issuer != ""}} {
		key, allow := "sasl.oauthbearer.expected."+c.what, "sasl.oauthbearer.allow.unverified."+c.what
		if unverified, _ := strconv.ParseBool(get(allow)); !c.given && !unverified {
			return nil, wrong(key, fmt.Errorf("has to be set: without it, tokens that were made for others would do (%s)", allow))
		} else if unverified {
			log.Warn().Str("listener", listener).Msgf("%s is set: tokens of any %s are accepted", allow, c.what)
			if c.what == "issuer" {
				b.rules.Issuer = ""
			} else {
				b.rules.Audiences = nil
			}
		}
	}
	if b.keys, err = newKeySet(get, entry, log); err != nil {
		return nil, err
	}
	return b, nil
}

// newUnsecured reads the options for tokens without signatures.
func newUnsecured(get func(string) string, listener string, entry *auth.LoginEntry, log zerolog.Logger) (*bearer, error) {
	if allowed, _ := strconv.ParseBool(get(allowUnsecured)); !allowed {
		return nil, wrong("sasl.enabled.mechanisms", fmt.Errorf(
			"OAUTHBEARER without sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.%s accepts unsigned tokens, so any client can claim any principal; for tests, %s=true allows it",
			validatorClass, allowUnsecured))
	}
	log.Warn().Str("listener", listener).Msg(allowUnsecured + " is set: any client can claim any principal")
	option := func(name, otherwise string) string {
		if text := entry.Option("unsecuredValidator" + name); text != "" {
			return text
		}
		return otherwise
	}
	b := &bearer{now: time.Now, rules: auth.BearerRules{
		Subject: option("PrincipalClaimName", "sub"), Scope: option("ScopeClaimName", "scope"), RequiredScope: strings.Fields(option("RequiredScope", "")),
		Groups: get(groupsClaim),
	}}
	ms, err := strconv.Atoi(option("AllowableClockSkewMs", "0"))
	if err != nil || ms < 0 {
		return nil, wrong(jaasKey, errors.New("unsecuredValidatorAllowableClockSkewMs is no number of milliseconds"))
	}
	b.rules.Skew = time.Duration(ms) * time.Millisecond
	return b, nil
}

func (b *bearer) begin() (auth.Server, error) {
	return auth.NewBearerServer(b.verifyAndLog, strings.Join(b.rules.RequiredScope, " ")), nil
}

// verifyAndLog logs the reason of a refusal at once. The client is not told the reason, and
// many hang up before the conversation ends.
func (b *bearer) verifyAndLog(token string) (auth.Identity, error) {
	who, err := b.verify(token)
	if err != nil {
		b.log.Info().Str("reason", fmt.Sprintf("%.400s", err)).Msg("rejected an OAUTHBEARER token")
	}
	return who, err
}

// verify says whose a token is.
func (b *bearer) verify(token string) (auth.Identity, error) {
	payload, err := unsigned(token)
	if b.keys != nil {
		payload, err = b.keys.verify(token, b.now())
	}
	if errors.Is(err, errUnknownKey) { // most often, the token is of another issuer
		if cause := b.checkUnverified(token); cause != nil {
			err = fmt.Errorf("%w, and %w", err, cause)
		}
	}
	if err != nil {
		return auth.Identity{}, err
	}
	return b.checkClaims(payload)
}

func (b *bearer) checkClaims(payload []byte) (auth.Identity, error) {
	claims, err := auth.ParseClaims(payload)
	if err != nil {
		return auth.Identity{}, err
	}
	return b.rules.Check(claims, b.now())
}

// unsigned is the payload of a token that says that it has no signature, and has none.
func unsigned(token string) ([]byte, error) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 || parts[2] != "" {
		return nil, errors.New("no unsecured token")
	}
	head, err := base64.RawURLEncoding.DecodeString(parts[0])
	if err != nil {
		return nil, err
	}
	var header struct {
		Alg string `json:"alg"`
	}
	if err := json.Unmarshal(head, &header); err != nil {
		return nil, err
	}
	if header.Alg != "none" {
		return nil, errors.New("a signed token, and no keys to check it with")
	}
	return base64.RawURLEncoding.DecodeString(parts[1])
}

// runKeys keeps key sets fresh until ctx ends.
func (l *Listener) runKeys(ctx context.Context) {
	for _, m := range l.sasl.mechanisms {
		if m.bearer != nil && m.bearer.keys != nil {
			m.bearer.keys.run(ctx)
		}
	}
}
