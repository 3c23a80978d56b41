package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that is cut off from its cluster does not learn of new leaders, and most clients ask no other broker while they have a
// connection. So this file closes connections. The rest of the cluster may also be dead, so new connections are always served.

// mustAskElsewhere reports whether a producer asks for metadata at a broker that rejects its writes, and would name itself as the leader.
// A producer with acks=0 gets a response, because it would lose the records behind its request. The first write that is rejected closes
// that producer's connection.
func (c *conn) mustAskElsewhere(key int16) bool {
	c.hasProduced = c.hasProduced || key == keyProduce
	return key == keyMetadata && c.hasProduced && !c.sendsWithoutAcks && c.s.o.Alone != nil && c.s.o.Alone()
}

// futileAfter is longer than librdkafka's reconnect.backoff.max.ms, so that its pause before a new connection does not grow.
const futileAfter = 11 * time.Second

// isFutile is called for each request. It reports whether the client has got nothing for futileAfter but empty fetches from a broker that
// commits nothing, or leaders and coordinators from a broker that may not know them. Closing such a connection interrupts no records.
func (c *conn) isFutile(key int16) bool {
	var cutOff func() bool
	switch key := kmsg.Key(key); {
	case key == kmsg.Produce || c.ofNode.Load():
	case key == kmsg.Fetch || key == kmsg.ShareFetch:
		if key == kmsg.Fetch && !c.sender.sentRecords && !c.hasProduced {
			cutOff = c.s.o.Alone
		}
		c.hasFetched = true
	case key == kmsg.FindCoordinator && !c.hasFetched:
		cutOff = c.s.o.OutOfTouch
	case c.hasProduced || c.hasFetched:
		return false // a client that misses another leader keeps asking for metadata, while its records flow here
	case key == kmsg.InitProducerID || key == kmsg.AddPartitionsToTxn || key == kmsg.AddOffsetsToTxn || key == kmsg.EndTxn:
		return false // if these fail, FindCoordinator follows
	case key == kmsg.Metadata:
		cutOff = c.s.o.OutOfTouch
	}
	if cutOff == nil || !cutOff() {
		c.futileSince = time.Time{}
		return false
	}
	now := c.s.o.Handler.Now()
	if c.futileSince.IsZero() {
		c.futileSince = now
	}
	return now.Sub(c.futileSince) >= futileAfter
}
