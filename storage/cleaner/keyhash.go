package cleaner

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
)

// keyHash is what the cleaner's map knows a key by.
type keyHash struct{ high, low uint64 }

// keyHasher computes AES-CBC-MAC with a secret of its own. A producer that could find two keys with one hash could delete the records
// of another. On a CPU without SHA extensions, SHA-256 would take half of the time of a compaction.
type keyHasher struct {
	cipher cipher.Block
	// state is a field because it would otherwise be allocated for each key.
	state [aes.BlockSize]byte
}

func newKeyHasher() keyHasher {
	var secret [16]byte
	rand.Read(secret[:])
	block, err := aes.NewCipher(secret[:])
	if err != nil {
		panic(err) // the size of the secret is valid
	}
	return keyHasher{cipher: block}
}

// hash takes the key's length, the key, and zeros up to the end of a block. CBC-MAC is only safe if no input is the beginning of
// another, which the length ensures.
func (h *keyHasher) hash(key []byte) keyHash {
	state := h.state[:]
	clear(state)
	binary.BigEndian.PutUint32(state, uint32(len(key)))
	key = key[copy(state[4:], key):]
	h.cipher.Encrypt(state, state)
	for len(key) > 0 {
		key = key[subtle.XORBytes(state, state, key):]
		h.cipher.Encrypt(state, state)
	}
	return keyHash{binary.BigEndian.Uint64(state), binary.BigEndian.Uint64(state[8:])}
}
