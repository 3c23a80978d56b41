package console

import (
	"maps"
	"slices"
)

// BucketReplication is one broker's use of bucket.replication.url since its start.
type BucketReplication struct {
	Broker int32
	// Bytes is what the broker has sent as a leader, by path. It is nil if the broker has had nothing to do with such a bucket.
	Bytes map[string]int64
	// Problem says why the broker does not use the bucket now.
	Problem string
}

// Total is the sum of all paths.
func (b BucketReplication) Total() (sum int64) {
	for bytes := range maps.Values(b.Bytes) {
		sum += bytes
	}
	return sum
}

// bucketReplication returns nothing unless some broker has the bucket.
func (v *visit) bucketReplication() (brokers []BucketReplication, bypassed bool) {
	if ask := v.site.o.BucketReplication; ask != nil {
		brokers = ask(v.Context(), v.who)
	}
	if !slices.ContainsFunc(brokers, func(b BucketReplication) bool { return b.Bytes != nil }) {
		return nil, false
	}
	return brokers, slices.ContainsFunc(brokers, func(b BucketReplication) bool { return b.Problem != "" })
}
