package testutil

import "os"

// IgnoreUsersClusters keeps gregor's commands, in this process and its children, away from the clusters that the developer has
// saved or chosen. Otherwise, a test's command without -b could change one of those clusters.
func IgnoreUsersClusters() {
	os.Setenv("GREGOR_CLUSTERS_FILE", "")
	os.Unsetenv("GREGOR_CLUSTER")
	os.Unsetenv("GREGOR_BROKERS")
}
