package short

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/cli"
)

var errGrown = errors.New("has got more partitions, which moves its keys; start the copy again")

// watchPartitions stops a copy that follows when this end gets more partitions. No request waits for that event.
func (e *copyEnd) watchPartitions(ctx context.Context, stop context.CancelCauseFunc) {
	const interval = 2 * time.Second
	var admin *cli.Admin
	for cli.Pause(ctx, interval) {
		if admin == nil {
			if admin, _ = e.connect(ctx); admin == nil {
				continue // the reader and the delivery report a cluster that stays away
			}
			defer admin.Wire().Close()
		}
		if all, _ := partitions(ctx, admin, []string{e.topic}); len(all) > int(e.partitions) {
			stop(fmt.Errorf("%s %w", e.topic, errGrown))
		}
	}
}
