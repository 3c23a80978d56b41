package main

import (
	"testing"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/replication"
)

// TestPeekedFieldsExist fails when a field that the judges read has been renamed.
func TestPeekedFieldsExist(t *testing.T) {
	balancerOf(new(node.Node)) // panics without the field
	view := viewOf(new(replication.Partition))
	if replicaManager(new(node.Node)) != nil || !view.isPresent() {
		t.Error("a field of an empty value is set")
	}
}
