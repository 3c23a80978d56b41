package console

import (
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/broker/peer"
)

// Sent is what a broker has sent as a leader, on all paths.
func (*overviewBody) Sent(b peer.RelayReport) (sum int64) {
	for bytes := range maps.Values(b.Bytes) {
		sum += bytes
	}
	return sum
}

// bucketReplication returns nothing unless some broker has the bucket.
func (v *visit) bucketReplication() (brokers []peer.RelayReport, bypassed bool) {
	if ask := v.site.o.BucketReplication; ask != nil {
		brokers = ask(v.Context(), v.who)
	}
	if !slices.ContainsFunc(brokers, func(b peer.RelayReport) bool { return b.Bytes != nil }) {
		return nil, false
	}
	return brokers, slices.ContainsFunc(brokers, func(b peer.RelayReport) bool { return b.Problem != "" })
}
