// Package wire contains helpers to decode and encode Produce, Fetch and ShareFetch by hand.
// kmsg's codecs allocate for every partition and copy all records. The tests compare each
// version with kmsg.
package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage"
)

var be = binary.BigEndian

// ErrMalformed is a body that ends early or counts more than it holds.
var ErrMalformed = fmt.Errorf("malformed request body: %w", kerr.InvalidRequest)

// AppendCount appends the length of an array.
func AppendCount(dst []byte, flexible bool, n int) []byte {
	if flexible {
		return binary.AppendUvarint(dst, uint64(n)+1)
	}
	return be.AppendUint32(dst, uint32(n))
}

func AppendString(dst []byte, flexible bool, s string) []byte {
	if flexible {
		dst = binary.AppendUvarint(dst, uint64(len(s))+1)
	} else {
		dst = be.AppendUint16(dst, uint16(len(s)))
	}
	return append(dst, s...)
}

func AppendNullableString(dst []byte, flexible bool, s *string) []byte {
	switch {
	case s != nil:
		return AppendString(dst, flexible, *s)
	case flexible:
		return append(dst, 0)
	default:
		return append(dst, 0xff, 0xff)
	}
}

// AppendLeaderTag appends a current leader (KIP-951) as tagged field.
func AppendLeaderTag(dst []byte, tag byte, leader, epoch int32) []byte {
	dst = append(dst, tag, 4+4+1)
	dst = be.AppendUint32(dst, uint32(leader))
	dst = be.AppendUint32(dst, uint32(epoch))
	return append(dst, 0)
}

// AppendEndpoint appends a node endpoint (KIP-951).
func AppendEndpoint(dst []byte, id int32, host string, port int32, rack *string) []byte {
	dst = be.AppendUint32(dst, uint32(id))
	dst = AppendString(dst, true, host)
	dst = be.AppendUint32(dst, uint32(port))
	dst = AppendNullableString(dst, true, rack)
	return append(dst, 0)
}

// SizeTag puts the size of a tagged field's body, which is dst[at:], in front
// of it.
func SizeTag(dst []byte, at int) []byte {
	var size [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(size[:], uint64(len(dst)-at))
	dst = append(dst, size[:n]...)
	copy(dst[at+n:], dst[at:len(dst)-n])
	copy(dst[at:], size[:n])
	return dst
}

// Resize returns s with n elements, which keep what they held before: nested
// slices are used again, everything else must be set.
func Resize[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}

// Splice is a run of records that belongs in front of byte At of a frame.
type Splice struct {
	At    int
	Slice *storage.Slice
}

// AppendSpliced appends a body with a copy of the records that belong into it. Records that cannot be read are left out.
func AppendSpliced(dst, body []byte, splices []Splice) []byte {
	at := 0
	for _, s := range splices {
		dst = append(dst, body[at:s.At]...)
		at = s.At
		if with, err := s.Slice.AppendTo(dst); err == nil {
			dst = with
		}
	}
	return append(dst, body[at:]...)
}

// KeepElements is the longest slice that is kept for the next request, so that the memory of
// one huge request does not stay.
const KeepElements = 64

// The memory that an element of a request takes while it is worked on.
const (
	PartitionMemory = 512 // a partition of Produce or Fetch, with what it asks for
	ListedMemory    = 256 // one of all partitions, groups or transactions
)
