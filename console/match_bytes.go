package console

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode"
	"unicode/utf8"
)

// The functions of package bytes that took most of a search's time, for eight bytes at a time. FuzzMatchBytes compares them.

// lowBits has a one in each byte, and highBits the highest bit of each byte.
const lowBits, highBits = 0x0101010101010101, 0x8080808080808080

// containsWord is bytes.Contains, which stops at each occurrence of the first letter. This stops only where the last letter fits too.
func containsWord(text, word []byte) bool {
	if len(word) < 2 || len(text) < len(word) {
		return bytes.Contains(text, word)
	}
	first, last, ends := uint64(word[0])*lowBits, uint64(word[len(word)-1])*lowBits, text[len(word)-1:]
	// A text with many near misses is left to bytes.Contains, whose time stays linear.
	for misses := 0; len(ends) >= 8 && len(text) >= 8 && misses < 64; text, ends = text[8:], ends[8:] {
		differences := (binary.LittleEndian.Uint64(text) ^ first) | (binary.LittleEndian.Uint64(ends) ^ last)
		for zeros := (differences - lowBits) &^ differences & highBits; zeros != 0; zeros &= zeros - 1 {
			if misses++; bytes.HasPrefix(text[bits.TrailingZeros64(zeros)/8:], word) {
				return true
			}
		}
	}
	return bytes.Contains(text, word)
}

// skipMisses drops the ASCII at the start of a text in which no match of a lower-case word begins, in any case. It copies nothing.
func skipMisses(text, word []byte) []byte {
	if len(word) == 0 {
		return text
	}
	at := 0
	for misses := 0; at+len(word) <= len(text) && misses < 64; misses, at = misses+1, at+1 {
		at += nextCandidate(text[at:], text[at+len(word)-1:], word[0], word[len(word)-1])
		if at+len(word)+8 > len(text) || text[at] >= utf8.RuneSelf || bytes.EqualFold(text[at:at+len(word)], word) {
			break
		}
	}
	return text[max(0, at-len(word)):] // A match that reaches beyond ASCII may have begun.
}

// nextCandidate counts the bytes before one that is not ASCII, or at which starts has first and ends has last, in any case. It may stop earlier.
func nextCandidate(starts, ends []byte, first, last byte) (n int) {
	const caseBits = 0x20 * lowBits
	firsts, lasts := uint64(first)*lowBits|caseBits, uint64(last)*lowBits|caseBits
	for starts = starts[:len(ends):len(ends)]; n+8 <= len(starts); n += 8 {
		start := binary.LittleEndian.Uint64(starts[n : n+8])
		differences := (start | caseBits ^ firsts) | (binary.LittleEndian.Uint64(ends[n:n+8]) | caseBits ^ lasts)
		if stops := ((differences-lowBits)&^differences | start) & highBits; stops != 0 {
			return n + bits.TrailingZeros64(stops)/8
		}
	}
	return n
}

// lowerInto is bytes.ToLower, but reuses a buffer, and keeps the bytes that are no UTF-8.
func lowerInto(buffer, text []byte) []byte {
	buffer = buffer[:0]
	for {
		buffer = slices.Grow(buffer, len(text))
		n := lowerASCII(buffer[len(buffer):cap(buffer)], text)
		if buffer, text = buffer[:len(buffer)+n], text[n:]; len(text) == 0 {
			return buffer
		}
		r, size := utf8.DecodeRune(text)
		if lower := unicode.ToLower(r); lower != r {
			buffer = utf8.AppendRune(buffer, lower)
		} else {
			buffer = append(buffer, text[:size]...)
		}
		text = text[size:]
	}
}

// lowerASCII converts eight bytes at a time, as long as they are ASCII. It returns how many it has converted.
func lowerASCII(to, from []byte) (n int) {
	for ; n+8 <= len(from); n += 8 {
		word := binary.LittleEndian.Uint64(from[n : n+8])
		if word&highBits != 0 {
			break
		}
		// The first sum sets the high bit of each byte from A on, and the second of each byte after Z.
		capitals := (word + (0x80-'A')*lowBits) &^ (word + (0x7f-'Z')*lowBits) & highBits
		binary.LittleEndian.PutUint64(to[n:n+8], word|capitals>>2)
	}
	return n
}
