package compaction

import (
	"encoding/binary"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// FetchTag is the tagged field of a partition, in Fetch requests and responses between gregor's brokers, that carries a state and
// a reason. The field is absent if both are zero. Apache Kafka counts its tags from 0, and ignores those that it does not know.
const FetchTag = tagged.Compaction

// fieldSize is the size of the field's body. A later release may append to the body.
const fieldSize = 5*8 + 4 + 1

// TagSize is the most that AppendTag appends.
const TagSize = binary.MaxVarintLen32 + 1 + fieldSize

// AppendTag appends the tagged field: tag, size and body.
func AppendTag(dst []byte, s State, r Reason) []byte {
	dst = append(binary.AppendUvarint(dst, FetchTag), fieldSize)
	for _, n := range [...]int64{s.Clean, s.Removal, s.Origin, s.Foreign, s.Basis.Offset} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(s.Basis.Epoch)), byte(r))
}

// ParseTag reads the body of the tagged field, and reports whether the body is valid.
func ParseTag(body []byte) (s State, r Reason, ok bool) {
	if len(body) < fieldSize {
		return State{}, None, false
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(body[8*i:])) }
	s = State{Clean: at(0), Removal: at(1), Origin: at(2), Foreign: at(3), Basis: Position{at(4), int32(binary.BigEndian.Uint32(body[5*8:]))}}
	r = Reason(body[fieldSize-1])
	if !s.Valid() || r < None || r >= Reasons {
		return State{}, None, false
	}
	return s, r, true
}
