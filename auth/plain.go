package auth

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
)

// PlainUsers maps the user names for PLAIN to their passwords.
type PlainUsers map[string]string

// check says whether a password is the user's. It takes as long for a user that
// does not exist, and tells nothing of how much of a password was right.
func (u PlainUsers) check(user, password string) bool {
	want, known := u[user]
	a, b := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && known
}

// passwordFault is the log's reason for a refused password. A name that is nobody's is left out:
// people type their password there.
func passwordFault(mechanism string, user Principal, known bool) error {
	if known {
		return wrongSecret{"password", user}
	}
	return errors.New("no such user for " + mechanism)
}

// wrongSecret is the failed login of a user that exists.
type wrongSecret struct {
	what string
	user Principal
}

func (w wrongSecret) Error() string { return fmt.Sprintf("wrong %s of %q", w.what, w.user) }

// ClaimedUser lets the broker attribute the failure to the user.
func (w wrongSecret) ClaimedUser() Principal { return w.user }

// plainServer speaks PLAIN (RFC 4616).
type plainServer struct {
	users PlainUsers
	who   Identity
}

// NewPlainServer starts the server side of a PLAIN exchange.
func NewPlainServer(users PlainUsers) Server { return &plainServer{users: users} }

func (s *plainServer) Step(message []byte) ([]byte, bool, error) {
	parts := bytes.SplitN(message, []byte{0}, 4)
	if len(parts) != 3 {
		return nil, false, authenticationError(fmt.Sprintf("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts)))
	}
	as, user, password := string(parts[0]), string(parts[1]), string(parts[2])
	switch {
	case user == "":
		return nil, false, authenticationError("Authentication failed: username not specified")
	case password == "":
		return nil, false, authenticationError("Authentication failed: password not specified")
	case !s.users.check(user, password):
		_, known := s.users[user]
		return nil, false, fmt.Errorf("%w: %w", authenticationError("Authentication failed: Invalid username or password"), passwordFault(Plain, User(user), known))
	case as != "" && as != user:
		return nil, false, authenticationError(otherAuthorization)
	}
	s.who.Principal = User(user)
	return nil, true, nil
}

func (s *plainServer) Identity() Identity { return s.who }

type plainClient struct {
	user, password string
	said           bool
}

// NewPlainClient starts the client side of a PLAIN exchange.
func NewPlainClient(user, password string) Client {
	return &plainClient{user: user, password: password}
}

func (c *plainClient) Step([]byte) ([]byte, bool, error) {
	if c.said {
		return nil, true, nil
	}
	c.said = true
	return []byte("\x00" + c.user + "\x00" + c.password), true, nil
}
