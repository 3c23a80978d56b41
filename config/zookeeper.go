package config

import (
	"errors"
	"strings"
)

const zooKeeperKey = "zookeeper.connect"

// CheckNewCluster reports why a node must not become a new cluster by itself: its configuration is plainly that of one of several
// brokers that shared a ZooKeeper. Each such broker would become ready with topics of its own, and clients would reach one at random.
func (v *Values) CheckNewCluster() error {
	hosts := strings.FieldsFunc(v.zooKeeper.value.Raw, func(r rune) bool { return r == ',' || r == ' ' })
	if len(hosts) < 2 || v.IntIfSet("default.replication.factor") < 2 || len(v.List(v.VotersKey())) > 0 {
		return nil
	}
	return &LineError{Origin: v.zooKeeper.origin, Key: zooKeeperKey, Err: errors.New(
		"this configuration is for one of several brokers, but gregor uses no ZooKeeper, so each broker would become a cluster of its own. " +
			"For one cluster, give every node controller.quorum.voters, controller.listener.names and that listener; see docs/controllers.md. " +
			"For a single broker, remove " + zooKeeperKey)}
}
