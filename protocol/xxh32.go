package protocol

import (
	"encoding/binary"
	"math/bits"
)

// The 32-bit xxHash with seed 0, the checksum of LZ4 frames.

const (
	xxh32p1 = 2654435761
	xxh32p2 = 2246822519
	xxh32p3 = 3266489917
	xxh32p4 = 668265263
	xxh32p5 = 374761393
)

// xxh32Digest hashes what comes piece by piece.
type xxh32Digest struct {
	accumulators [4]uint32
	tail         [16]byte // the bytes that do not fill the accumulators yet
	held         int      // of tail
	total        uint32
}

func newXXH32() xxh32Digest {
	d := xxh32Digest{accumulators: [4]uint32{xxh32p1, xxh32p2, 0, 0}}
	d.accumulators[0] += xxh32p2 // these wrap around, which constants may not
	d.accumulators[3] -= xxh32p1
	return d
}

func xxh32(b []byte) uint32 {
	d := newXXH32()
	d.write(b)
	return d.sum()
}

func (d *xxh32Digest) write(b []byte) {
	d.total += uint32(len(b))
	if d.held > 0 {
		n := copy(d.tail[d.held:], b)
		b = b[n:]
		if d.held += n; d.held < len(d.tail) {
			return
		}
		d.mix(d.tail[:])
	}
	whole := len(b) &^ 15
	d.mix(b[:whole])
	d.held = copy(d.tail[:], b[whole:])
}

// mix takes whole stripes of 16 bytes in.
func (d *xxh32Digest) mix(b []byte) {
	le := binary.LittleEndian
	v1, v2, v3, v4 := d.accumulators[0], d.accumulators[1], d.accumulators[2], d.accumulators[3]
	for ; len(b) >= 16; b = b[16:] {
		v1 = bits.RotateLeft32(v1+le.Uint32(b)*xxh32p2, 13) * xxh32p1
		v2 = bits.RotateLeft32(v2+le.Uint32(b[4:])*xxh32p2, 13) * xxh32p1
		v3 = bits.RotateLeft32(v3+le.Uint32(b[8:])*xxh32p2, 13) * xxh32p1
		v4 = bits.RotateLeft32(v4+le.Uint32(b[12:])*xxh32p2, 13) * xxh32p1
	}
	d.accumulators = [4]uint32{v1, v2, v3, v4}
}

func (d *xxh32Digest) sum() uint32 {
	h := d.total
	if d.total >= 16 {
		h += bits.RotateLeft32(d.accumulators[0], 1) + bits.RotateLeft32(d.accumulators[1], 7) +
			bits.RotateLeft32(d.accumulators[2], 12) + bits.RotateLeft32(d.accumulators[3], 18)
	} else {
		h += xxh32p5
	}
	b := d.tail[:d.held]
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*xxh32p3, 17) * xxh32p4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*xxh32p5, 11) * xxh32p1
	}
	h = (h ^ h>>15) * xxh32p2
	h = (h ^ h>>13) * xxh32p3
	return h ^ h>>16
}
