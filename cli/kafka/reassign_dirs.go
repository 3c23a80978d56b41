package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// locate asks brokers in which log directories replicas are, and to which they are moving.
func (r *reassigner) locate(ctx context.Context, brokers []int32, of replicaLists) (current, future replicaDirs) {
	current, future = replicaDirs{}, replicaDirs{}
	for broker, dirs := range r.logDirs(ctx, r.cluster, brokers, partitionsIn(of)) {
		for _, d := range dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					into := current
					if p.IsFuture {
						into = future
					}
					into[brokerReplica{topicPartition(t.Topic, p.Partition), broker}] = d.Dir
				}
			}
		}
	}
	return current, future
}

// currentDirs asks only live brokers, so that replicas can be moved away from a dead one.
func (r *reassigner) currentDirs(ctx context.Context, live []int32, of replicaLists) replicaDirs {
	brokers := of.brokers()
	current, _ := r.locate(ctx, without(brokers, without(brokers, live)), of)
	return current
}

// verifyDirs prints how far the moves between log directories are, and says whether all are over.
func (r *reassigner) verifyDirs(ctx context.Context) (complete bool) {
	current, future := r.locate(ctx, r.plan.dirs.brokers(), r.plan.replicas)
	complete = true
	var lines []string
	for _, one := range r.plan.dirs.replicas() {
		lines = append(lines, moveState(one, current[one], future[one], r.plan.dirs[one]))
		complete = complete && current[one] != "" && future[one] == ""
	}
	fmt.Fprintln(r.Out, strings.Join(lines, "\n"))
	return complete
}

func moveState(r brokerReplica, current, future, target string) string {
	switch {
	case current == "":
		return fmt.Sprintf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.", r.TopicPartition, r.broker)
	case future == "" && current == target:
		return fmt.Sprintf("Reassignment of replica %s completed successfully.", r)
	case future == "":
		return fmt.Sprintf("Partition %s on broker %d is not being moved from log dir %s to %s.", r.TopicPartition, r.broker, current, target)
	case future == target:
		return fmt.Sprintf("Reassignment of replica %s is still in progress.", r)
	}
	return fmt.Sprintf("Partition %s on broker %d is being moved to log dir %s instead of %s.", r.TopicPartition, r.broker, future, target)
}

// cancelDirs stops moves by sending each replica to the directory that it is in.
func (r *reassigner) cancelDirs(ctx context.Context) error {
	back, future := r.locate(ctx, r.plan.dirs.brokers(), r.plan.replicas)
	maps.DeleteFunc(back, func(one brokerReplica, _ string) bool { return future[one] == "" || r.plan.dirs[one] == "" })
	if len(back) == 0 {
		fmt.Fprint(r.Out, "None of the specified partition moves are active.")
	}
	return r.moveDirs(ctx, back)
}

// moveDirs starts moves between log directories. It asks again for a replica that its broker
// has not created yet.
func (r *reassigner) moveDirs(ctx context.Context, targets replicaDirs) error {
	pending, deadline := maps.Clone(targets), time.Now().Add(r.timeout)
	for {
		for _, one := range pending.replicas() {
			switch err := r.moveDir(ctx, one, pending[one]); {
			case err == nil:
				fmt.Fprintf(r.Out, "Successfully started moving log directory to %s for replica %s with broker %d \n", pending[one], one.TopicPartition, one.broker)
				delete(pending, one)
			case !errors.Is(err, kerr.ReplicaNotAvailable):
				return commandFailed("Failed to alter dir for %s: %s", one, message(err))
			}
		}
		if len(pending) == 0 {
			return nil
		}
		if time.Now().After(deadline) || !cli.Pause(ctx, 100*time.Millisecond) {
			return r.fail("Timed out before log directory %s could be started for: %s", text.Plural(len(pending), "move"), text.Join(pending.replicas(), ","))
		}
	}
}

func (r *reassigner) moveDir(ctx context.Context, one brokerReplica, dir string) error {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: one.Topic, Partitions: []int32{one.Partition}}}}}
	resp, err := req.RequestWith(ctx, r.cluster.Broker(one.broker))
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return outcome.ErrNoResponse
	}
	return cli.Refusal(resp.Topics[0].Partitions[0].ErrorCode, nil)
}
