package controller

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// minUptime is how long a broker has to be up before it gets its preferred partitions back automatically. The clients of a
// restarted broker may hold connections to its previous process, and some clients notice that only when they use these
// connections. franz-go then backs off, for up to two seconds if several brokers have restarted one after the other. After
// its ConnIdleTimeout of 20 s, franz-go opens a new connection.
const minUptime = 30 * time.Second

// arrivals tell since when brokers are up, by which registration, or since when they are
// not. All nodes take note, so that who becomes the controller knows.
type arrivals map[int32]arrival

type arrival struct {
	up    bool
	epoch int64
	seen  time.Time
	// left is when the state before this one began: for a broker that is up, when it went down.
	left time.Time
}

// first returns the earliest arrival of some brokers that are up.
func (a arrivals) first(up []int32) arrival {
	first := arrival{seen: time.Now()}
	for _, id := range up {
		if at, ok := a[id]; ok && !at.seen.After(first.seen) {
			first = at
		}
	}
	return first
}

// note takes note of the brokers as they are.
func (a arrivals) note(brokers []*metadata.Broker, now time.Time) {
	for id := range a {
		if !slices.ContainsFunc(brokers, func(b *metadata.Broker) bool { return b.ID == id }) {
			delete(a, id)
		}
	}
	for _, b := range brokers {
		if was, known := a[b.ID]; !known || was.up != b.Active() || was.up && was.epoch != b.Epoch {
			a[b.ID] = arrival{up: b.Active(), epoch: b.Epoch, seen: now, left: was.seen}
		}
	}
}

// upFor reports which brokers have been up for at least after. next is the time until the next broker reaches that age, or 0
// if there is no such broker.
func (a arrivals) upFor(now time.Time, after time.Duration) (is func(id int32) bool, next time.Duration) {
	for _, at := range a {
		if left := after - now.Sub(at.seen); at.up && left > 0 && (next == 0 || left < next) {
			next = left
		}
	}
	return func(id int32) bool {
		at := a[id]
		return at.up && now.Sub(at.seen) >= after
	}, next
}

// giveBack plans to return the preferred partitions to the brokers that have been up long enough, and says when to call it
// again.
func (c *Controller) giveBack(img *metadata.Image, now time.Time) (plans []metadata.Plan, again time.Duration) {
	interval := c.opts.RebalanceInterval
	upLongEnough, next := c.arrivals.upFor(now, min(minUptime, interval))
	if next == 0 {
		next = interval
	}
	return metadata.GiveBack(img, upLongEnough), min(next, interval)
}
