package relay

import (
	"crypto/aes"
	"crypto/cipher"
	cryptorand "crypto/rand"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// FetchTag is a tagged field of gregor's own. In a Fetch request it has a Wish, and in an otherwise
// empty response a Ticket.
const FetchTag = tagged.Relay

// Wish is what a follower says about the bucket. Zero means that the fetch has nothing to do with the bucket.
type Wish int8

const (
	// Wanted asks for the response through the bucket.
	Wanted Wish = iota + 1
	// Unavailable says that the follower would ask for that if it could use the bucket.
	Unavailable
)

// mostBytes is the largest content. It leaves room for the headers of a full response.
const mostBytes = 64 << 20

// Ticket names and unlocks one upload. Each upload has a new key.
type Ticket struct {
	Minute, Broker uint32
	Random         uint64
	// Size is that of the content before encryption. It also determines the parts.
	Size uint32
	Key  [32]byte
}

func (r *Relay) newTicket(size int) Ticket {
	t := Ticket{Minute: currentMinute(), Broker: uint32(r.o.Broker), Random: rand.Uint64(), Size: uint32(size)}
	_, _ = cryptorand.Read(t.Key[:]) // it never fails
	return t
}

func currentMinute() uint32 { return uint32(time.Now().Unix() / 60) }

// AppendTag appends the ticket as a tagged field.
func (t *Ticket) AppendTag(dst []byte) []byte {
	dst = append(binary.AppendUvarint(dst, FetchTag), byte(binary.Size(t)))
	dst, _ = binary.Append(dst, binary.BigEndian, t) // a Ticket has a fixed size
	return dst
}

// ParseTicket reads the body of the tagged field.
func ParseTicket(body []byte) (t *Ticket, ok bool) {
	t = new(Ticket)
	n, err := binary.Decode(body, binary.BigEndian, t)
	return t, err == nil && n == len(body) && t.Size > 0 && t.Size <= mostBytes
}

// ownerFormat begins an object's name below the prefix: the minute and the broker. Names sort by minute.
const ownerFormat = "%09d/%d-"

func (t *Ticket) name(part int) string {
	return fmt.Sprintf(ownerFormat+"%016x.%d", t.Minute, t.Broker, t.Random, part)
}

func (t *Ticket) cipher() cipher.AEAD {
	block, _ := aes.NewCipher(t.Key[:]) // both calls fail only for other sizes
	gcm, _ := cipher.NewGCM(block)
	return gcm
}

// nonce is a chunk's number, so a chunk in another place fails to decrypt.
func nonce(chunk int) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 8, 12), uint32(chunk))
}
