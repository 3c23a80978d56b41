package kafka

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/admincall"
)

// hangingAmong returns the producers' transactions that the client may see, and the producers whose transaction no coordinator will end.
func (c *call) hangingAmong(ctx context.Context, admin *cli.Admin, open []activeProducer) (known map[int64]transaction, hanging []activeProducer, err error) {
	if known, err = coordinated(ctx, admin, open); err != nil {
		return nil, nil, err
	}
	unseen := slices.DeleteFunc(slices.Clone(open), func(p activeProducer) bool {
		_, visible := known[p.ProducerID]
		return visible
	})
	live, err := c.coordinatedUnseen(ctx, admin, unseen)
	if errors.Is(err, errors.ErrUnsupported) {
		fmt.Fprintln(c.Err, "warning: as in Kafka, a transaction counts as hanging if you may not describe its transactional id")
	} else if err != nil {
		return nil, nil, failedTo(err, "ask all coordinators about the open transactions")
	}
	for _, p := range open {
		if !known[p.ProducerID].partitions[p.TopicPartition] && !slices.Contains(live[p.ProducerID], p.TopicPartition) {
			hanging = append(hanging, p)
		}
	}
	return known, hanging, nil
}

// coordinatedUnseen returns the partitions of live transactions by producer id. It lets a broker ask the coordinators, because
// ListTransactions silently leaves out the ids that the client may not describe. It returns errors.ErrUnsupported if the broker
// does not do so for this client.
func (c *call) coordinatedUnseen(ctx context.Context, admin *cli.Admin, unseen []activeProducer) (map[int64][]cli.TopicPartition, error) {
	live := map[int64][]cli.TopicPartition{}
	if len(unseen) == 0 {
		return live, nil
	}
	connecting, cancel := admin.RequestContext(ctx)
	defer cancel()
	web, conn, err := c.OpenWebOnOneConnection(connecting, c.adminProperties)
	if errors.Is(err, cli.ErrNotGregor) {
		return nil, errors.ErrUnsupported
	} else if err != nil {
		return nil, err
	}
	defer conn.Close()
	for _, p := range unseen {
		isLive, err := askIfCoordinated(ctx, admin, web, p)
		if err != nil {
			return live, err
		}
		if isLive {
			live[p.ProducerID] = append(live[p.ProducerID], p.TopicPartition)
		}
	}
	return live, nil
}

func askIfCoordinated(ctx context.Context, admin *cli.Admin, web *cli.Web, p activeProducer) (live bool, _ error) {
	ctx, cancel := admin.RequestContext(ctx)
	defer cancel()
	path := fmt.Sprintf("%s?producer=%d&topic=%s&partition=%d", admincall.CoordinatedPath, p.ProducerID, url.QueryEscape(p.Topic), p.Partition)
	err := web.Do(ctx, http.MethodGet, path, nil, &live)
	if rejection, ok := errors.AsType[*cli.WebError](err); ok && (rejection.Status == http.StatusForbidden || rejection.Status == http.StatusUnauthorized) {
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
