package matrix

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/probes"
)

// The steps in this file kill members of groups.

// betweenCrashes keeps the new processes from starting all at once, which would measure only the machine.
// Before the first crash, the member's reads in this time show which partitions the member has.
const betweenCrashes = 2 * time.Second

// joinAsProcess gives each group one more member, in a process of its own.
func joinAsProcess(ctx context.Context, t *trial) error {
	for _, r := range t.rows {
		if err := t.startProcess(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// startProcess starts a member, or that member's successor. Both have the same settings, and so the same client id.
func (t *trial) startProcess(ctx context.Context, r *row) error {
	process, err := probes.StartProcess(r.library)
	if err != nil {
		return err
	}
	added := t.addInstance(r, process)
	added.process = process
	err = r.tell(ctx, added, r.command, t.arguments(r, t.bootstrap(), "second")...)
	added.Started = time.Now() // the probe responds when its process is up, and begins to create the consumer
	return err
}

// crashSecondMembers kills the second member of one group after the other, and restarts each at once.
func crashSecondMembers(ctx context.Context, t *trial) error {
	for _, r := range t.rows {
		if err := t.do(ctx, wait(betweenCrashes)); err != nil {
			return err
		}
		if err := r.kill(ctx, r.instances[1]); err != nil {
			return err
		}
		if err := t.startProcess(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// kill ends a member that has a process of its own, after it has reported its events.
func (r *row) kill(ctx context.Context, member *instance) error {
	if err := r.tell(ctx, member, "events"); err != nil {
		return err
	}
	if err := member.process.Kill(); err != nil {
		return err
	}
	member.Killed, member.lost = time.Now(), true
	return nil
}
