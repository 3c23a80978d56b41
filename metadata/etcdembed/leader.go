package etcdembed

import "context"

// LeaderChanges counts how often this member has found a leader since it was ready, after it had another leader or none.
func (s *Store) LeaderChanges() int64 { return s.leaderChanges.Load() }

// watchLeader logs and counts the changes of the Raft leader, beginning with the one that closes changed, until ctx ends.
func (s *Store) watchLeader(ctx context.Context, changed <-chan struct{}) {
	server := s.server.Server
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = server.LeaderChangedNotify()
		event := s.log.Info().Int64("changes", s.leaderChanges.Add(1))
		if leader := server.Cluster().Member(server.Leader()); leader != nil {
			event = event.Str("leader", leader.Name)
		}
		event.Msg("the metadata quorum has a new leader")
	}
}
