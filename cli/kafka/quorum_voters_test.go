package kafka_test

import (
	"context"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// What the tool of Apache Kafka 4.4.0 prints.
func TestVotersAsKafka(t *testing.T) {
	files := map[string]map[string]string{
		"c":                 {"node.id": "5", "process.roles": "controller", "log.dirs": "d", "controller.listener.names": "controller", "listeners": "CONTROLLER://:9493"},
		"d/meta.properties": {"directory.id": "wZoXPqWoSu6F6c8MkmdyAg"},
	}
	for args, want := range map[string]string{
		"--command-config c add-controller --dry-run": "DRY RUN of adding controller 5 with directory id wZoXPqWoSu6F6c8MkmdyAg and endpoints: CONTROLLER://localhost:9493\n",
		"add-controller": "You must supply the configuration file of the controller you are adding when using add-controller.\n",
		"remove-controller -i 5 -d AAAAAAAAAAAAAAAAAAAAAA --dry-run --unregister": "DRY RUN of removing KRaft controller 5 with directory id AAAAAAAAAAAAAAAAAAAAAA\n" +
			"DRY RUN of unregistering KRaft controller 5\n",
	} {
		var out strings.Builder
		s := &cli.Session{Out: &out, Err: &out, Properties: func(path string) (map[string]string, error) { return files[path], nil }}
		code := kafka.Run(t.Context(), s, "kafka-metadata-quorum", strings.Fields("--bootstrap-server unused.invalid:1 "+args))
		if out.String() != want || (code == 0) != strings.HasPrefix(want, "DRY") {
			t.Errorf("%s: status %d\n%s", args, code, &out)
		}
	}
}

// The broker's metadata is in memory, so the removal itself fails.
func TestRemoveControllerWarnsOfTheBroker(t *testing.T) {
	t.Parallel()
	s := newShell(t, brokertest.Start(t, brokertest.With("node.id", "1")))
	const remove = "kafka-metadata-quorum SERVER remove-controller -d AAAAAAAAAAAAAAAAAAAAAA -i "
	s.expect(1, remove+"1", "warning: node 1 is a broker", "process.roles=broker")
	if printed := s.expect(1, remove+"2"); strings.Contains(printed, "warning") {
		t.Error(printed)
	}
}

func TestBootstrapController(t *testing.T) {
	address := testutil.ClosedPort(t)
	v, _, err := config.Build(config.Source{Lines: []config.Line{
		{Key: "process.roles", Value: "controller"},
		{Key: "listeners", Value: "CONTROLLER://" + address},
		{Key: "metadata.store", Value: "memory"},
		{Key: "log.dirs", Value: t.TempDir()},
		{Key: "http.address"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), node.Options{Config: v})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(context.WithoutCancel(t.Context()))
	var out strings.Builder
	code := kafka.Run(t.Context(), &cli.Session{Out: &out, Err: &out}, "kafka-metadata-quorum", []string{"--bootstrap-controller", address, "describe", "--status"})
	if code != 0 || !strings.Contains(out.String(), n.ClusterID()) {
		t.Errorf("status %d\n%s", code, &out)
	}
	out.Reset()
	code = kafka.Run(t.Context(), &cli.Session{Out: &out, Err: &out}, "kafka-cluster", []string{"unregister-controller", "-C", address, "--id", "77"})
	if code != 1 || !strings.Contains(out.String(), "Controller ID 77 is not currently registered.") {
		t.Errorf("unregister-controller: status %d\n%s", code, &out)
	}
}
