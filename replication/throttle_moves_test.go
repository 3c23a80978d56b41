package replication

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// A leader has a backlog of 100 MB for each of two new replicas, and producers write twice the limit to one of the partitions.
func TestMovesShareTheLimitAndProducersComeOnTop(t *testing.T) {
	const limit, backlog, response, tick = 1_000_000, 100_000_000, 500_000, 10 * time.Millisecond
	var now time.Duration
	throttle := newMoveThrottle(func() time.Duration { return now })
	throttle.setLimit(limit)
	copies := [2]*movingCopy{{throttle: throttle, written: Unknown}, {throttle: throttle, written: Unknown}}
	var written, sent [2]int64
	lag := func(i int) int64 { return backlog + written[i] - sent[i] }
	for ; lag(0) > 0 || lag(1) > 0; now += tick {
		written[0] += 2 * limit / int64(time.Second/tick)
		var allowed [2]int64
		for i, c := range copies {
			if c.noteWritten(written[i]); c.pause(min(lag(i), response)) == 0 {
				allowed[i] = min(lag(i), response)
			}
		}
		for i, c := range copies {
			c.copied(allowed[i], allowed[i])
			sent[i] += allowed[i]
		}
		if gained := 2*backlog - lag(0) - lag(1); float64(gained) > limit*now.Seconds()+3*response || lag(0) > backlog+response || now > 205*time.Second {
			t.Fatalf("after %v the replicas lack %d and %d bytes", now, lag(0), lag(1))
		}
	}
	if now < 195*time.Second {
		t.Errorf("the copies took only %v", now)
	}
}

func TestATinyLimitPausesACopyOnlyBriefly(t *testing.T) {
	throttle := newMoveThrottle(func() time.Duration { return 0 })
	throttle.setLimit(1)
	if pause := throttle.charge(10 << 20); pause == 0 || pause >= 2*time.Minute {
		t.Errorf("a pause of %v", pause)
	}
}

func TestKafkasThrottlesDoNotHoldBackAMove(t *testing.T) {
	for reason, held := range map[string]bool{"": true, "heal": false} {
		leader, _ := movingTo2(t, 1)
		target := laggingFollower(t, 0)
		for p, part := range map[*Partition]*metadata.Partition{leader: {Leader: 1, Adding: []int32{2}}, target: {Leader: 9, Adding: []int32{target.env.nodeID}}} {
			throttled(p)
			p.env.leaderThrottle.record(1000)
			p.env.movesIn, p.env.movesOut = newMoveThrottle(p.env.elapsed), newMoveThrottle(p.env.elapsed)
			part.MoveReason = reason
			p.followMove(part)
		}
		f := &fetcher{throttle: target.env.leaderThrottle}
		if sends, fetches := !leader.leadership.Load().mustWait(2), !f.heldBack(&followed{p: target, leadersMark: 9}, 0); sends == held || fetches == held {
			t.Errorf("with the mark %q the leader sends: %v, and the follower fetches: %v", reason, sends, fetches)
		}
		sent := ReadResult{move: leader.copyTo(2)}
		sent.Slice.Len = 500
		leader.CountReplicated(&sent)
		target.env.followerThrottle = newThrottle(1, time.Second, time.Now)
		target.following.Load().countFetched(9, 1, 500)
		if out, in := leader.env.leaderThrottle.total.Load()-1000, target.env.followerThrottle.total.Load(); (out > 0) != held || (in > 0) != held {
			t.Errorf("with the mark %q, Kafka's throttles count %d bytes at the leader and %d at the follower", reason, out, in)
		}
	}
}
