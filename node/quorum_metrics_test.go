package node

import "testing"

func TestQuorumMetrics(t *testing.T) {
	t.Parallel()
	got := scrape(t, startNode(t, Options{}, "log.dirs="+t.TempDir(), "metadata.store=etcd", "http.address=127.0.0.1:0"))
	if fsyncs, changes := got["metadata_quorum_fsync_seconds_count"], got["metadata_quorum_leader_changes_total"]; fsyncs == "" || fsyncs == "0" || changes != "0" {
		t.Errorf("%q fsyncs and %q changes of the leader", fsyncs, changes)
	}
}
