package controller

import (
	"errors"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// Clients decide how large their requests are, so no request may hold up a failover. Deciding on
// requests runs beside the decision loop, which keeps tending the brokers, and a request that needs
// several transactions gives way between two of them. The request is then decided again, as after
// any other conflict.

// errOvertaken says that the controller wrote metadata while requests were being decided on.
var errOvertaken = errors.New("controller: the brokers changed during a decision")

// decideWhileTending is decideRound, during which brokers are fenced and leaders are elected.
func (c *Controller) decideWhileTending(img *metadata.Image, queue []*request) (round, rest []*request, plans []metadata.Plan, err error) {
	decided := make(chan struct{})
	go func() {
		defer close(decided)
		round, rest, plans, err = c.decideRound(img, queue)
	}()
	woken, overtaken := false, false
	for {
		select {
		case <-c.wake:
			woken = true
			if c.brokersNeedTending() {
				overtaken = true
				c.tendNow()
			}
		case <-decided:
			if woken {
				c.signal() // for whatever else the loop was woken
			}
			if overtaken {
				return nil, nil, nil, errOvertaken
			}
			return round, rest, plans, err
		}
	}
}

// tendNow tends the brokers outside of a turn. After an error the next wake-up tries again.
func (c *Controller) tendNow() {
	img, err := c.awaitRevision(c.lastWrite)
	if err == nil {
		_, err = c.tendBrokers(img)
	}
	if err != nil && c.ctx.Err() == nil {
		c.log.Debug().Err(err).Msg("cannot update the states of the brokers during a request")
		c.pause(c.retryDelay)
		c.signal()
	}
}

// brokersNeedTending says whether this node is the controller and a broker has come, gone or changed,
// or an election that had to wait can go on.
func (c *Controller) brokersNeedTending() bool {
	img := c.newest.load()
	if img.ControllerFence() != c.session.fence {
		return false
	}
	if c.inquiry.due(time.Now()) {
		return true
	}
	awaited := func(id int32) bool { return c.awaitsReturn(img, id) }
	return len(c.swept.seen.Changed(img)) > 0 && c.swept.fence != 0 || len(metadata.NextBrokerChanges(img, awaited)) > 0
}
