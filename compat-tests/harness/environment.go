package harness

import "os"

// The tests run gregor's commands, some without -b. No command may reach a cluster that the developer has saved or chosen.
func init() {
	os.Setenv("GREGOR_CLUSTERS_FILE", "")
	os.Unsetenv("GREGOR_CLUSTER")
	os.Unsetenv("GREGOR_BROKERS")
}
