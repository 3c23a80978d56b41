package replication

import "sync/atomic"

// atomicRole is an atomic.Pointer for the structs that embed Partition. For atomic.Pointer[leadership], the compiler generates wrappers
// of all of Partition's methods again in each package that uses a Partition, which takes about a second each time.
type atomicRole[P any] struct{ value atomic.Value }

func (r *atomicRole[P]) Load() P {
	role, _ := r.value.Load().(P) // nil before the first Store
	return role
}

func (r *atomicRole[P]) Store(role P) { r.value.Store(role) }
