package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/internal/text"
)

// With eligible leader replicas (KIP-966), all brokers must have the same min.insync.replicas. The cluster therefore keeps that setting as
// a dynamic default, which overrides the brokers' files.

// FirstMinISR gives all brokers the min.insync.replicas of the first one, where the cluster
// was formed by a controller that has none.
func FirstMinISR(img *Image, static int) []Change {
	if _, has := img.Config(allBrokers())[minISRKey]; has {
		return nil
	}
	return defaultMinISR(img, static, img.Features())
}

// AdoptMinISR returns the changes that raise the dynamic default once the files of all brokers have been raised above it, or nil. A mistake
// in one file therefore changes nothing. Neither does a restart with the same files after an operator has lowered the default in an outage.
func AdoptMinISR(img *Image) []Change {
	record, defaults := img.cluster.record, img.Config(allBrokers())
	current, isSet := text.IntValue(defaults[minISRKey])
	if !isSet || record.Features[featureELR] == 0 {
		return nil
	}
	former, inFiles := record.FileMinISR, img.lowestFileMinISR()
	if former == 0 && !img.hasReplicatedPartition() {
		former = current // the setting has had no effect yet, so nobody had a reason to lower it
	}
	if record.FileMinISR = cmp.Or(inFiles, former); record.FileMinISR == img.cluster.record.FileMinISR {
		return nil
	}
	changes := []Change{putCluster(img, record)}
	if former > 0 && inFiles > max(former, current) {
		raised := maps.Clone(defaults)
		raised[minISRKey] = strconv.Itoa(inFiles)
		changes = append(changes, putConfig(img, allBrokers(), raised))
	}
	return changes
}

// lowestFileMinISR returns 0 unless every registered broker runs.
func (i *Image) lowestFileMinISR() (lowest int) {
	for _, s := range i.regs {
		switch {
		case s.regRevision == 0:
		case !s.alive():
			return 0
		case lowest == 0 || s.live.FileMinISR < lowest:
			lowest = s.live.FileMinISR
		}
	}
	return lowest
}

func (i *Image) hasReplicatedPartition() bool {
	for _, t := range i.topics.all() {
		if slices.ContainsFunc(t.Partitions, func(p *Partition) bool { return len(p.Replicas) > 1 }) {
			return true
		}
	}
	return false
}

// defaultMinISR gives all brokers the min.insync.replicas of this one, where
// features ask for a common one and there is none, and takes away what single
// brokers have instead: nobody could once the feature is on.
func defaultMinISR(img *Image, static int, features map[string]int16) []Change {
	if features[featureELR] == 0 {
		return nil
	}
	var changes []Change
	for r, c := range img.configs.all() {
		if _, has := c.values[minISRKey]; has && r.Type == ConfigBroker && r != allBrokers() {
			next := maps.Clone(c.values)
			delete(next, minISRKey)
			changes = append(changes, putConfig(img, r, next))
		}
	}
	defaults := img.Config(allBrokers())
	if _, has := defaults[minISRKey]; !has {
		next := map[string]string{minISRKey: strconv.Itoa(max(static, 1))}
		maps.Copy(next, defaults)
		changes = append(changes, putConfig(img, allBrokers(), next))
	}
	return changes
}

// minISRProblem refuses changes of min.insync.replicas by which brokers would
// differ in who may lead.
func minISRProblem(img *Image, r ConfigResource, ops []ConfigOp, next map[string]string) string {
	if r.Type != ConfigBroker || img.Features()[featureELR] == 0 {
		return ""
	}
	if r == allBrokers() {
		_, had := img.Config(r)[minISRKey]
		if _, has := next[minISRKey]; had && !has {
			return "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."
		}
		return ""
	}
	for _, op := range ops {
		if op.Key == minISRKey {
			return "Broker-level min.insync.replicas cannot be altered while ELR is enabled."
		}
	}
	return ""
}
