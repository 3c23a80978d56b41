package remote

import "sync"

// Consumers read a bucket in chunks of almost this size. New memory for each chunk would have to be cleared,
// and would keep the garbage collector running.
const pooledBytes = 1 << 20

var buffers = sync.Pool{New: func() any { return new([pooledBytes]byte) }}

// BufferBytes is how much memory the result of a Get of some length takes.
func BufferBytes(length int64) int64 {
	if length > pooledBytes*7/8 {
		return max(length, pooledBytes)
	}
	return length
}

// NewBuffer returns memory for the result of a Get. The memory may have old content.
func NewBuffer(length int64) []byte {
	if BufferBytes(length) == pooledBytes {
		return buffers.Get().(*[pooledBytes]byte)[:length]
	}
	return make([]byte, length)
}

// Recycle lets a later Get reuse the result of a Get. Nobody may use the result afterwards. Calling Recycle is optional.
func Recycle(content []byte) {
	if cap(content) == pooledBytes {
		buffers.Put((*[pooledBytes]byte)(content[:pooledBytes]))
	}
}
