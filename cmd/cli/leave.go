package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// leaveTimeout bounds the attempt to leave a group. Without a limit, franz-go looks for the coordinator of a stopped cluster for 30 s.
const leaveTimeout = 3 * time.Second

// leaveAndClose closes a consumer. If the coordinator does not respond in time, it removes the member after the session timeout.
func leaveAndClose(client *kgo.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	client.AllowRebalance()
	_ = client.LeaveGroupContext(ctx)
	client.Close()
}
