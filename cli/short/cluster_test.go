package short

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/clusters"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestMain(m *testing.M) {
	testutil.IgnoreUsersClusters()
	os.Exit(m.Run())
}

func temporaryClusters(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "gregor", "clusters.json")
	t.Setenv(clusters.FileVariable, path)
	return path
}

func clientFiles(path string) (map[string]string, error) {
	props, ok := map[string]map[string]string{
		"prod":     {"client.id": "prod"},
		"admin":    {"client.id": "admin"},
		"full":     {"client.id": "full", "bootstrap.servers": "full:1"},
		"app":      {"group.id": "billing"},
		"token":    {"bearer.auth.token": "of-dev"},
		"relative": {"ssl.truststore.location": "ca.pem"},
	}[filepath.Base(path)]
	if !ok {
		return nil, os.ErrNotExist
	}
	return props, nil
}

// transcript returns both outputs and the error of a command line. The command "status" prints where it would connect, and as whom.
func transcript(t *testing.T, line string) string {
	var out bytes.Buffer
	session := &cli.Session{Out: &out, Err: &out, Properties: clientFiles}
	f := &flags{session: session, output: "table"}
	status := &cobra.Command{Use: "status", RunE: func(*cobra.Command, []string) error {
		props, err := f.properties()
		fmt.Fprintln(&out, props["bootstrap.servers"], props["client.id"])
		return err
	}}
	f.addConnectionFlags(status)
	f.addHTTPFlag(status)
	root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(append(Commands(session), status)...)
	root.SetArgs(strings.Fields(line))
	if err := root.ExecuteContext(t.Context()); err != nil {
		fmt.Fprintln(&out, "error:", err)
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestChoiceOfACluster(t *testing.T) {
	temporaryClusters(t)
	dir := t.TempDir()
	t.Chdir(dir)
	for _, step := range []struct{ brokers, name, line, want string }{
		{line: "cluster list", want: "no clusters"},
		{line: "cluster add prod -b prod:1 --config prod", want: "Saved prod."},
		{line: "cluster add prod -b prod:1 --config prod", want: "Saved prod."},
		{line: "cluster add prod -b other:1", want: "error: the cluster prod is saved with other options"},
		{line: "cluster add full -b other:1 --config relative", want: "warning: ssl.truststore.location is a relative path"},
		{line: "cluster add full --config full --replace", want: "Saved full."},
		{line: "cluster add x", want: "error: name the bootstrap servers"},
		{line: "cluster add x -b host", want: "error: Invalid url"},
		{line: "cluster add x -b x:1 --config missing", want: "error: --config: file does not exist"},
		{line: "cluster add x -b x:1 --registry https://a:b@x", want: "error: --registry: passwords are not saved"},
		{line: "cluster add a/b -b x:1", want: `error: "a/b" is not a valid name`},
		{line: "status", want: "localhost:9092 gregor-cli"},
		{line: "cluster use prod", want: "Commands that name no cluster now go to prod"},
		{line: "cluster use x", want: `error: there is no cluster named "x"`},
		{line: "cluster use", want: "error: usage"},
		{line: "cluster list", want: "CURRENT NAME BROKERS REGISTRY CONFIG full - - " + filepath.Join(dir, "full") + " * prod prod:1 - " + filepath.Join(dir, "prod")},
		{line: "cluster list -o json", want: `[ { "name": "full", "current": false, "config":`},
		{line: "cluster list", brokers: "env:1", want: "warning: GREGOR_BROKERS=env:1 overrides"},
		{line: "status", want: "prod:1 prod"},
		{line: "status --config admin", want: "prod:1 admin"},
		{line: "status -X client.id=me", want: "prod:1 me"},
		{line: "status", name: "full", want: "full:1 full"},
		// Another address never gets the current cluster's credentials.
		{line: "status -b typed:1", want: "typed:1 gregor-cli"},
		{line: "status -X bootstrap.servers=typed:1", want: "typed:1 gregor-cli"},
		{line: "status --http typed:1", want: "localhost:9092 gregor-cli"},
		{line: "status --config full", want: "full:1 full"},
		{line: "status", brokers: "env:1", name: "full", want: "env:1 gregor-cli"},

		{line: "status --cluster prod", brokers: "env:1", name: "full", want: "prod:1 prod"},
		{line: "status --cluster prod -b typed:1", want: "typed:1 prod"},
		{line: "status --cluster full --config admin", brokers: "env:1", want: "full:1 admin"},
		{line: "status --cluster=", want: "error: --cluster is empty"},
		{line: "status", name: "x", want: `error: there is no cluster named "x"`},
		{line: "cluster use --none", want: "Commands that name no cluster now go to localhost:9092"},
		{line: "status", want: "localhost:9092 gregor-cli"},
		{line: "cluster use prod", want: "Commands"},
		{line: "cluster remove prod"},
		{line: "cluster remove prod", want: `error: there is no cluster named "prod"`},
		{line: "status", want: "localhost:9092 gregor-cli"},
	} {
		t.Setenv(BrokersVariable, step.brokers)
		t.Setenv(clusters.NameVariable, step.name)
		if got := transcript(t, step.line); !strings.HasPrefix(got, step.want) {
			t.Errorf("%+v: %s", step, got)
		}
	}
}

func TestChangesPrintTheClustersName(t *testing.T) {
	temporaryClusters(t)
	b := brokertest.Start(t)
	transcript(t, "cluster add prod -b "+b.Addr()+" --registry "+b.SchemaRegistryURL())
	for _, step := range []struct {
		line    string
		notices int
	}{
		{"topic create orders", 1},
		{"produce orders tea", 1},
		{"consume orders -g clerks", 1},
		{"broker resume 1", 1},
		{"balance pause", 1},
		{"schema register orders-value testdata/schemas/order.avsc", 1},
		{"schema check orders-value testdata/schemas/order.avsc", 0},
		{"schema get orders-value", 0},
		{`produce orders --encode {"id":1}`, 1},
		{"consume orders", 0},
		{"topic list", 0},
		{"follow status", 0},
	} {
		got := transcript(t, step.line+" --cluster prod")
		if strings.Contains(got, "error:") || strings.Count(got, "cluster: prod ("+b.Addr()+")") != step.notices {
			t.Errorf("%s: %s", step.line, got)
		}
	}
}

func TestEditedFileOfClusters(t *testing.T) {
	path := temporaryClusters(t)
	transcript(t, "cluster use --none")
	for text, want := range map[string]string{
		"\ufeff" + `{"current": "a",` + "\r\n" + `"clusters": {"a": {"brokers": "a:1"}}}`: "a:1",
		`{"current": "a", "clusters": {"a": {"config": "missing"}}}`:                      "error: the client file of the cluster a",
		"\n": "localhost:9092",
		"{":  "error: cannot read the named clusters; correct or delete " + path,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := transcript(t, "status"); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s", text, got)
		}
		if got := transcript(t, "status -b typed:1"); got != "typed:1 gregor-cli" {
			t.Errorf("%q with -b: %s", text, got)
		}
	}
}

func TestDefaultFileOfClusters(t *testing.T) {
	home := t.TempDir()
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, home)
	}
	if got := transcript(t, "cluster add a -b a:1"); !strings.Contains(got, "turns named clusters off") {
		t.Errorf("after IgnoreUsersClusters: %s", got)
	}
	t.Setenv(clusters.FileVariable, "") // restores the variable after the test
	os.Unsetenv(clusters.FileVariable)
	transcript(t, "cluster add a -b a:1")
	dir, err := os.UserConfigDir()
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "gregor", "clusters.json"))
	}
	if err != nil {
		t.Error(err)
	}
}

func TestEmptyConfigIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	var warnings strings.Builder
	f, change := &flags{session: &cli.Session{Err: &warnings}, output: "table"}, &cobra.Command{Use: "produce"}
	f.addConnectionFlags(change)
	if err := change.ParseFlags([]string{"--config="}); err != nil {
		t.Fatal(err)
	}
	if props, err := f.properties(); err != nil || props["bootstrap.servers"] != defaultServers || !strings.Contains(warnings.String(), "--config is empty") {
		t.Error(props, err, warnings.String())
	}
}

func TestAnotherRegistrySetsTheCurrentClusterAside(t *testing.T) {
	temporaryClusters(t)
	b := brokertest.Start(t)
	transcript(t, "cluster add prod -b "+b.Addr())
	transcript(t, "cluster use prod")
	if got := transcript(t, "schema register s testdata/schemas/order.avsc --registry "+b.SchemaRegistryURL()); !strings.HasPrefix(got, "SUBJECT") {
		t.Error(got)
	}
}

func TestGroupOfAClientFileIsNotJoined(t *testing.T) {
	temporaryClusters(t)
	b := brokertest.Start(t)
	for _, step := range [][2]string{
		{"cluster add prod --config app -b " + b.Addr(), ""},
		{"produce t first second --cluster prod", "2 records written"},
		{"consume t -n 1 --cluster prod", "has group.id=billing; add --no-group .* or -g billing"},
		{"consume t --cluster prod --no-group", "^first second$"},
		{"consume t --cluster prod -X group.id=", "^first second$"},
		{"consume t -n 1 --cluster prod -X group.id=billing", `^cluster: prod \S+ first$`},
		{"consume t -n 1 -g billing --cluster prod", `^cluster: prod \S+ second$`},
	} {
		if got := transcript(t, step[0]); !regexp.MustCompile(step[1]).MatchString(got) {
			t.Errorf("%s: %s", step[0], got)
		}
	}
}

func TestEachRegistryOfACopyGetsItsOwnCredentials(t *testing.T) {
	temporaryClusters(t)
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"error_code":403,"message":"got [%s]"}`, r.Header.Get("Authorization"))
	}))
	defer source.Close()
	transcript(t, "cluster add dev -b dev:1 --config token --registry "+source.URL)
	for from, want := range map[string]string{"dev": "got [Bearer of-dev]", source.URL: "got []", "prod": "no cluster named"} {
		got := transcript(t, `produce t -i json --dry-run {"valueBase64":"AAAAAAEC"} -X bearer.auth.token=of-target --registry `+source.URL+" --copy-schemas-from "+from)
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s", from, got)
		}
	}
}
