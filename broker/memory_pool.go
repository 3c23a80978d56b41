package broker

import (
	"math/bits"
	"sync"
	"weak"
)

// buffer is memory from the pool. Whoever got it gives it back with put, once.
type buffer struct{ b []byte }

const (
	inputSize = 16 << 10 // of the buffer that small frames are handled in
	// Buffers up to keepLargest have sizes of powers of two, class 0 with
	// 1<<minClassBits bytes. Larger ones have what is asked for, rounded up to
	// largeUnit, and are left to the garbage collector after use; see bufferPool.spare.
	minClassBits = 12
	maxClassBits = 23
	classes      = maxClassBits - minClassBits + 1
	keepLargest  = 1 << maxClassBits
	largeUnit    = 1 << 20
	// keepBytes bounds what the pool keeps unused.
	keepBytes = 64 << 20
	// collectBytes that were left to the garbage collector are worth a
	// collection of their own.
	collectBytes = 64 << 20
)

// bufferPool keeps buffers for the next request. They are free of pointers, so the
// collector does not scan them, and are not cleared between uses.
type bufferPool struct {
	inputs  sync.Pool // *buffer of inputSize
	garbage *garbageGate

	mu   sync.Mutex
	out  int64 // bytes of buffers in use, inputs excluded
	kept int64 // bytes in free, at most keep
	keep int64
	free [classes][]*buffer
	// low is the smallest length of each free list since the last trim: what
	// was not needed for that long.
	low [classes]int
	// left is how much was left to the garbage collector since trim last asked
	// for it.
	left int64
	// spare is the largest buffer that was left to the garbage collector. Until it is collected, a producer that sends one large request
	// after the other gets it again. lent is that buffer while it is in use: only one buffer at a time is larger than its claim.
	spare weak.Pointer[buffer]
	lent  *buffer
}

func newBufferPool(keep int64) bufferPool {
	return bufferPool{
		keep: keep, garbage: newGarbageGate(),
		inputs: sync.Pool{New: func() any { return &buffer{b: make([]byte, inputSize)} }},
	}
}

func (p *bufferPool) input() *buffer     { return p.inputs.Get().(*buffer) }
func (p *bufferPool) putInput(b *buffer) { p.inputs.Put(b) }

func classOf(n int) int {
	if n <= 1<<minClassBits {
		return 0
	}
	return bits.Len(uint(n-1)) - minClassBits
}

// sizeOf is the size of the buffer that n bytes come in.
func sizeOf(n int) int {
	if n > keepLargest {
		return (n + largeUnit - 1) / largeUnit * largeUnit
	}
	return 1 << (classOf(n) + minClassBits)
}

// get returns a buffer of at least n bytes.
func (p *bufferPool) get(n int) *buffer {
	size := sizeOf(n)
	p.mu.Lock()
	p.out += int64(size)
	var b *buffer
	if size <= keepLargest {
		b = p.takeLocked(classOf(n))
	} else {
		b = p.lendSpareLocked(size)
	}
	p.mu.Unlock()
	if b != nil {
		return b
	}
	if size > freeWork {
		p.garbage.admit(int64(size))
	}
	return &buffer{b: make([]byte, size)} // outside the lock: clearing megabytes takes long
}

func (p *bufferPool) takeLocked(class int) *buffer {
	list := p.free[class]
	if len(list) == 0 {
		return nil
	}
	b := list[len(list)-1]
	list[len(list)-1] = nil
	p.free[class] = list[:len(list)-1]
	p.low[class] = min(p.low[class], len(list)-1)
	p.kept -= int64(len(b.b))
	return b
}

func (p *bufferPool) lendSpareLocked(size int) *buffer {
	b := p.spare.Value()
	if b == nil || p.lent != nil || cap(b.b) < size || int64(cap(b.b)-size) > p.keep {
		return nil
	}
	p.spare, p.lent, b.b = weak.Pointer[buffer]{}, b, b.b[:size]
	p.left = max(p.left-int64(cap(b.b)), 0)
	return b
}

// extend gives a buffer room for n bytes without a copy, and reports whether it could.
func (p *bufferPool) extend(b *buffer, n int) bool {
	size := sizeOf(n)
	if size > cap(b.b) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out += int64(size - len(b.b))
	b.b = b.b[:size]
	return true
}

// put gives a buffer back.
func (p *bufferPool) put(b *buffer) {
	if b == nil {
		return
	}
	size := int64(len(b.b))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out -= size
	if size <= keepLargest && p.kept+size <= p.keep {
		class := classOf(int(size))
		p.free[class] = append(p.free[class], b)
		p.kept += size
		return
	}
	p.left += int64(cap(b.b))
	if b == p.lent {
		p.lent = nil
	}
	if spare := p.spare.Value(); size > keepLargest && (spare == nil || cap(spare.b) < cap(b.b)) {
		p.spare = weak.Make(b)
	}
}

// trim drops the buffers that nobody needed since the last trim. It says
// whether enough was left to the garbage collector, and so little is in use,
// that a collection is worth while.
func (p *bufferPool) trim() (collect bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.free {
		list, idle := p.free[c], p.low[c]
		for i := range idle {
			size := int64(len(list[i].b))
			p.kept -= size
			p.left += size
			list[i] = nil
		}
		p.free[c] = append(list[:0], list[idle:]...)
		clear(list[len(p.free[c]):])
		p.low[c] = len(p.free[c])
	}
	if p.left < collectBytes || p.out >= collectBytes {
		return false
	}
	p.left = 0
	return true
}

// inUse is the number of bytes of buffers that were taken and not given back.
func (p *bufferPool) inUse() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out
}
