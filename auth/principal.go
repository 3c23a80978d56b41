package auth

import (
	"errors"
	"net/netip"
	"strings"
)

// UserType is the type of every principal that results from authentication.
const UserType = "User"

// Principal identifies the sender of a request. Two principals are equal if their Type and Name are equal.
type Principal struct {
	Type, Name string
	// ByToken is true if the connection authenticated with a delegation token. The principal is then the token's
	// owner, and may not create further tokens.
	ByToken bool
}

// Anonymous is the principal of a client that did not authenticate.
var Anonymous = User("ANONYMOUS")

// User is the principal of a user.
func User(name string) Principal { return Principal{Type: UserType, Name: name} }

// String returns the principal as it appears in settings, ACLs and logs, such as "User:alice".
func (p Principal) String() string { return p.Type + ":" + p.Name }

// Is reports whether both are the same principal, however they authenticated.
func (p Principal) Is(other Principal) bool { return p.Type == other.Type && p.Name == other.Name }

var errNoColon = errors.New("expected a principal of the form Type:Name, as in User:alice")

// ParsePrincipal reads the form that String writes. The name may be empty and
// may have colons.
func ParsePrincipal(text string) (Principal, error) {
	kind, name, ok := strings.Cut(text, ":")
	if !ok || kind == "" {
		return Principal{}, errNoColon
	}
	return Principal{Type: kind, Name: name}, nil
}

// Requester is the principal, the address and the groups of a request's sender.
type Requester struct {
	// Principal is Anonymous for a client that did not log in.
	Principal Principal
	Address   netip.Addr
	// Groups are those of the sender's OAuth token.
	Groups Groups `json:"Groups,omitzero"`
}
