package metadata

import (
	"maps"
	"strconv"

	"github.com/gregor-broker/gregor/internal/text"
)

// With eligible leader replicas (KIP-966), all brokers must have the same min.insync.replicas. The cluster therefore keeps that setting as
// a dynamic default, which overrides the brokers' files.

// AdoptMinISR returns what a registering broker writes for the min.insync.replicas of its file. The first broker supplies the cluster's
// value, if the controller that formed the cluster had none. Later, a value that is higher than any earlier file's raises the cluster's.
// Each value does so only once, so that no restart undoes a dynamic default that an operator has lowered in an outage.
func AdoptMinISR(img *Image, inFile int) []Change {
	record, defaults := img.cluster.record, img.Config(allBrokers())
	current, isSet := text.IntValue(defaults[minISRKey])
	var changes []Change
	switch {
	case !isSet:
		changes = defaultMinISR(img, inFile, img.Features())
	case record.Features[featureELR] > 0 && record.FileMinISR > 0 && inFile > max(record.FileMinISR, current):
		raised := maps.Clone(defaults)
		raised[minISRKey] = strconv.Itoa(inFile)
		changes = []Change{putConfig(img, allBrokers(), raised)}
	}
	if inFile > record.FileMinISR {
		record.FileMinISR = inFile
		changes = append(changes, putCluster(img, record))
	}
	return changes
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
