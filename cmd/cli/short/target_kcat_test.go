package short

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/cmd/cli/internal/clusters"
)

func TestBrokersOfKcatReplaceOnlyTheDefault(t *testing.T) {
	file := filepath.Join(t.TempDir(), "clusters.json")
	if err := os.WriteFile(file, []byte(`{"clusters": {"prod": {"brokers": "prod:1"}, "kcat": {"config": "kcat.conf"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GREGOR_CLUSTERS_FILE", file)
	for _, c := range []struct {
		variable, cluster, options, want string
		warns                            bool
	}{
		{want: "a:9092,b:1"},
		{cluster: "kcat", want: "a:9092,b:1"},
		{cluster: "prod", want: "prod:1", warns: true},
		{variable: "c:1", want: "c:1", warns: true},
		{variable: "b:1", want: "b:1"},
		{options: "-b d:1", want: "d:1"},
	} {
		t.Setenv(BrokersVariable, c.variable)
		t.Setenv(clusters.NameVariable, c.cluster)
		var printed strings.Builder
		f := &flags{output: "table", session: &cli.Session{Err: &printed, Properties: func(string) (map[string]string, error) {
			return map[string]string{kcatServersKey: "a, SSL://b:1"}, nil
		}}}
		cmd := &cobra.Command{}
		f.addConnectionFlags(cmd)
		if err := cmd.ParseFlags(strings.Fields("--config kcat.conf " + c.options)); err != nil {
			t.Fatal(err)
		}
		props, err := f.properties()
		if err != nil || props["bootstrap.servers"] != c.want || strings.Contains(printed.String(), "warning") != c.warns {
			t.Errorf("%+v: %v, %v, %s", c, props, err, &printed)
		}
	}
}
