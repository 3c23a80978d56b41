package clustertest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

const shortWait = 30 * time.Second

// Await waits for at most a minute until the metadata that the node serves from meets a condition.
func (n *Node) Await(what string, done func(*metadata.Image) bool) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	if err := n.Controller.Await(ctx, done); err != nil {
		n.t.Fatalf("node %d: %s: %v; controller %d, brokers %+v", n.ID(), what, err, n.Image().ControllerID(), n.Image().Brokers())
	}
}

// Await is Node.Await on each running node.
func (c *Cluster) Await(what string, done func(*metadata.Image) bool) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		n.Await(what, done)
	}
}

// AwaitBrokers waits until each running node knows a controller, and exactly count active brokers.
func (c *Cluster) AwaitBrokers(count int) {
	c.t.Helper()
	c.Await(fmt.Sprint(count, " active brokers"), Serving(count))
}

// Serving is the condition of AwaitBrokers.
func Serving(count int) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool {
		active := slices.DeleteFunc(slices.Clone(img.Brokers()), func(b *metadata.Broker) bool { return !b.Active() })
		return len(active) == count && img.ControllerID() >= 0
	}
}

// AwaitLoaded waits until the node's group and transaction coordinators have loaded their shards.
func (n *Node) AwaitLoaded() {
	n.t.Helper()
	Soon(n.t, "the coordinators have loaded", func() bool {
		for _, shards := range []map[int32]bool{n.Txns.Partitions(), n.Groups.Partitions()} {
			for _, loaded := range shards {
				if !loaded {
					return false
				}
			}
		}
		return true
	})
}

// AwaitPage waits until a page of the node's HTTP port has the status 200 and contains all parts.
func (n *Node) AwaitPage(path string, parts ...string) {
	n.t.Helper()
	Within(n.t, shortWait, path, func() error {
		status, page := n.Do(http.MethodGet, path, "")
		if status != http.StatusOK {
			return fmt.Errorf("status %d: %s", status, page)
		}
		return Contains(page, parts...)
	})
}

// Contains returns an error that names the first part that a text lacks.
func Contains(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("no %q in %s", part, text)
		}
	}
	return nil
}

// Soon polls for a condition that has no event, and fails the test after 30 seconds.
func Soon(t testing.TB, what string, met func() bool) {
	t.Helper()
	TrueWithin(t, shortWait, what, met)
}

// TrueWithin is Soon with a time limit of the test's choice.
func TrueWithin(t testing.TB, limit time.Duration, what string, met func() bool) {
	t.Helper()
	Within(t, limit, what, func() error {
		if !met() {
			return fmt.Errorf("not within %v", limit)
		}
		return nil
	})
}

// Within calls check until it returns nil, and fails the test with the last error after a time limit.
func Within(t testing.TB, limit time.Duration, what string, check func() error) {
	t.Helper()
	poll(t, what, limit, time.Millisecond, check)
}

// Eventually is Within for slow work such as a backup: it waits for five minutes, and polls less often.
func (m Machine) Eventually(what string, check func() error) {
	m.t.Helper()
	poll(m.t, what, 5*time.Minute, 50*time.Millisecond, check)
}

// poll lets the pauses grow with the wait, because in simulated time only the checks cost real time.
func poll(t testing.TB, what string, limit, shortestPause time.Duration, check func() error) {
	t.Helper()
	began := time.Now()
	for err := check(); err != nil; err = check() {
		waited := time.Since(began)
		if waited > limit {
			t.Fatalf("%s: %v", what, err)
		}
		<-time.After(min(max(waited/4, shortestPause), 200*time.Millisecond))
	}
}
