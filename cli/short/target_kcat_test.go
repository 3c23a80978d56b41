package short

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/clusters"
)

func TestBrokersOfAFileMustFitTheChosenCluster(t *testing.T) {
	file := filepath.Join(t.TempDir(), "clusters.json")
	if err := os.WriteFile(file, []byte(`{"clusters": {"prod": {"brokers": "prod:1"}, "kcat": {"config": "kcat.conf"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GREGOR_CLUSTERS_FILE", file)
	for _, c := range []struct {
		// want is empty for a conflict.
		key, variable, cluster, options, want string
	}{
		{want: "a:9092,b:1"},
		{cluster: "kcat", want: "a:9092,b:1"},
		{cluster: "prod"},
		{variable: "c:1"},
		{variable: "b:1", want: "b:1"},
		{options: "-b d:1", want: "d:1"},
		{key: "bootstrap.servers", options: "--cluster prod"},
		{key: "bootstrap.servers", options: "--cluster prod -b d:1", want: "d:1"},
		{key: "bootstrap.servers", variable: "c:1", cluster: "prod", want: "a, SSL://b:1"},
	} {
		t.Setenv(BrokersVariable, c.variable)
		t.Setenv(clusters.NameVariable, c.cluster)
		var printed strings.Builder
		f := &flags{output: "table", session: &cli.Session{Err: &printed, Properties: func(string) (map[string]string, error) {
			return map[string]string{cmp.Or(c.key, kcatServersKey): "a, SSL://b:1"}, nil
		}}}
		cmd := &cobra.Command{}
		f.addConnectionFlags(cmd)
		if err := cmd.ParseFlags(strings.Fields("--config kcat.conf " + c.options)); err != nil {
			t.Fatal(err)
		}
		props, err := f.properties()
		if props["bootstrap.servers"] != c.want || strings.Contains(fmt.Sprint(err), "choose with -b") != (c.want == "") {
			t.Errorf("%+v: %v, %v, %s", c, props, err, &printed)
		}
	}
}
