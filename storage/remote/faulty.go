package remote

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// Op is one of the four calls of a Store.
type Op int

// The calls of a Store.
const (
	OpPut Op = iota
	OpGet
	OpList
	OpDelete
)

func (op Op) String() string { return [...]string{"put", "get", "list", "delete"}[op] }

// Call describes a call to a Faulty store.
type Call struct {
	Op Op
	// Name is the object, or the prefix of a List.
	Name string
	// Offset and Length are the range of a Get. Length is also the size of a Put.
	Offset, Length int64
	// Checksum is that of the content of a Put, or zero if the content has none.
	Checksum Checksum
}

// Fault is what goes wrong with a call. A fault that does not apply to a call, such as Full to a Get, has no effect.
type Fault int

const (
	// NoFault lets the call through.
	NoFault Fault = iota
	// Unavailable fails the call with ErrUnavailable, like a 503.
	Unavailable
	// NoAnswer blocks the call until its context ends.
	NoAnswer
	// Full fails a Put with ErrFull.
	Full
	// NotStored has a Put succeed without storing the object.
	NotStored
	// ResponseLost carries the call out, and then fails it with ErrUnavailable.
	ResponseLost
	// ShortRange ends the response to a Get early, which the caller sees as both ErrShort and ErrUnavailable.
	ShortRange
	// Damaged changes one bit of the bytes that a Get returns.
	Damaged
)

// Faulty is a Store that counts its calls and makes chosen calls fail, for tests and the simulator.
type Faulty struct {
	store Store

	mu      sync.Mutex
	rule    func(Call) Fault
	latency time.Duration
	counts  [4]int
}

// NewFaulty returns a store that passes every call to store until SetRule is called.
func NewFaulty(store Store) *Faulty { return &Faulty{store: store} }

// SetRule sets the function that decides the fault of each call; nil ends all faults. The rule runs on the goroutine of the call,
// under no lock, so it may block to hold the call back.
func (f *Faulty) SetRule(rule func(Call) Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rule = rule
}

// Fail gives every call the same fault.
func (f *Faulty) Fail(fault Fault) { f.SetRule(func(Call) Fault { return fault }) }

// SetLatency delays each call.
func (f *Faulty) SetLatency(latency time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latency = latency
}

// Count returns how many calls of a kind have begun.
func (f *Faulty) Count(op Op) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[op]
}

// run applies the faults that all calls have in common around do.
func (f *Faulty) run(ctx context.Context, call Call, do func(Fault) error) error {
	f.mu.Lock()
	f.counts[call.Op]++
	rule, latency := f.rule, f.latency
	f.mu.Unlock()
	fault := NoFault
	if rule != nil {
		fault = rule(call)
	}
	if latency > 0 {
		if err := backoff.Sleep(ctx, latency); err != nil {
			return err
		}
	}
	switch fault {
	case NoAnswer:
		<-ctx.Done()
		return ctx.Err()
	case Unavailable:
	case ResponseLost:
		if err := do(fault); err != nil {
			return err
		}
	default:
		return do(fault)
	}
	return fmt.Errorf("%v %s: %w", call.Op, call.Name, ErrUnavailable)
}

// Put implements Store.
func (f *Faulty) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	sum, _ := ChecksumOf(content)
	return f.run(ctx, Call{Op: OpPut, Name: name, Length: size, Checksum: sum}, func(fault Fault) error {
		switch fault {
		case Full:
			return fmt.Errorf("put %s: %w", name, ErrFull)
		case NotStored:
			return copyContent(io.Discard, content, size)
		}
		return f.store.Put(ctx, name, content, size)
	})
}

// Get implements Store.
func (f *Faulty) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	var content []byte
	err := f.run(ctx, Call{Op: OpGet, Name: name, Offset: offset, Length: length}, func(fault Fault) (err error) {
		if content, err = f.store.Get(ctx, name, offset, length); err != nil {
			return err
		}
		switch fault {
		case ShortRange:
			return fmt.Errorf("get %s: %w: %w: received %d of %d bytes", name, ErrUnavailable, ErrShort, length/2, length)
		case Damaged:
			content[len(content)/2] ^= 1
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

// List implements Store.
func (f *Faulty) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	var found []Object
	err := f.run(ctx, Call{Op: OpList, Name: prefix}, func(Fault) (err error) {
		found, err = f.store.List(ctx, prefix, after, limit)
		return err
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Delete implements Store.
func (f *Faulty) Delete(ctx context.Context, name string) error {
	return f.run(ctx, Call{Op: OpDelete, Name: name}, func(Fault) error { return f.store.Delete(ctx, name) })
}
