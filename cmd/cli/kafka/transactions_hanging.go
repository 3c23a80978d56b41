package kafka

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/admincall"
)

// hangingAmong returns the producers' transactions that the client may see, and the producers whose transaction no coordinator will end.
func (c *call) hangingAmong(ctx context.Context, admin *cli.Admin, open []activeProducer) (known map[int64]transaction, hanging []activeProducer, err error) {
	if known, err = coordinated(ctx, admin, open); err != nil {
		return nil, nil, err
	}
	brokerTells := true
	for _, p := range open {
		t, visible := known[p.ProducerID]
		live := t.partitions[p.TopicPartition]
		if !visible && brokerTells {
			if live, err = c.coordinatedUnseen(ctx, admin, p); errors.Is(err, errors.ErrUnsupported) {
				brokerTells = false
				fmt.Fprintln(c.Err, "warning: as in Kafka, a transaction counts as hanging if you may not describe its transactional id")
			} else if err != nil {
				return nil, nil, failedTo(err, "ask all coordinators about producer %d", p.ProducerID)
			}
		}
		if !live {
			hanging = append(hanging, p)
		}
	}
	return known, hanging, nil
}

// coordinatedUnseen lets a broker ask the coordinators, because ListTransactions silently leaves out the ids that the client may
// not describe. It returns errors.ErrUnsupported if the broker does not do so for this client.
func (c *call) coordinatedUnseen(ctx context.Context, admin *cli.Admin, p activeProducer) (live bool, _ error) {
	ctx, cancel := admin.RequestContext(ctx)
	defer cancel()
	web, err := c.OpenWebOverKafka(ctx, c.adminProperties)
	if err != nil {
		return false, err
	}
	path := fmt.Sprintf("%s?producer=%d&topic=%s&partition=%d", admincall.CoordinatedPath, p.ProducerID, url.QueryEscape(p.Topic), p.Partition)
	err = web.Do(ctx, http.MethodGet, path, nil, &live)
	if refusal, ok := errors.AsType[*cli.WebError](err); ok && (refusal.Status == http.StatusForbidden || refusal.Status == http.StatusUnauthorized) {
		return false, errors.ErrUnsupported
	}
	return live, err
}

// coordinated are the transactions that coordinators have of some producers. Every coordinator
// has to answer, or a healthy transaction would look as if it hung.
func coordinated(ctx context.Context, admin *cli.Admin, producers []activeProducer) (map[int64]transaction, error) {
	out, req := map[int64]transaction{}, kmsg.NewPtrListTransactionsRequest()
	if len(producers) == 0 {
		return out, nil
	}
	for _, p := range producers {
		req.ProducerIDFilters = append(req.ProducerIDFilters, p.ProducerID)
	}
	listed, err := transactionsOf(ctx, admin, req)
	if err != nil {
		return nil, err
	}
	for _, t := range listed {
		if out[t.ProducerID], err = transactionOf(ctx, admin, t.TransactionalID); err != nil && !errors.Is(err, kerr.TransactionalIDNotFound) {
			return nil, failedTo(err, "describe %d transactions", len(listed))
		}
	}
	return out, nil
}
