package cli

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// The other bootstrap servers get this much time after one has accepted or rejected the client.
const (
	waitAfterAcceptance = 250 * time.Millisecond
	waitAfterRejection  = 3 * time.Second
)

// dropSilentSeeds asks all bootstrap servers at once, and leaves the client with those that respond, if any does.
// kgo asks them in turn, so a server that hangs would use up the command's timeout.
func dropSilentSeeds(ctx context.Context, client *kgo.Client, seeds []string) error {
	if len(seeds) == 1 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responded := make(chan string, len(seeds))
	for i, seed := range client.SeedBrokers() {
		go func() {
			if wait, ok := awaitSeed(ctx, seed); ok {
				responded <- seeds[i]
				_ = backoff.Sleep(ctx, wait) // fails only if the wait is over anyway
				cancel()
			}
		}()
	}
	responsive := map[string]bool{}
	for pending := len(seeds); pending > 0 && (ctx.Err() == nil || len(responded) > 0); {
		select {
		case address := <-responded:
			responsive[address] = true
			pending--
		case <-ctx.Done():
		}
	}
	kept := slices.DeleteFunc(slices.Clone(seeds), func(address string) bool { return !responsive[address] })
	if len(kept) == 0 || len(kept) == len(seeds) {
		return nil
	}
	return client.UpdateSeedBrokers(kept...)
}

// awaitSeed asks for ApiVersions, which controllers serve too, until the server responds.
func awaitSeed(ctx context.Context, seed *kgo.Broker) (waitForOthers time.Duration, responded bool) {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Longest: time.Second}
	for {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "cli"
		switch _, err := req.RequestWith(ctx, seed); {
		case err == nil:
			return waitAfterAcceptance, true
		case final(err):
			return waitAfterRejection, true
		case pause.Wait(ctx) != nil:
			return 0, false
		}
	}
}
