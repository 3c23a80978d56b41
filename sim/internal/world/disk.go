package world

import (
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// Disk holds the files of a host.
type Disk struct {
	// Files is the disk as an operator sees it, without delays or faults.
	Files *vfs.Mem
	// Latency bounds how long a sync takes. Other operations sometimes take a part of that, which lets goroutines
	// overtake each other.
	Latency time.Duration

	rules []*vfs.Rule
}

// Inject applies a rule to all operations until it is lifted.
func (d *Disk) Inject(rule vfs.Rule) (lift func()) {
	d.rules = append(d.rules, &rule)
	return func() { d.rules = slices.DeleteFunc(d.rules, func(r *vfs.Rule) bool { return r == &rule }) }
}

// LosePower drops or tears some of what was not synced. The process that used the disk must be dead.
func (d *Disk) LosePower() { d.Files = d.Files.CrashClone(rand.Uint64()) }

// Mount gives a process its view of the disk.
func (d *Disk) Mount(p *Process) vfs.FS {
	return vfs.NewFaulty(unlocked{d.Files}, func(op vfs.Op) *vfs.Fault {
		fault, delay := d.faultOf(op), d.delayOf(op)
		if fault == (vfs.Fault{}) && delay == 0 && p.runs() {
			return nil
		}
		done := make(chan struct{})
		time.AfterFunc(delay, func() {
			if fault.Until != nil {
				<-fault.Until
			}
			p.awaitRunning()
			close(done)
		})
		delayed := fault
		delayed.Until = done
		return &delayed
	})
}

func (d *Disk) faultOf(op vfs.Op) vfs.Fault {
	for _, rule := range d.rules {
		if fault := (*rule)(op); fault != nil {
			return *fault
		}
	}
	return vfs.Fault{}
}

func (d *Disk) delayOf(op vfs.Op) time.Duration {
	switch {
	case op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir:
		return UpTo(d.Latency)
	case rand.N(8) == 0:
		return UpTo(d.Latency / 4)
	}
	return 0
}

// unlocked grants every lock. A host runs one process at a time, and a killed one cannot give its locks back.
type unlocked struct{ vfs.FS }

func (u unlocked) Lock(name string) (io.Closer, error) { return u.OpenOrCreate(name) }
