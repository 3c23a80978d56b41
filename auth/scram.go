package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"math/big"
	"strconv"
	"strings"
)

// What an iteration count may be; the lower bound is the RFC's.
const (
	MinScramIterations = 4096
	MaxScramIterations = 16384
)

// ScramCredential is what a server stores for a SCRAM user (RFC 5802). Neither the password nor the salted
// password can be derived from it.
type ScramCredential struct {
	Iterations                 int
	Salt, StoredKey, ServerKey []byte
	// Owner is the owner of a delegation token. It is nil for a user's own credential.
	Owner *Identity
}

// ScramLookup finds the credential of a user, nil if there is none. With token
// the name is the id of a delegation token.
type ScramLookup func(user string, token bool) *ScramCredential

// scramHash is the hash of a mechanism.
func scramHash(mechanism string) func() hash.Hash {
	if mechanism == ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

func keyed(newHash func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(newHash, key)
	_, _ = m.Write([]byte(text)) // a hash's Write never fails
	return m.Sum(nil)
}

func hashed(newHash func() hash.Hash, text []byte) []byte {
	h := newHash()
	_, _ = h.Write(text)
	return h.Sum(nil)
}

// SaltPassword returns the salted password for a SCRAM mechanism. Like Kafka, it uses the bytes of the
// password without SASLprep.
func SaltPassword(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	newHash := scramHash(mechanism)
	return pbkdf2.Key(newHash, password, salt, iterations, newHash().Size())
}

// NewScramCredential derives the server's credential from a salted password.
func NewScramCredential(mechanism string, salted, salt []byte, iterations int) *ScramCredential {
	newHash := scramHash(mechanism)
	return &ScramCredential{
		Iterations: iterations, Salt: salt,
		StoredKey: hashed(newHash, keyed(newHash, salted, "Client Key")),
		ServerKey: keyed(newHash, salted, "Server Key"),
	}
}

// scramServer speaks SCRAM (RFC 5802) without channel binding.
type scramServer struct {
	mechanism string
	newHash   func() hash.Hash
	lookup    ScramLookup
	nonce     string
	decoys    []byte

	credential *ScramCredential
	// known says that the credential is no decoy, token that the name is a delegation token's.
	known, token bool
	// header is what the first message had before its bare part, first that part,
	// offer the answer to it.
	header, first, offer string
	clientNonce          string
	who                  Identity
	step                 int
}

// NewScramServer starts the server side of a SCRAM exchange. nonce must be printable, random and unique.
// decoys is a secret that never changes. The server derives the salts of unknown users from decoys, so that a
// client cannot find out which users exist.
func NewScramServer(mechanism string, lookup ScramLookup, nonce string, decoys []byte) Server {
	return &scramServer{mechanism: mechanism, newHash: scramHash(mechanism), lookup: lookup, nonce: nonce, decoys: decoys}
}

func (s *scramServer) Identity() Identity { return s.who }

var (
	errScram      = errors.New("malformed SCRAM message")
	errScramProof = errors.New("invalid credentials")
	errScramNonce = errors.New("the nonce is not the server's")
)

func (s *scramServer) Step(message []byte) ([]byte, bool, error) {
	s.step++
	switch s.step {
	case 1:
		response, err := s.offerSalt(string(message))
		return response, false, err
	case 2:
		response, err := s.verify(string(message))
		return response, err == nil, err
	}
	return nil, false, errConversation
}

// offerSalt answers n,[a=authzid],n=user,r=nonce[,extensions].
func (s *scramServer) offerSalt(message string) ([]byte, error) {
	rest, ok := strings.CutPrefix(message, "n,")
	if !ok {
		return nil, fmt.Errorf("%w: channel binding is not offered", errScram)
	}
	as, bare, ok := strings.Cut(rest, ",")
	if !ok {
		return nil, errScram
	}
	s.header, s.first = message[:len(message)-len(bare)], bare
	fields := strings.Split(bare, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "n=") || !strings.HasPrefix(fields[1], "r=") || !printable(fields[1][2:]) {
		return nil, errScram
	}
	user, ok := scramName(fields[0][2:])
	if !ok {
		return nil, errScram
	}
	if as != "" {
		name, ok := strings.CutPrefix(as, "a=")
		if name, ok = cutName(name, ok); !ok {
			return nil, errScram
		}
		if name != user {
			return nil, authenticationError(otherAuthorization)
		}
	}
	for _, e := range fields[2:] {
		name, value, ok := strings.Cut(e, "=")
		if !ok || name == "" || value == "" {
			return nil, errScram
		}
		s.token = s.token || name == "tokenauth" && strings.EqualFold(value, "true")
	}
	s.who.Principal = User(user)
	if s.credential = s.lookup(user, s.token); s.credential != nil {
		s.known = true
		if owner := s.credential.Owner; owner != nil {
			s.who = *owner
		}
	} else {
		s.credential = s.decoy(user)
	}
	s.clientNonce = fields[1][2:]
	s.nonce = s.clientNonce + s.nonce
	s.offer = fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(s.credential.Salt), s.credential.Iterations)
	return []byte(s.offer), nil
}

// decoy is the credential of a user that does not exist. Its salt looks like those
// that Kafka's tools make: 130 random bits as a number to base 36.
func (s *scramServer) decoy(user string) *ScramCredential {
	const bits, base = 130, 36
	n := new(big.Int).SetBytes(keyed(s.newHash, s.decoys, user))
	n.And(n, new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), bits), big.NewInt(1)))
	nothing := make([]byte, s.newHash().Size())
	return &ScramCredential{Iterations: MinScramIterations, Salt: []byte(n.Text(base)), StoredKey: nothing, ServerKey: nothing}
}

