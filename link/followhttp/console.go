package followhttp

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/console"
	"github.com/gregor-broker/gregor/link/follow"
)

// LinkStatus implements console.Links.
func (f Follow) LinkStatus(ctx context.Context, who console.Viewer) (*console.LinkStatus, error) {
	if !f.MayWatch(who) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	status, err := f.Service.Status(ctx)
	if status == nil || err != nil {
		return nil, err
	}
	s := statusSeen(*status, f.Seen(who))
	return &console.LinkStatus{
		Name: s.Name, Cluster: s.Cluster, Servers: s.Servers, State: s.State, Paused: s.Paused, Groups: s.Groups,
		Rate: s.Rate, BytesPerSecond: s.BytesPerSecond, LinkLag: console.LinkLag(s.Lag), Switch: s.Switch, Awaited: s.Awaited, Strays: s.Strays,
		Topics: converted(s.Topics, func(t follow.TopicStatus) console.LinkTopic {
			return console.LinkTopic{Name: t.Name, LinkLag: console.LinkLag(t.Lag), Gone: t.Gone}
		}),
		Parts:     converted(s.Parts, func(p follow.Part) console.LinkPart { return console.LinkPart(p) }),
		Troubles:  converted(s.Troubles, consoleProblem),
		Migration: consoleMigration(s.Migration),
	}, nil
}

func consoleMigration(m *follow.Migration) *console.LinkMigration {
	if m == nil {
		return nil
	}
	return &console.LinkMigration{
		Forward: m.Forward, AcceptedRisks: m.AcceptedRisks, TopicsWrittenAtSource: m.TopicsWrittenAtSource, TopicsOnlyHere: m.TopicsOnlyHere,
		ActiveGroupsAtSource: m.ActiveGroupsAtSource, IdleGroupsAtSource: m.IdleGroupsAtSource, MovedGroups: m.MovedGroups,
		ForwardedProducers: converted(m.ForwardedProducers, func(p follow.ForwardedProducer) console.LinkProducer { return console.LinkProducer(p) }),
	}
}

// Strays implements console.Links.
func (f Follow) Strays(ctx context.Context, who console.Viewer, link string) ([]console.Stray, []console.LinkTrouble, error) {
	if !f.MayWatch(who) {
		return nil, nil, kerr.ClusterAuthorizationFailed
	}
	lateWrites, err := f.Service.Strays(ctx, link, follow.StraysRequest{Allowed: f.mayAccessLateWrites(who, false)})
	if err != nil {
		return nil, nil, err
	}
	records := converted(lateWrites.Records, func(s follow.Stray) console.Stray { return console.Stray(s) })
	return records, converted(problemsSeen(lateWrites.Troubles, f.Seen(who)), consoleProblem), nil
}

func consoleProblem(t follow.Trouble) console.LinkTrouble { return console.LinkTrouble(t) }

func converted[A, B any](all []A, convert func(A) B) []B {
	out := make([]B, len(all))
	for i, a := range all {
		out[i] = convert(a)
	}
	return out
}
