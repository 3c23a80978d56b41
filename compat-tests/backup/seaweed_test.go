package backup

import (
	"cmp"
	"os"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// startSeaweedFS starts a server on loopback, and returns the URL of a bucket for the shell.
func startSeaweedFS(t *testing.T) string {
	t.Helper()
	weed, err := harness.Need(cmp.Or(os.Getenv("GREGOR_TEST_WEED"), "weed"), "SeaweedFS (set GREGOR_TEST_WEED)")
	must(t, err)
	endpoint, stop, err := harness.StartSeaweedFS(weed, home(t, "seaweedfs"), "backups")
	must(t, err)
	t.Cleanup(stop)
	return "'s3://backups/kafka?endpoint=" + endpoint + "'"
}
