package adminhttp

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
)

// Coordinated serves admincall.CoordinatedPath. The response does not name the transactional id, which the client may not be allowed to see.
func Coordinated(inTransaction func(ctx context.Context, producer int64, topic string, partition int32) (bool, error)) Command {
	return func(r *http.Request, _ auth.Requester) (any, error) {
		query := r.URL.Query()
		producer, badProducer := strconv.ParseInt(query.Get("producer"), 10, 64)
		partition, badPartition := strconv.ParseInt(query.Get("partition"), 10, 32)
		if badProducer != nil || badPartition != nil || query.Get("topic") == "" {
			return nil, fmt.Errorf("%w: name a producer id, a topic and a partition", kerr.InvalidRequest)
		}
		return inTransaction(r.Context(), producer, query.Get("topic"), int32(partition))
	}
}
