package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// A log that was built for an undelete lasts only as long as its process, until the broker learns of the new topic. A broker that has lost
// the log makes an empty one. So an undelete succeeds only when the brokers confirm that the built logs are in place.

// installedCall asks whether a broker has installed its logs of an undeleted topic. It fails if the broker never will.
var installedCall = rpc.Define[metadata.NewTopic, bool]("undeleteInstalled")

var errBuilderStalled = errors.New("a log directory is stalled")

// installedPoll is the pause between two questions.
const installedPoll = 50 * time.Millisecond

func (s *Service) handleInstalled(_ context.Context, t metadata.NewTopic) (installed bool, _ error) {
	s.mu.Lock()
	_, running := s.building[t.ID] // read first, because a job ends after its logs are installed
	s.mu.Unlock()
	for _, a := range t.Assignment {
		if !slices.Contains(a.Replicas, s.o.NodeID) {
			continue
		}
		// A built log is durable before the storage shows it, and ends after a gap.
		tp := storage.TopicPartition{Topic: t.Name, Partition: a.Partition}
		switch l := s.o.Logs.Log(tp); {
		case l != nil && l.ID() == storage.TopicID(t.ID) && l.LogEndOffset() >= skipMargin:
		case running:
			return false, nil
		default:
			return false, fmt.Errorf("the log that was built for %s is lost", tp)
		}
	}
	return true, nil
}

// awaitInstalled returns when each partition has its built log on some broker. A builder that does not confirm must have been fenced or
// restarted: it has then left the ISR, and copies the log. A stalled builder does not lead, and installs its log when the disk responds.
func (s *Service) awaitInstalled(ctx context.Context, u metadata.Undeletion) error {
	lost := map[int32]error{}
	for _, id := range slices.Sorted(maps.Keys(u.Builders)) {
		err := s.awaitInstalledOn(ctx, id, u)
		if err == nil {
			continue
		}
		if lost[id] = rpc.FromBroker(id, err); !errors.Is(err, errBuilderStalled) && !s.awaitInactive(ctx, map[int32]int64{id: u.Builders[id]}) {
			return lost[id]
		}
	}
	confirmed := func(id int32) bool {
		_, built := u.Builders[id]
		return built && lost[id] == nil
	}
	for _, a := range u.Topic.Assignment {
		for _, id := range a.Replicas {
			if lost[id] != nil && !slices.ContainsFunc(a.Replicas, confirmed) {
				return lost[id]
			}
		}
	}
	return nil
}

func (s *Service) awaitInstalledOn(ctx context.Context, broker int32, u metadata.Undeletion) error {
	for {
		if isStalledSpare(s.o.Cluster.Image(), broker, u.Topic, u.Builders) {
			return errBuilderStalled
		}
		installed, err := installedCall.Ask(ctx, s.o.Calls, broker, u.Topic)
		if installed {
			return nil
		}
		if err == nil {
			err = backoff.Sleep(ctx, installedPoll)
		}
		if err != nil {
			return err
		}
	}
}
