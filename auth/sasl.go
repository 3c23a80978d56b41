package auth

import (
	"errors"
	"time"
)

// The SASL mechanisms.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
)

// Server is the server side of one SASL exchange.
type Server interface {
	// Step takes a message from the client and returns the response. If done is true,
	// the client is authenticated. An error ends the exchange; the text of a Refusal
	// is meant for the client.
	Step(message []byte) (response []byte, done bool, err error)
	// Identity returns the client's identity, after Step has returned done.
	Identity() Identity
}

// Identity is the result of a successful authentication.
type Identity struct {
	Principal Principal
	// Groups is empty unless the client has authenticated with an OAuth token.
	Groups Groups
	// Expires is when the credentials expire. It is zero if they never expire.
	Expires time.Time
}

// Client is the client side of a SASL exchange.
type Client interface {
	// Step takes the server's challenge, which is nil at first, and returns the next message. done is true when
	// the client has nothing more to send.
	Step(challenge []byte) (message []byte, done bool, err error)
}

// Refusal is an authentication failure whose reason may be sent to the client.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

func authenticationError(text string) error { return &Refusal{Text: text} }

// errConversation says that a conversation goes on behind its end.
var errConversation = errors.New("the conversation has ended")

// otherAuthorization is Kafka's word to a client that wants to act as somebody
// else (CVE-2017-12610).
const otherAuthorization = "Authentication failed: Client requested an authorization id that is different from username"
