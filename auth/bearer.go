package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Claims are the claims in a token's payload.
type Claims map[string]any

// ParseClaims reads the payload of a token.
func ParseClaims(payload []byte) (Claims, error) {
	var c Claims
	if err := json.Unmarshal(payload, &c); err != nil || c == nil {
		return nil, errors.New("the token's claims are no JSON object")
	}
	return c, nil
}

// BearerRules are the requirements for the claims of an OAUTHBEARER token (sasl.oauthbearer.*).
type BearerRules struct {
	// Subject and Scope are the names of the claims that contain the subject and the scope.
	Subject, Scope string
	// Groups is the name of the claim that contains the groups. If it is empty, no token has groups.
	Groups string
	// Skew is how far the issuer's clock may be off.
	Skew time.Duration
	// A token must name one of the Audiences, and must come from the Issuer. An empty field is not checked.
	Audiences []string
	Issuer    string
	// Issued requires a token to have the time of issue. RequiredScope lists the scopes that a token must have.
	Issued        bool
	RequiredScope []string
}

// errScope says that a token lacks a scope.
var errScope = errors.New("the token lacks a required scope")

// Check validates the claims at the time now, and returns the identity of the token's holder.
func (r *BearerRules) Check(c Claims, now time.Time) (Identity, error) {
	expires, ok := c.time("exp")
	if !ok {
		return Identity{}, errors.New("the token has no exp")
	}
	if !now.Before(expires.Add(r.Skew)) {
		return Identity{}, errors.New("the token has expired")
	}
	if from, ok := c.time("nbf"); ok && now.Add(r.Skew).Before(from) {
		return Identity{}, errors.New("the token is not valid yet")
	} else if _, given := c["nbf"]; given && !ok {
		return Identity{}, errors.New("the token's nbf is no time")
	}
	if _, ok := c.time("iat"); !ok && r.Issued {
		return Identity{}, errors.New("the token has no iat")
	}
	subject, _ := c[r.Subject].(string)
	if strings.TrimSpace(subject) == "" {
		return Identity{}, fmt.Errorf("the token has no %s", r.Subject)
	}
	if issuer, _ := c["iss"].(string); r.Issuer != "" && issuer != r.Issuer {
		return Identity{}, fmt.Errorf("the token is of another issuer: it has %.120q, and the broker expects %q", issuer, r.Issuer)
	}
	if audiences, _ := texts(c["aud"]); len(r.Audiences) > 0 && !slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(r.Audiences, a) }) {
		return Identity{}, fmt.Errorf("the token is for another audience: it has %.120q, and the broker expects %q",
			strings.Join(audiences, ","), strings.Join(r.Audiences, ","))
	}
	scopes, ok := texts(c[r.Scope])
	if !ok {
		return Identity{}, errors.New("the token's scope is malformed")
	}
	if text, single := c[r.Scope].(string); single && strings.TrimSpace(text) == "" {
		scopes = nil // Keycloak sends an empty scope when it grants none
	}
	var all []string
	for _, s := range scopes {
		if strings.TrimSpace(s) == "" || slices.Contains(all, s) {
			return Identity{}, errors.New("the token's scope is empty or has one twice")
		}
		all = append(all, s)
	}
	for _, s := range scopes {
		all = append(all, strings.Fields(s)...)
	}
	for _, s := range r.RequiredScope {
		if !slices.Contains(all, s) {
			return Identity{}, errScope
		}
	}
	if !now.Before(expires) {
		expires = expires.Add(r.Skew) // by the issuer's clock there is time left
	}
	groups, err := c.groups(r.Groups)
	if err != nil {
		return Identity{}, err
	}
	return Identity{Principal: User(subject), Groups: groups, Expires: expires}, nil
}

// time reads a claim that is a number of seconds since 1970.
func (c Claims) time(name string) (time.Time, bool) {
	seconds, ok := c[name].(float64)
	const most = 1 << 40 // far beyond any use, and no overflow
	if !ok || seconds < 0 || seconds > most {
		return time.Time{}, false
	}
	return time.UnixMilli(int64(seconds * 1000)), true
}

