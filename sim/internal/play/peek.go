package main

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// The judges read a few unexported fields of a running node, so that the broker needs no API for them. They take no lock for
// that: a paused process may hold it, and only one goroutine runs at a time.

// field returns the address of a field of a struct, or of a field within that field.
func field[T any](object any, names ...string) *T {
	v := reflect.ValueOf(object).Elem()
	for _, name := range names {
		if v = v.FieldByName(name); !v.IsValid() {
			break
		}
	}
	if !v.IsValid() || v.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("%T has no field %v of the type %v; adapt sim/internal/play/peek.go", object, names, reflect.TypeFor[T]()))
	}
	return (*T)(v.Addr().UnsafePointer())
}

// replicaManager is nil for a former release, and for a node that is no broker.
func replicaManager(s server) *replication.Manager {
	if n, ok := s.(*node.Node); ok {
		return *field[*replication.Manager](n, "partitions")
	}
	return nil
}

// controllerOf is only for today's release.
func controllerOf(s server) *controller.Controller {
	return *field[*controller.Controller](s, "controller")
}

// unpinner stands for the balancer, whose type is internal to package node.
type unpinner interface {
	Unpin(ctx context.Context, topic string) error
}

func balancerOf(s server) unpinner {
	v := reflect.ValueOf(s).Elem().FieldByName("balancer")
	return reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface().(unpinner)
}

// replicaView is what a broker believes about one of its replicas.
type replicaView struct {
	*replication.Partition
	leader, leaderEpoch *int32
	// logEnd is the end by which a leader measures its followers.
	logEnd *int64
	log    *atomic.Pointer[storage.Log]
	gone   *error
	role   *sync.RWMutex
}

// isPresent is false once the replica was deleted or moved away.
func (v replicaView) isPresent() bool { return *v.gone == nil }

// isUnsureOfLeading is NeedsConfirmation without a wait. It is false while the replica changes its role.
func (v replicaView) isUnsureOfLeading() bool {
	if !v.role.TryRLock() {
		return false
	}
	v.role.RUnlock()
	return v.NeedsConfirmation()
}

func viewOf(p *replication.Partition) replicaView {
	return replicaView{
		Partition: p, leader: field[int32](p, "state", "leader"), leaderEpoch: field[int32](p, "state", "leaderEpoch"),
		logEnd: field[int64](p, "logEnd"), log: field[atomic.Pointer[storage.Log]](p, "log"), gone: field[error](p, "state", "gone"),
		role: field[sync.RWMutex](p, "role"),
	}
}
