package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/replication"
)

// isLimited fetches once, and reports whether the response asks for fewer connections.
func isLimited(t *testing.T, l replication.Leader) bool {
	var resp replication.FetchResponse
	must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp))
	return resp.LimitsConnections
}

// rejectOnce has broker 1 close one new connection.
func rejectOnce(t *testing.T, n *sourceNetwork, s *source.Source) {
	n.change(func() { n.at["a"].rejects = true })
	if _, err := fetchOnce(t, s, -1); err == nil {
		t.Fatal("a fetch on a rejected connection has succeeded")
	}
	n.change(func() { n.at["a"].rejects = false })
}

func TestARejectionBesideAWorkingConnectionLimitsThatBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		first, second := s.Leader(1, "copier"), s.Leader(2, "copier")
		defer first.Close()
		defer second.Close()
		if isLimited(t, first) || isLimited(t, second) {
			t.Error("a broker is limited before any rejection")
		}
		rejectOnce(t, n, s)
		if !isLimited(t, first) {
			t.Error("the broker that has rejected a connection is not limited")
		}
		if isLimited(t, second) {
			t.Error("another broker is limited")
		}
		time.Sleep(10 * time.Minute) // simulated time
		if isLimited(t, first) {
			t.Error("the rejection still counts")
		}
	})
}

// A fetcher reconnects when it takes over the partitions of the added fetchers.
func TestARepeatedRejectionAlsoCountsForNewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		l := s.Leader(1, "copier")
		defer l.Close()
		isLimited(t, l)
		for _, isRepeated := range []bool{false, true} {
			rejectOnce(t, n, s)
			isLimited(t, l)
			l.Close()
			if isLimited(t, l) != isRepeated {
				t.Errorf("the rejection is repeated: %t; the new connection is limited: %t", isRepeated, !isRepeated)
			}
		}
		time.Sleep(10 * time.Minute) // simulated time
		if isLimited(t, l) {
			t.Error("the rejections still count")
		}
	})
}

// A TCP proxy accepts and closes connections while its broker is down.
func TestARestartBehindAProxyIsNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		rejectOnce(t, n, s)
		l := s.Leader(1, "copier")
		defer l.Close()
		if isLimited(t, l) {
			t.Error("the broker is limited after its restart")
		}
	})
}

func TestAnUnreachableAddressIsNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		l := s.Leader(1, "copier")
		defer l.Close()
		isLimited(t, l)
		n.change(func() { delete(n.at, "a") })
		if _, err := fetchOnce(t, s, -1); err == nil || isLimited(t, l) {
			t.Errorf("a new connection got %v, or the broker is limited", err)
		}
	})
}
