package compat

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// fencedBlocks returns all blocks of one language on a page of the manual.
func fencedBlocks(t *testing.T, page, language string) (blocks []string) {
	t.Helper()
	text := readFile(t, filepath.Join(harness.Root(), "..", "docs", page))
	for _, m := range regexp.MustCompile("(?s)\n```"+language+"\n(.*?)```\n").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no block of %s", page, language)
	}
	return blocks
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// gregorDirectory returns a directory for the PATH that contains the command gregor.
func gregorDirectory(t *testing.T) string {
	t.Helper()
	bin := t.TempDir()
	harness.Must(t, os.Symlink(world.Gregor(t), filepath.Join(bin, "gregor")))
	return bin
}

// TestTaskPages runs the examples of the pages about everyday tasks, in order, against one broker.
func TestTaskPages(t *testing.T) {
	sideBySide(t)
	port := harness.FreeStem() + "1"
	script := "gregor start --override listeners=PLAINTEXT://localhost:9092 --override group.initial.rebalance.delay.ms=0 &\n"
	for _, page := range []string{"first-steps.md", "topics.md", "consumer-groups.md", "quotas.md", "log.md", "emergencies/cannot-connect.md"} {
		script += strings.Join(fencedBlocks(t, page, "sh"), "")
	}
	script = regexp.MustCompile(`gregor (produce|consume|group|topic|quota) .*`).ReplaceAllString(script, "$0 -b localhost:9092")
	out := runPage(t, t.TempDir(), gregorDirectory(t), strings.ReplaceAll(script, "9092", port))
	for _, want := range []string{
		`5 records written to numbers\n1\n2\n3\n4\n5\n`,
		`tour +numbers +0 +3 +5 +2 `,
		`retention\.ms .*259200000`,
		`billing +invoices +0 +3 +5 +2 `,
		`\ninvoices +0 +3 +0\n`,
		`\ninvoices +0 +0 +1\n`,
		`alice .*consumer_byte_rate +2\.0 MB/s`,
		`\n1 +localhost +` + port,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("nothing matches %s in:\n%s", want, out)
		}
	}
}

// productionPorts maps the ports of docs/production.md to the beginnings of free ports. Each machine appends its number.
type productionPorts map[string]string

var productionAddress = regexp.MustCompile(`(?:kafka(\d)\.example\.com|0\.0\.0\.0)?:(909[234]|9644|8081)`)

// onLocalhost moves all addresses in a text to this machine. An address without a host name belongs to the given machine.
func (p productionPorts) onLocalhost(text, machine string) string {
	text = productionAddress.ReplaceAllStringFunc(text, func(address string) string {
		m := productionAddress.FindStringSubmatch(address)
		if m[1] == "" {
			m[1] = machine
		}
		return "localhost:" + p[m[2]] + m[1]
	})
	return strings.ReplaceAll(text, "kafka$n.example.com", "localhost")
}

// productionScript joins the steps of docs/production.md. Each machine is a directory, and shell
// functions stand in for sudo and systemd.
func productionScript(t *testing.T, dir string, ports productionPorts) string {
	t.Helper()
	step := func(heading string) string { return commandsOf(t, "production.md", heading) + "\n" }
	onMachine := func(n, text string) string {
		return ports.onLocalhost(strings.NewReplacer("/etc/gregor", dir+"/etc"+n, "/var/lib/gregor", dir+"/data"+n, "-g gregor ", "",
			"kafka1.pem", "kafka"+n+".pem", "node.id=1", "node.id="+n, "zone-1", "zone-"+n, "://kafka1.", "://kafka"+n+".").Replace(text), n)
	}
	script := `sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }` + "\n" + ports.onLocalhost(step("Create the certificates"), "")
	var healthy string
	for _, n := range []string{"1", "2", "3"} {
		script += onMachine(n, "mkdir /etc/gregor\n"+step("Install the package")+
			"cat > /etc/gregor/server.properties <<'END'\n"+fencedBlocks(t, "production.md", "properties")[0]+
			"http.metrics.login.required=true\nEND\n"+ // the default of the page's address, which is on loopback here
			"systemctl() { gregor start /etc/gregor/server.properties & }\n"+step("Format and start"))
		healthy += onMachine(n, "until gregor health /etc/gregor/server.properties 2>/dev/null; do sleep 0.2; done\n")
	}
	return "unset KAFKA_HTTP_ADDRESS KAFKA_SCHEMA_REGISTRY_ADDRESS\n" + script + healthy +
		ports.onLocalhost(step("Connect the first client")+step("Connect Prometheus"), "") + onMachine("1", step("Back up the metadata")) +
		"gregor metadata status --from metadata.backup\n"
}

