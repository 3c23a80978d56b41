package webaccess

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"sync"
)

// proof is what a password became that was right: enough to see quickly whether it still
// is, and no more than the password that the client sends each time.
type proof struct {
	mechanism    string
	salt, salted []byte
	iterations   int
}

type proofKey [sha256.Size]byte

// proofs are the logins that succeeded, by user and password.
type proofs struct {
	// secret keeps the keys apart from those of any other process.
	secret []byte

	mu    sync.Mutex
	known map[proofKey]*proof
}

// mostProofs is more than there are users, and addresses of theirs, at a time.
const mostProofs = 32 << 10

func newProofs() proofs {
	secret := make([]byte, sha256.Size)
	_, _ = rand.Read(secret) // never fails, says its documentation
	return proofs{secret: secret, known: map[proofKey]*proof{}}
}

func (p *proofs) key(user, password string) (key proofKey) {
	m := hmac.New(sha256.New, p.secret)
	_, _ = m.Write(binary.BigEndian.AppendUint64(nil, uint64(len(user)))) // a hash's Write never fails
	_, _ = m.Write([]byte(user + password))
	m.Sum(key[:0])
	return key
}

// keyAt is the key of a login from one address.
func (p *proofs) keyAt(key proofKey, from netip.Addr) proofKey {
	address := from.As16()
	return sha256.Sum256(append(key[:], address[:]...))
}

func (p *proofs) get(key proofKey) *proof {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[key]
}

func (p *proofs) put(key proofKey, found *proof) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for old := range p.known {
		if len(p.known) < mostProofs {
			break
		}
		delete(p.known, old) // any: it costs its owner one more check
	}
	p.known[key] = found
}
