package export

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// errTornEnd is in the error of a last segment that does not end with a whole batch.
var errTornEnd = errors.New("the log ends within a batch")

// readCoordinator returns what it has read before an error.
func readCoordinator(dir, topic string) (logstate.State, error) {
	replay := logstate.NewReplay(topic)
	files, err := vfs.OS{}.List(dir)
	segments := segmentsOf(files)
	for i, s := range segments {
		f, err := os.Open(filepath.Join(dir, s.Name))
		if err != nil {
			return replay.State(), err
		}
		err = errors.Join(replay.ReadSegment(f), f.Close())
		if i == len(segments)-1 && errors.Is(err, logstate.ErrUnfinished) {
			err = errTornEnd
		}
		if err != nil {
			return replay.State(), fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return replay.State(), err
}

// previewCoordinators reads the coordinators' logs without recovery. Their ends may be torn or growing, and a running gregor deletes segments.
func (e *exporter) previewCoordinators(r *report) (err error) {
	for _, l := range r.Replicas {
		if !metadata.IsInternal(l.Topic) {
			continue
		}
		l.Coordinator, err = readCoordinator(filepath.Join(e.dirs[l.Dir].From, l.String()), l.Topic)
		if errors.Is(err, errTornEnd) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := l.noteDamage(err); err != nil {
			return err
		}
	}
	return nil
}

// noteDamage takes an error of readCoordinator. It returns only errors of the file system, which a repetition may not meet again.
func (l *replica) noteDamage(err error) error {
	if _, ofFileSystem := errors.AsType[*fs.PathError](err); err == nil || ofFileSystem {
		return err
	}
	l.Damage, l.Coordinator = err.Error(), logstate.State{}
	return nil
}

// checkDamage reports the damaged replicas. They cost nothing if another replica is in sync, because Kafka gets the coordinators' logs
// from the best replica. If that replica is damaged or missing too, electAll reports the partition.
func (p *plan) checkDamage() {
	for _, r := range p.reports {
		for _, l := range r.Replicas {
			if l.Damage == "" {
				continue
			}
			damage := fmt.Sprintf("The replica %s on node %d is damaged (%s), and is left out.", l, r.Node, l.Damage)
			if p.isOnlyCompleteReplica(r.Node, l) {
				p.needForce(damage+" No other replica is in sync, so the groups or transactions of that partition can be lost.",
					"Save the output of gregor kafka-consumer-groups --describe --all-groups while gregor runs, and restore the file from a backup.")
			} else {
				p.warn("%s Kafka gets that partition from another in-sync replica.", damage)
			}
		}
	}
}

// isOnlyCompleteReplica is false on a node without metadata.
func (p *plan) isOnlyCompleteReplica(node int32, l *replica) bool {
	if !p.img.HasPartition(l.Topic, l.Partition) {
		return false
	}
	partition := p.img.Topic(l.Topic).Partitions[l.Partition]
	return !slices.ContainsFunc(slices.Concat(partition.ISR, partition.ELR), func(id int32) bool { return id != node && slices.Contains(p.nodes, id) })
}