// TestProductionPage runs the commands and the server.properties of docs/production.md, and checks
// that the cluster is replicated and secured as the page says.
func TestProductionPage(t *testing.T) {
	sideBySide(t)
	if !harness.Full() {
		needAll(t) // the page calls openssl, and make test needs only Go
	}
	_, err := harness.Need("openssl", "the certificates of the manual")
	harness.Must(t, err)
	dir, ports := t.TempDir(), productionPorts{}
	for _, port := range []string{"9092", "9093", "9094", "9644", "8081"} {
		ports[port] = harness.FreeStem()
	}
	out := runPage(t, dir, gregorDirectory(t), productionScript(t, dir, ports))
	adminPassword := strings.TrimSpace(readFile(t, filepath.Join(dir, "admin-password")))
	shopPassword := regexp.MustCompile(`password="(\w+)"`).FindStringSubmatch(readFile(t, filepath.Join(dir, "shop.properties")))[1]
	if !strings.Contains(out, "\nhello\n") || strings.Contains(out, adminPassword) || strings.Contains(out, shopPassword) {
		t.Errorf("the commands must print the record and no password:\n%s", out)
	}

	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM([]byte(readFile(t, filepath.Join(dir, "ca.pem"))))
	connect := func(port string, opts ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(opts, kgo.SeedBrokers("localhost:"+ports[port]+"2"), kgo.DialTLSConfig(trust))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	as := func(user, password string) *kgo.Client {
		return connect("9092", kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	checkProductionTopic(ctx, t, kadm.NewClient(as("admin", adminPassword)))
	if _, err := kadm.NewClient(as("shop", shopPassword)).CreateTopic(ctx, 1, 3, nil, "invoices"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("shop creates another topic: %v", err)
	}
	if err := as("shop", "wrong").Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a wrong password: %v", err)
	}
	for _, port := range []string{"9093", "9094"} {
		if err := connect(port).Ping(ctx); err == nil {
			t.Errorf("port %s serves a client without a certificate", port)
		}
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	defer web.CloseIdleConnections()
	for user, want := range map[string]int{"": http.StatusUnauthorized, "shop:" + shopPassword + "@": http.StatusOK} {
		url := fmt.Sprintf("https://%slocalhost:%s3/subjects/orders-value/versions", user, ports["8081"])
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"schema":"\"string\""}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := web.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != want {
			t.Errorf("registering a schema: got %d, want %d: %s, %v", resp.StatusCode, want, body, err)
		}
	}
	prometheus := "prometheus:" + strings.TrimSpace(readFile(t, filepath.Join(dir, "prometheus-password"))) + "@"
	for user, want := range map[string]int{"": http.StatusUnauthorized, "shop:" + shopPassword + "@": http.StatusForbidden, prometheus: http.StatusOK} {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("https://%slocalhost:%s3/metrics/kafka", user, ports["9644"]), http.NoBody)
		harness.Must(t, err)
		resp, err := web.Do(req)
		harness.Must(t, err)
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("scraping /metrics/kafka: got %d, want %d", resp.StatusCode, want)
		}
	}
}

func checkProductionTopic(ctx context.Context, t *testing.T, admin *kadm.Client) {
	t.Helper()
	m, err := admin.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	racks := map[string]bool{}
	for _, b := range m.Brokers {
		if b.Rack != nil {
			racks[*b.Rack] = true
		}
	}
	if p := m.Topics["orders"].Partitions; len(racks) != 3 || len(p) != 6 || p.NumReplicas() != 3 {
		t.Errorf("racks %v, partitions %v", racks, p)
	}
	configs, err := admin.DescribeTopicConfigs(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	minISR := ""
	for _, c := range configs[0].Configs {
		if c.Key == "min.insync.replicas" {
			minISR = c.MaybeValue()
		}
	}
	if minISR != "2" {
		t.Errorf("min.insync.replicas is %q", minISR)
	}
}
