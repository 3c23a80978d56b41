package matrix

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// The steps in this file act on the clients, the network and the brokers. Those in admin.go act on topics and groups.

// step is a part of a condition.
type step func(context.Context, *trial) error

func (t *trial) do(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		if err := s(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func wait(d time.Duration) step {
	return func(ctx context.Context, _ *trial) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// join gives each group one more member, on the condition's network.
func join(ctx context.Context, t *trial) error { return t.addMembers(ctx, t.bootstrap()) }

// joinDirectly is join without the proxy.
func joinDirectly(ctx context.Context, t *trial) error { return t.addMembers(ctx, t.directly()) }

func (t *trial) addMembers(ctx context.Context, bootstrap []string) (err error) {
	for _, r := range t.rows {
		if r.inGroup() {
			err = errors.Join(err, t.start(ctx, r, bootstrap))
		}
	}
	return err
}

// tellFirstMembers gives a command to the first member of each group.
func tellFirstMembers(command string, args ...string) step {
	return func(ctx context.Context, t *trial) (err error) {
		for _, r := range t.rows {
			if r.inGroup() {
				err = errors.Join(err, r.tell(ctx, r.instances[0], command, args...))
			}
		}
		return err
	}
}

// work sets how long the first members take for each record.
func work(d time.Duration) step { return tellFirstMembers("work", fmt.Sprint(d.Milliseconds())) }

var pausePartition, resumePartition = tellFirstMembers("pause", "0"), tellFirstMembers("resume")

// whileStalled plays steps while the proxy delivers nothing.
func whileStalled(steps ...step) step {
	return func(ctx context.Context, t *trial) error {
		thaw := t.proxy.Freeze()
		defer thaw()
		return t.do(ctx, steps...)
	}
}

// resetConnections resets the connections to one broker after the other. kcat exits on any broker if it loses all connections at once.
func resetConnections(ctx context.Context, t *trial) error {
	for broker := range t.cluster.Nodes {
		t.proxy.Reset(broker)
		if err := t.do(ctx, wait(4*time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// restartProxy closes all connections at once, and refuses new connections for five seconds.
func restartProxy(ctx context.Context, t *trial) error {
	for broker := range t.cluster.Nodes {
		t.proxy.Refuse(broker)
	}
	err := t.do(ctx, wait(5*time.Second))
	for broker := range t.cluster.Nodes {
		err = errors.Join(err, t.proxy.Admit(broker))
	}
	return err
}

// disappear ends the victim as a killed container ends: its connections close, and then its addresses neither respond nor reject.
// The victim stays away until the clients have ended.
func disappear(_ context.Context, t *trial) error {
	node := t.cluster.Nodes[t.victim-1]
	var silent []net.Listener
	t.repairs = append(t.repairs, func(context.Context, *trial) error {
		for _, l := range silent {
			_ = l.Close()
		}
		return node.Start()
	}, awaitReplicas, electPreferred)
	node.Kill()
	for _, address := range []string{node.Addr, node.Controller} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		silent = append(silent, l)
	}
	return nil
}

func restartEachBroker(ctx context.Context, t *trial) error {
	for _, node := range t.cluster.Nodes {
		if err := errors.Join(node.Stop(), node.Start()); err != nil {
			return err
		}
		if err := t.do(ctx, awaitReplicas, electPreferred, wait(3*time.Second)); err != nil {
			return err
		}
	}
	return nil
}

func awaitReplicas(ctx context.Context, t *trial) error {
	if err := t.cluster.AwaitBrokers(ctx); err != nil {
		return err
	}
	return t.cluster.AwaitISR(ctx)
}

// retry repeats a request until it succeeds.
func retry(ctx context.Context, what string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if err := harness.Until(ctx, 100*time.Millisecond, func() error { return try(ctx) }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
