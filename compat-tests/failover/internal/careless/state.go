package careless

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// workers is the number of connections of the applications that leave state behind.
const workers = 15

// newProducers creates 22,000 idempotent producers. To save time, each writes to all partitions, which makes 1.3 million entries.
func newProducers(ctx context.Context, t Target, tally *Tally) error {
	tally.spread(ctx, workers, 22_000, t.dial, func(c *wire.Conn, _ int) error {
		resp, err := askCoordinator(ctx, c, &kmsg.InitProducerIDRequest{Version: 1}, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
		if err != nil {
			return err
		}
		return t.produce(c, batchOf(10).Producer(resp.ProducerID, resp.ProducerEpoch, 0).Bytes(), Partitions)
	})
	return nil
}

// commits returns an application whose groups each commit the offsets of all partitions so many times.
func commits(groups, times int) play {
	return func(ctx context.Context, t Target, tally *Tally) error {
		ids, err := t.coordinatedGroups(ctx, groups)
		if err != nil {
			return err
		}
		topic := kmsg.OffsetCommitRequestTopic{Topic: t.Topic}
		for p := range int32(Partitions) {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
		}
		tally.spread(ctx, workers, groups*times, t.dial, func(c *wire.Conn, item int) error {
			req := &kmsg.OffsetCommitRequest{Version: 7, Group: ids[item%groups], Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
			_, err := askCoordinator(ctx, c, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
			return err
		})
		return nil
	}
}

// coordinatedGroups returns at least n group ids that the target coordinates.
func (t Target) coordinatedGroups(ctx context.Context, n int) (ids []string, err error) {
	c, err := wire.Dial(t.Address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	const atOnce = 1000
	for tried := 0; len(ids) < n; tried += atOnce {
		req := &kmsg.FindCoordinatorRequest{Version: 4}
		for i := range atOnce {
			req.CoordinatorKeys = append(req.CoordinatorKeys, fmt.Sprint("report-run-", tried+i))
		}
		resp, err := askCoordinator(ctx, c, req, func(r *kmsg.FindCoordinatorResponse) int16 { return r.Coordinators[0].ErrorCode })
		if err != nil {
			return nil, err
		}
		known := len(ids)
		for _, found := range resp.Coordinators {
			if found.ErrorCode == 0 && found.NodeID == t.Node {
				ids = append(ids, found.Key)
			}
		}
		if len(ids) == known {
			return nil, fmt.Errorf("broker %d coordinates no groups", t.Node)
		}
	}
	return ids, nil
}

// askCoordinator repeats a request while its error code is retriable, as that of a coordinator that is loading.
func askCoordinator[R kmsg.Response](ctx context.Context, c *wire.Conn, req kmsg.Request, code func(R) int16) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = ctx.Err()
	_ = harness.Until(ctx, 100*time.Millisecond, func() error { // err has the outcome
		var got kmsg.Response
		if got, err = c.Do(req); err == nil {
			resp = got.(R)
			err = kerr.ErrorForCode(code(resp))
		}
		return harness.Unless(!kerr.IsRetriable(err), "%v", err)
	})
	return resp, err
}
