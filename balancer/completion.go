package balancer

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

const (
	// stayTime is how long other brokers have to be there at most until they get
	// replicas of the topics of coordinators: a min.insync.replicas that they took
	// along when they left again would stop transactions.
	stayTime = 5 * time.Minute
	// completionPause is the time before another attempt.
	completionPause = 5 * time.Second
)

// Completer gives the topics of coordinators the replicas that configuration asks
// for, where there were too few brokers when they were made. That is the case in every
// cluster that grows from one, and often where brokers start side by side with those who
// need a coordinator.
//
// The leader of a partition decides, by its own settings. The others must have been there
// for as long as it was without them, up to stayTime: in a new cluster that is a moment.
// Completion does not depend on balancer.mode, and waits for enough brokers that are like the leader.
type Completer struct {
	NodeID  int32
	Config  *config.Values
	Cluster interface {
		Image() *metadata.Image
		Await(ctx context.Context, done func(*metadata.Image) bool) error
		Reassign(ctx context.Context, asked []metadata.Reassignment, allowRFChange bool) ([]metadata.PartitionResult, error)
	}
	// SchemasTopic is the topic of the schema registry.
	SchemasTopic string
	Log          zerolog.Logger
}

// Run completes topics until ctx ends.
func (c *Completer) Run(ctx context.Context) {
	began := time.Now()
	due := func(img *metadata.Image) bool { return len(c.completions(img)) > 0 }
	for c.Cluster.Await(ctx, due) == nil {
		staying, cancel := context.WithTimeout(ctx, min(time.Since(began), stayTime))
		err := c.Cluster.Await(staying, func(img *metadata.Image) bool { return !due(img) })
		cancel()
		if err == nil {
			continue // they left
		}
		moves := c.completions(c.Cluster.Image())
		if len(moves) == 0 {
			continue
		}
		results, err := c.Cluster.Reassign(ctx, moves, true)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		if ctx.Err() != nil {
			return
		}
		level := zerolog.InfoLevel
		if err != nil {
			level = zerolog.WarnLevel
		}
		c.Log.WithLevel(level).Err(err).Int("partitions", len(moves)).Int("replicas", len(moves[0].Replicas)).Str("topic", moves[0].Topic).
			Msg("adding replicas to an internal topic that was created when there were fewer brokers")
		if err != nil && backoff.Sleep(ctx, completionPause) != nil {
			return
		}
	}
}

// completions are what is to be done for the first topic that needs it.
func (c *Completer) completions(img *metadata.Image) []metadata.Reassignment {
	for _, t := range completedTopics(c.SchemasTopic) {
		among := func(brokers []*metadata.Broker) []metadata.Reassignment {
			return metadata.CompletionAmong(brokers, img.Topic(t.name), c.NodeID, c.Config.Int(t.replicas), rand.New(rand.NewPCG(uint64(c.NodeID), 0)))
		}
		if among(img.Brokers()) == nil {
			continue // the usual case, which need not compare brokers
		}
		if moves := among(likeCoordinators(img, c.NodeID)); moves != nil {
			return moves
		}
	}
	return nil
}

// completedTopics lists the internal topics, each with the setting of its replication factor.
func completedTopics(schemasTopic string) []struct{ name, replicas string } {
	return []struct{ name, replicas string }{
		{metadata.OffsetsTopic, "offsets.topic.replication.factor"},
		{metadata.TransactionsTopic, "transaction.state.log.replication.factor"},
		{metadata.ShareStateTopic, "share.coordinator.state.topic.replication.factor"},
		{schemasTopic, "offsets.topic.replication.factor"},
	}
}
