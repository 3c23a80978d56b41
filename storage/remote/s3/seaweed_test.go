package s3

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestSeaweedFS runs the contract against a real server, which checks signatures. `make compat` runs it.
func TestSeaweedFS(t *testing.T) {
	weed := os.Getenv("GREGOR_TEST_WEED")
	if weed == "" {
		t.Skip("set GREGOR_TEST_WEED to the weed program of SeaweedFS, or run make compat")
	}
	useStaticKeys(t)
	endpoint := startSeaweedFS(t, weed)
	// The proxy keeps the Host header, so the signatures stay valid.
	runContract(t, 1050, &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: endpoint})
		r.Out.Host = r.In.Host
	}})

	store := mustOpen(t, "s3://backups?endpoint=http://"+endpoint)
	large := bytes.Repeat([]byte("0123456789abcdef"), 4<<20)
	if err := store.Put(t.Context(), "large", bytes.NewReader(large), int64(len(large))); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Get(t.Context(), "large", 60<<20+3, 1<<20); err != nil || !bytes.Equal(got, large[60<<20+3:][:1<<20]) {
		t.Errorf("a range of a large object differs, or %v", err)
	}
	if _, err := mustOpen(t, "s3://other?endpoint=http://"+endpoint).Get(t.Context(), "id", 0, 1); !errors.Is(err, remote.ErrNoBucket) {
		t.Errorf("a wrong bucket: %v", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "made-up-and-wrong")
	if _, err := mustOpen(t, "s3://backups?endpoint=http://"+endpoint).Get(t.Context(), "large", 0, 1); !errors.Is(err, remote.ErrDenied) {
		t.Errorf("a wrong secret: %v", err)
	}
}

// startSeaweedFS starts a server on loopback with the bucket "backups", and returns the address of its S3 port.
func startSeaweedFS(t *testing.T, weed string) string {
	dir := t.TempDir()
	keys := fmt.Sprintf(`{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],"credentials":[{"accessKey":%q,"secretKey":%q}]}]}`,
		testKey, testSecret)
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=128", "-volume.max=20",
		"-volume.minFreeSpace=0", "-filer", "-s3", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-s3.config=" + writeFile(t, dir, "s3.json", keys),
	}
	var endpoint string
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		endpoint = testutil.ClosedPort(t)
		_, port, _ := net.SplitHostPort(endpoint)
		args = append(args, "-"+flag+"="+port)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	server := exec.CommandContext(t.Context(), weed, args...)
	server.Dir, server.Stdout, server.Stderr = dir, log, log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })

	opened, err := Open(remote.URL{Scheme: "s3", Bucket: "backups", Endpoint: "http://" + endpoint})
	if err != nil {
		t.Fatal(err)
	}
	// SeaweedFS does not signal when it can store objects, so this polls.
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		err := makeBucket(t, opened.(*store))
		if err == nil {
			err = opened.Put(t.Context(), "ready", strings.NewReader("x"), 1)
		}
		if err == nil {
			return endpoint
		}
		if time.Now().After(deadline) {
			output, _ := os.ReadFile(log.Name())
			t.Fatalf("SeaweedFS did not start: %v\n%s", err, output)
		}
	}
}

func makeBucket(t *testing.T, s *store) error {
	err := s.client.MakeBucket(t.Context(), s.bucket, minio.MakeBucketOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusConflict {
		return nil
	}
	return err
}
