package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// pingInterval is how often a leaving member checks that a broker still responds, and how long it waits for the response.
const pingInterval = 3 * time.Second

// leaveAndClose closes a consumer. It gives up leaving the group if no broker responds, because franz-go would look for the coordinator
// of a stopped cluster for 30 s. A fixed deadline would not do: franz-go leaves only after a rebalance has ended.
func leaveAndClose(client *kgo.Client) {
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	go func() {
		waitWhileBrokersRespond(ctx, client)
		giveUp()
	}()
	client.AllowRebalance()
	_ = client.LeaveGroupContext(ctx) // after an error, the coordinator removes the member when its session times out
	client.Close()
}

func waitWhileBrokersRespond(ctx context.Context, client *kgo.Client) {
	for backoff.Sleep(ctx, pingInterval) == nil {
		ping, cancel := context.WithTimeout(ctx, pingInterval)
		err := client.Ping(ping)
		cancel()
		if err != nil {
			return
		}
	}
}
