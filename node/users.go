package node

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/firstacls"
	"github.com/gregor-broker/gregor/node/internal/users"
)

// followUsersDir applies users.dir before clients are served, and then whenever it changes.
func (n *Node) followUsersDir(ctx context.Context, v *config.Values) error {
	dir := v.String("users.dir")
	if dir == "" {
		return nil
	}
	if !n.quorum.controller {
		n.log.Info().Msg("users.dir is not read here; the cluster's users come from the controllers' folder")
		return nil
	}
	u, err := users.OpenDir(dir, n.id, n.controller, n.log)
	if err != nil {
		return at(v, "users.dir", err)
	}
	u.Sync(ctx)
	n.background.Go(func() { u.Watch(n.ctx) })
	return nil
}

// undoneByUsersDir returns that of controller.Options.
func (n *Node) undoneByUsersDir(v *config.Values) func([]metadata.ScramID, []metadata.ScramUpsertion) map[string]bool {
	dir := v.String("users.dir")
	if dir == "" || !n.quorum.controller {
		return nil
	}
	return func(deletions []metadata.ScramID, upsertions []metadata.ScramUpsertion) map[string]bool {
		return users.Undone(dir, deletions, upsertions)
	}
}

// createFirstACLs creates the ACLs of create.acls before clients are served. After a failure it keeps trying in the
// background, because the cluster may need this node before it can change its metadata.
func (n *Node) createFirstACLs(ctx context.Context) {
	const timeout, pause = 10 * time.Second, time.Second
	create := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return firstacls.Create(ctx, n.controller, n.firstACLs)
	}
	if err := create(ctx); err != nil {
		n.log.Warn().Err(err).Msg("the ACLs of create.acls could not be created; retrying")
		n.background.Go(func() {
			for backoff.Sleep(n.ctx, pause) == nil {
				if create(n.ctx) == nil {
					n.log.Info().Msg("the ACLs of create.acls are created")
					return
				}
			}
		})
	}
}

// WriteFirstUsers stores SCRAM users in the first log directory. The controller creates them at its next
// start.
func WriteFirstUsers(v *config.Values, first []auth.ScramUser) error {
	if !v.HasRole("controller") {
		return errors.New("users are added where a controller is formatted")
	}
	return users.WriteFirst(v.LogDirs()[0], first)
}
