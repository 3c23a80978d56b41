package clustertest

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/node"
)

// Get reads an administrative route of a broker over a Kafka connection, as gregor's commands do.
func (c *Cluster) Get(id int32, path string, answer any) {
	c.t.Helper()
	client, err := kgo.NewClient(c.ClientOptions(kgo.SeedBrokers(c.Node(id).Addr("")), kgo.SoftwareNameAndVersion(admincall.Name, "1"), kgo.DisableClientMetrics())...)
	c.check(err)
	defer client.Close()
	call, err := json.Marshal(admincall.Request{Method: http.MethodGet, Path: path})
	c.check(err)
	envelope, err := (&kmsg.EnvelopeRequest{RequestPrincipal: []byte(admincall.Name), RequestData: call}).RequestWith(c.t.Context(), client.SeedBrokers()[0])
	c.check(err)
	var resp admincall.Response
	if c.check(json.Unmarshal(envelope.ResponseData, &resp)); resp.Status != http.StatusOK {
		c.t.Fatalf("GET %s: %d %s", path, resp.Status, resp.Body)
	}
	c.check(json.Unmarshal(resp.Body, answer))
}

// BackUpMetadata writes the metadata in the etcd of a configuration to a new file.
func BackUpMetadata(t *testing.T, v *config.Values) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "backup")
	var b bytes.Buffer
	s, _, err := node.ReadMetadata(t.Context(), v)
	if err := errors.Join(err, s.Write(&b), os.WriteFile(file, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

// RestoreMetadata restores a backup into the etcd of a stopped controller.
func RestoreMetadata(t *testing.T, v *config.Values, path string, brokers ...int32) {
	t.Helper()
	if _, err := node.RestoreMetadata(t.Context(), v, path, brokers); err != nil {
		t.Fatal(err)
	}
}
