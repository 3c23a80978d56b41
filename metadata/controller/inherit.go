package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// Legacy is the metadata of another cluster, as far as this controller had it there, with the writes that make a store that
// cluster.
type Legacy struct {
	Claim metadata.Claim
	Ops   []metadata.Op
}

// Inherit imports a cluster into an empty store. Several controllers have that cluster's metadata, each up to a different
// position. All of them call Inherit, and the controller that has what a majority agreed on writes the metadata. Inherit
// returns once the store holds the cluster. A controller that stops midway continues at its next call.
func Inherit(ctx context.Context, store metadata.Store, l *Legacy, log zerolog.Logger) error {
	told := ""
	tell := func(text string) {
		if text != told {
			log.Info().Int32("epoch", l.Claim.Epoch).Int64("end", l.Claim.End).Ints32("controllers", l.Claim.Voters).Msg(text)
		}
		told = text
	}
	for {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("controller: %s: %w", told, err)
		}
		formed, _, err := load(ctx, store, metadata.ClusterKey)
		if err != nil || len(formed) > 0 {
			return err
		}
		kvs, _, err := load(ctx, store, metadata.InheritPrefix)
		if err != nil {
			return err
		}
		claims, chosen, err := metadata.Claims(kvs)
		if err != nil {
			return err
		}
		switch {
		case chosen == nil:
			var waits bool
			if waits, err = chooseClaim(ctx, store, l.Claim, claims); waits {
				tell("imported metadata: waiting for what a majority of the controllers has")
				_ = backoff.Sleep(ctx, askAgainAfter)
			}
		case chosen.Same(l.Claim):
			tell("imported metadata: writing it")
			// The log directories may have the stamps of an earlier import.
			err = write(ctx, store, append([]metadata.Op{metadata.ContinueWriteNumbers(0, time.Now())}, l.Ops...))
		default:
			tell(fmt.Sprintf("imported metadata: that of node %d counts, waiting until it is written", chosen.Node))
			_ = backoff.Sleep(ctx, askAgainAfter)
		}
		// Whether it happened, the next look tells.
		if err != nil && !errors.Is(err, metadata.ErrUnavailable) {
			return fmt.Errorf("controller: take over the metadata: %w", err)
		}
		if err != nil {
			_ = backoff.Sleep(ctx, askAgainAfter)
		}
	}
}

// chooseClaim stores this controller's claim, and chooses the best claim once enough controllers have stored theirs. It
// reports whether this controller has to wait for others.
func chooseClaim(ctx context.Context, store metadata.Store, own metadata.Claim, claims []metadata.Claim) (waits bool, err error) {
	if !slices.ContainsFunc(claims, func(c metadata.Claim) bool { return c.Node == own.Node && c.Same(own) }) {
		_, err := store.Txn(ctx, metadata.Stake(own))
		return false, err
	}
	best, ok := metadata.Choose(claims)
	if !ok {
		return true, nil
	}
	_, err = store.Txn(ctx, metadata.Settle(best))
	return false, err
}

// write makes the writes, in as many transactions as it takes. Another controller with the same metadata may be at it, too. The
// last write makes the store a cluster, after which none happens any more.
func write(ctx context.Context, store metadata.Store, ops []metadata.Op) error {
	last := len(ops) - 1
	for _, txn := range metadata.Batches(ops[:last], store.Limits(), metadata.Unformed()) {
		done, err := store.Txn(ctx, txn)
		if err != nil || !done.Succeeded {
			return err
		}
	}
	_, err := store.Txn(ctx, metadata.Txn{
		If:   []metadata.Compare{metadata.Unformed()},
		Then: []metadata.Op{ops[last], {Kind: metadata.OpDeletePrefix, Key: metadata.InheritPrefix}},
	})
	return err
}
