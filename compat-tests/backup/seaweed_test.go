package backup

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// The keys are made up.
const accessKey, secretKey = "made-up-key", "made-up-secret"

// startSeaweedFS starts a server on loopback, and returns the URL of a bucket for the shell.
func startSeaweedFS(t *testing.T) string {
	t.Helper()
	weed, err := harness.Need(cmp.Or(os.Getenv("GREGOR_TEST_WEED"), "weed"), "SeaweedFS (set GREGOR_TEST_WEED)")
	must(t, err)
	dir := home(t, "seaweedfs")
	keys := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(keys, fmt.Appendf(nil,
		`{"identities":[{"name":"test","actions":["Read","Write","List"],"credentials":[{"accessKey":%q,"secretKey":%q}]}]}`,
		accessKey, secretKey), 0o644))
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=128",
		"-volume.max=20", "-volume.minFreeSpace=0", "-filer", "-s3", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-s3.config=" + keys,
	}
	address := map[string]string{}
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		ports, err := harness.FreePorts(2)
		must(t, err)
		args = append(args, fmt.Sprintf("-%s.port=%d", service, ports[0]), fmt.Sprintf("-%s.port.grpc=%d", service, ports[1]))
		address[service] = fmt.Sprint("127.0.0.1:", ports[0])
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	server := exec.CommandContext(t.Context(), weed, args...)
	server.Dir, server.Stdout, server.Stderr = dir, log, log
	must(t, server.Start())
	t.Cleanup(func() { server.Wait() })

	await(t, "SeaweedFS", func(ctx context.Context) error {
		// A directory below /buckets is a bucket.
		if _, err := call(ctx, http.MethodPut, "http://"+address["filer"]+"/buckets/backups/ready", "{}"); err != nil {
			return err
		}
		conn, err := net.Dial("tcp", address["s3"])
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "'s3://backups/kafka?endpoint=http://" + address["s3"] + "'"
}
