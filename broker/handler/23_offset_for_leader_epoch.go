package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/leaders"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// offsetForLeaderEpoch answers OffsetForLeaderEpoch (KIP-101, KIP-279),
// versions 2 to 4: where an epoch ended in the leader's log, by which consumers
// and followers find out what they have that the leader has not. The answer
// names the largest epoch that is not above the one asked for; -1 and -1 when
// the log does not know. v2 brought the current leader epoch (KIP-320), v3 the
// replica id, v4 is flexible. Whoever asks gets the same answer, from the
// leader only. For an epoch that ended in the bucket, the response waits briefly for
// the bucket's list of objects. The lookup continues after REQUEST_TIMED_OUT, and the client asks again.
func offsetForLeaderEpoch(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.OffsetForLeaderEpochRequest)
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	var metadataWait leaders.Wait
	defer metadataWait.End()
	var pending []func() error
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(t.Partitions))
		for i, q := range t.Partitions {
			rp := &rt.Partitions[i]
			*rp = kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			look := func() error {
				end, err := b.epochEnd(r, &metadataWait, req.ReplicaID, t.Topic, q)
				rp.Partition, rp.ErrorCode, rp.LeaderEpoch, rp.EndOffset = q.Partition, protocol.Code(err), end.Epoch, end.EndOffset
				return err
			}
			if replication.IsPending(look()) {
				pending = append(pending, look)
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	b.awaitBucket(r, epochLookupWait, pending)
	return resp, nil
}

// epochLookupWait is the default of fetch.max.wait.ms. A consumer's fetches for other topics wait behind its OffsetForLeaderEpoch
// request, so that request waits for the bucket no longer than a fetch would.
const epochLookupWait = 500 * time.Millisecond

func (b *Broker) epochEnd(r *Request, metadataWait *leaders.Wait, replica int32, topic string, q kmsg.OffsetForLeaderEpochRequestTopicPartition) (replication.EpochEnd, error) {
	p, err := b.Partitions.Partition(topic, q.Partition)
	if err != nil {
		return replication.EpochEnd{Epoch: -1, EndOffset: -1}, err
	}
	end, err := p.EpochEnd(q.CurrentLeaderEpoch, q.LeaderEpoch)
	if metadataWait.ForEpoch(r.Ctx, p, replica, q.CurrentLeaderEpoch, err) {
		return p.EpochEnd(q.CurrentLeaderEpoch, q.LeaderEpoch)
	}
	return end, err
}

func gateOffsetForLeaderEpoch(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.OffsetForLeaderEpochRequest)
	if r.sees(toActForCluster, metadata.ACLClusterName) {
		return next(b, r)
	}
	return serveAllowed(b, r, next, &req.Topics, func(t *kmsg.OffsetForLeaderEpochRequestTopic) *kerr.Error {
		return r.lacks(toDescribeTopic, t.Topic)
	})
}
