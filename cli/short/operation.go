package short

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

// AwaitsBackup is the annotation of a command whose Poster shows the progress of a first backup while it waits.
const AwaitsBackup = "awaits-backup"

// The times between two reports of an operation's progress.
const (
	statusInterval = 2 * time.Second
	lineInterval   = time.Minute
)

// showOperation reports the progress of a cluster's operation on standard error, until stop is called. A terminal gets a status line.
func (f *webClient) showOperation(ctx context.Context, name timeleft.Name, title string) (stop func()) {
	screen, watched := f.session.Err.(terminal)
	interval, show := lineInterval, func(line string) { fmt.Fprintln(f.session.Err, line) }
	if watched {
		interval, show = statusInterval, screen.SetStatus
	}
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for backoff.Sleep(ctx, interval) == nil {
			var running timeleft.Operations
			_ = f.ask(ctx, http.MethodGet, timeleft.Path, nil, &running) // the command's own request reports a broker that fails
			if o := running.Find(name); o != nil {
				show(title + ": " + o.String())
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
		if watched {
			screen.SetStatus("")
		}
	}
}