// verify answers c=binding,r=nonce[,extensions],p=proof.
func (s *scramServer) verify(message string) ([]byte, error) {
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return nil, errScram
	}
	unproved := message[:at]
	fields := strings.Split(unproved, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "c=") || !strings.HasPrefix(fields[1], "r=") {
		return nil, errScram
	}
	// Kafka's own client repeats no authorization id.
	binding, err := base64.StdEncoding.DecodeString(fields[0][2:])
	if err != nil || string(binding) != s.header && string(binding) != "n,," {
		return nil, errScram
	}
	// Every byte counts (CVE-2024-56128). librdkafka up to 2.7 puts its own nonce in front once more.
	if nonce := fields[1][2:]; nonce != s.nonce && nonce != s.clientNonce+s.nonce {
		return nil, errScramNonce
	}
	proof, err := base64.StdEncoding.DecodeString(message[at+len(",p="):])
	if err != nil || len(proof) != s.newHash().Size() {
		return nil, errScram
	}
	said := s.first + "," + s.offer + "," + unproved
	key := keyed(s.newHash, s.credential.StoredKey, said)
	for i := range key {
		key[i] ^= proof[i]
	}
	if !hmac.Equal(hashed(s.newHash, key), s.credential.StoredKey) || !s.known {
		return nil, fmt.Errorf("%w: %w", errScramProof, s.cause())
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(keyed(s.newHash, s.credential.ServerKey, said))), nil
}

// cause says why a proof does not fit. It is for the log: the client is told none of it.
func (s *scramServer) cause() error {
	switch {
	case s.token && s.known:
		return wrongSecret{"HMAC for a delegation token", s.who.Principal}
	case s.token:
		return errors.New("the delegation token is unknown or has expired")
	}
	return passwordFault(s.mechanism, s.who.Principal, s.known)
}

// printable says whether a text is a nonce: visible ASCII without commas.
func printable(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' })
}

func cutName(text string, ok bool) (string, bool) {
	if !ok {
		return "", false
	}
	return scramName(text)
}

var scramNames = strings.NewReplacer("=2C", ",", "=3D", "=")

// scramName undoes the escapes of a name.
func scramName(text string) (string, bool) {
	bare := strings.ReplaceAll(strings.ReplaceAll(text, "=2C", ""), "=3D", "")
	if text == "" || strings.ContainsAny(bare, "=,\x00") {
		return "", false
	}
	return scramNames.Replace(text), true
}

// scramClient proves a password.
type scramClient struct {
	mechanism, user, password, nonce string
	// extensions stand behind the nonce of the first message.
	extensions string
	first      string
	signature  []byte
	step       int
}

// NewScramClient starts the client side of a SCRAM exchange. nonce must be printable, random and unique.
func NewScramClient(mechanism, user, password, nonce string) Client {
	return &scramClient{mechanism: mechanism, user: user, password: password, nonce: nonce}
}

// NewScramTokenClient starts the client side of a SCRAM exchange with a delegation token.
func NewScramTokenClient(mechanism, id, token, nonce string) Client {
	return &scramClient{mechanism: mechanism, user: id, password: token, nonce: nonce, extensions: ",tokenauth=true"}
}

func (c *scramClient) Step(challenge []byte) ([]byte, bool, error) {
	c.step++
	switch c.step {
	case 1:
		c.first = "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(c.user) + ",r=" + c.nonce + c.extensions
		return []byte("n,," + c.first), false, nil
	case 2:
		message, err := c.prove(string(challenge))
		return message, false, err
	case 3:
		got, ok := bytes.CutPrefix(challenge, []byte("v="))
		signature, err := base64.StdEncoding.DecodeString(string(got))
		if !ok || err != nil || !hmac.Equal(signature, c.signature) {
			return nil, false, errors.New("the server does not know the password")
		}
		return nil, true, nil
	}
	return nil, false, errConversation
}

// clientIterations bounds the work that a server can ask for.
const clientIterations = 1 << 20

func (c *scramClient) prove(offer string) ([]byte, error) {
	fields := strings.Split(offer, ",")
	if len(fields) < 3 || !strings.HasPrefix(fields[0], "r="+c.nonce) || len(fields[0]) == len("r="+c.nonce) ||
		!strings.HasPrefix(fields[1], "s=") || !strings.HasPrefix(fields[2], "i=") {
		return nil, errScram
	}
	salt, err := base64.StdEncoding.DecodeString(fields[1][2:])
	if err != nil {
		return nil, errScram
	}
	iterations, err := strconv.Atoi(fields[2][2:])
	if err != nil || iterations < MinScramIterations || iterations > clientIterations {
		return nil, fmt.Errorf("%w: %s iterations", errScram, fields[2][2:])
	}
	salted, err := SaltPassword(c.mechanism, c.password, salt, iterations)
	if err != nil {
		return nil, err
	}
	newHash := scramHash(c.mechanism)
	unproved := "c=biws," + fields[0]
	said := c.first + "," + offer + "," + unproved
	clientKey := keyed(newHash, salted, "Client Key")
	proof := keyed(newHash, hashed(newHash, clientKey), said)
	for i := range proof {
		proof[i] ^= clientKey[i]
	}
	c.signature = keyed(newHash, keyed(newHash, salted, "Server Key"), said)
	return []byte(unproved + ",p=" + base64.StdEncoding.EncodeToString(proof)), nil
}
