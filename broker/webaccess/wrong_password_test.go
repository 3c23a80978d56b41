package webaccess

import (
	"errors"
	"net/netip"
	"testing"
)

// Who has typed a password is not told to type one. Whether the user exists stays hidden.
func TestWrongPasswordIsCalledWrong(t *testing.T) {
	g, _ := newGate(t)
	for _, user := range []string{"alice", "bob", "nobody"} {
		_, err := g.Login(t.Context(), netip.MustParseAddr("192.0.2.1"), user, "mistyped")
		if !errors.Is(err, ErrLogin) || err.Error() != "the user name or the password is wrong" {
			t.Errorf("%s: %v", user, err)
		}
	}
}
