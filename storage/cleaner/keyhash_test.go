package cleaner

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"testing"
)

func TestKeyHashIsTheLastBlockOfCBC(t *testing.T) {
	h, seen := newKeyHasher(), map[keyHash]bool{}
	for size := range 70 {
		for changed := -1; changed < size; changed++ { // keys of zeros differ only in their lengths
			key := make([]byte, size)
			if changed >= 0 {
				key[changed] = 1
			}
			input := append(binary.BigEndian.AppendUint32(nil, uint32(size)), key...)
			input = append(input, make([]byte, -len(input)&(aes.BlockSize-1))...)
			cipher.NewCBCEncrypter(h.cipher, make([]byte, aes.BlockSize)).CryptBlocks(input, input)
			last := input[len(input)-aes.BlockSize:]
			got, want := h.hash(key), keyHash{binary.BigEndian.Uint64(last), binary.BigEndian.Uint64(last[8:])}
			if got != want || seen[got] {
				t.Fatalf("%x has the hash %x, want %x and no other key with it", key, got, want)
			}
			seen[got] = true
		}
	}
	if other := newKeyHasher(); other.hash(nil) == h.hash(nil) {
		t.Error("two maps have one secret")
	}
}