// texts reads a claim that is a text or a list of texts; one that is not there is an
// empty list.
func texts(claim any) ([]string, bool) {
	switch v := claim.(type) {
	case nil:
		return nil, true
	case string:
		return []string{v}, true
	case []any:
		var out []string
		for _, e := range v {
			text, ok := e.(string)
			if !ok {
				return nil, false
			}
			out = append(out, text)
		}
		return out, true
	}
	return nil, false
}

// bearerServer speaks OAUTHBEARER (RFC 7628).
type bearerServer struct {
	verify func(token string) (Identity, error)
	scope  string
	who    Identity
	// rejection is the error message that the client got for its token.
	rejection string
	// cause is why the token was rejected. The client is not told.
	cause error
}

// NewBearerServer starts the server side of an OAUTHBEARER exchange. verify validates a token and returns its
// holder. scope is the required scope, which is reported to a client whose token lacks a scope.
func NewBearerServer(verify func(token string) (Identity, error), scope string) Server {
	return &bearerServer{verify: verify, scope: scope}
}

func (s *bearerServer) Identity() Identity { return s.who }

// Rejection says why the token was rejected, or is nil. It is known one step before the exchange fails.
func (s *bearerServer) Rejection() error { return s.cause }

func (s *bearerServer) Step(message []byte) ([]byte, bool, error) {
	if s.rejection != "" {
		return nil, false, authenticationError(s.rejection)
	}
	as, token, err := parseBearer(string(message))
	if err != nil {
		return nil, false, err
	}
	who, err := s.verify(token)
	if err != nil {
		s.cause = err
		// The client has a say before the end (section 3.2.3).
		s.rejection = `{"status":"invalid_token"}`
		if errors.Is(err, errScope) {
			text, _ := json.Marshal(s.scope) // a string never fails
			s.rejection = `{"status":"insufficient_scope", "scope":` + string(text) + `}`
		}
		return []byte(s.rejection), false, nil
	}
	if as != "" && as != who.Principal.Name {
		return nil, false, authenticationError(fmt.Sprintf("Authentication failed: Client requested an authorization id (%s) that is different from the token's principal name (%s)", as, who.Principal.Name))
	}
	s.who = who
	return nil, true, nil
}

var errBearer = errors.New("malformed OAUTHBEARER message")

// parseBearer reads n,[a=authzid],^auth=Bearer token^[key=value^]*^, where ^ is the
// byte 1.
func parseBearer(message string) (as, token string, err error) {
	fields := strings.Split(message, "\x01")
	rest, ok := strings.CutPrefix(fields[0], "n,")
	if n := len(fields); !ok || n < 4 || fields[n-1] != "" || fields[n-2] != "" || !strings.HasSuffix(rest, ",") {
		return "", "", errBearer
	}
	if rest = strings.TrimSuffix(rest, ","); rest != "" {
		if as, ok = strings.CutPrefix(rest, "a="); !ok {
			return "", "", errBearer
		}
		if as, ok = scramName(as); !ok {
			return "", "", errBearer
		}
	}
	for _, f := range fields[1 : len(fields)-2] {
		name, value, ok := strings.Cut(f, "=")
		switch {
		case !ok || name == "" || value == "" || strings.ContainsFunc(name, func(r rune) bool { return (r|0x20) < 'a' || (r|0x20) > 'z' }):
			return "", "", errBearer
		case name != "auth":
			continue
		case token != "":
			return "", "", errBearer
		}
		scheme, t, ok := strings.Cut(value, " ")
		token = strings.TrimLeft(t, " ")
		if !ok || !strings.EqualFold(scheme, "bearer") || token == "" || strings.ContainsAny(token, " \t\r\n") {
			return "", "", errBearer
		}
	}
	if token == "" {
		return "", "", errBearer
	}
	return as, token, nil
}
