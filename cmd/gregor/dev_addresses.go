package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/cli/short"
)

// devAddresses says where a running cluster is. docs/reference/gregor-dev.md promises its JSON to launchers. A URL is empty if an override
// has turned its listener off.
type devAddresses struct {
	BootstrapServers  string      `json:"bootstrap_servers"`
	Brokers           []devBroker `json:"brokers"`
	HTTPURL           string      `json:"http_url"`
	SchemaRegistryURL string      `json:"schema_registry_url"`
	SecurityProtocol  string      `json:"security_protocol"`
	CAFile            string      `json:"ca_file"`
	ClientCertFile    string      `json:"client_cert_file"`
	ClusterID         string      `json:"cluster_id"`
	DataDir           string      `json:"data_dir"`
	PID               int         `json:"pid"`
	Version           string      `json:"version"`
}

type devBroker struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
	HTTPURL string `json:"http_url"`
}

func (d *devCluster) addresses() *devAddresses {
	brokers := d.cluster.Brokers()
	first := brokers[0].Node()
	a := &devAddresses{
		ClusterID: first.ClusterID(), DataDir: d.dir.path, PID: os.Getpid(), Version: buildVersion(),
		SecurityProtocol: d.protocol, CAFile: d.caFile, ClientCertFile: d.clientCertFile,
	}
	var servers []string
	for _, launched := range brokers {
		n := launched.Node()
		_, port, _ := net.SplitHostPort(n.Addr(""))
		b := devBroker{ID: n.ID(), Address: net.JoinHostPort(d.brokerHost, port), HTTPURL: strings.TrimSuffix(n.ConsoleURL(), "/ui/")}
		a.Brokers, servers = append(a.Brokers, b), append(servers, b.Address)
	}
	a.BootstrapServers, a.HTTPURL = strings.Join(servers, ","), a.Brokers[0].HTTPURL
	if registry, err := url.Parse(first.SchemaRegistryURL()); err == nil && registry.Host != "" {
		host := d.host
		if d.brokerHost == "localhost" { // The registry serves the brokers' certificate, and listens on loopback unless --host is given.
			host = d.brokerHost
		}
		registry.Host = net.JoinHostPort(host, registry.Port())
		a.SchemaRegistryURL = registry.String()
	}
	return a
}

func (a *devAddresses) printJSON(out io.Writer) {
	_ = json.NewEncoder(out).Encode(a) // the launcher may be gone, and then standard input is closed too
}

// environment has the variables for a command.
func (a *devAddresses) environment() []string {
	variables := []string{
		"KAFKA_BOOTSTRAP_SERVERS=" + a.BootstrapServers, short.BrokersVariable + "=" + a.BootstrapServers,
		"SCHEMA_REGISTRY_URL=" + a.SchemaRegistryURL, "GREGOR_HTTP_URL=" + a.HTTPURL,
	}
	if a.CAFile != "" {
		variables = append(variables, "GREGOR_CA_FILE="+a.CAFile, "GREGOR_CLIENT_CERT_FILE="+a.ClientCertFile)
	}
	return variables
}

// greet prints what is needed to go on, to be copied.
func (a *devAddresses) greet(out io.Writer, took time.Duration) {
	var text strings.Builder
	fmt.Fprintf(&text, "Ready after %d ms. Ctrl-C ends it, and nothing stays.\n\n  bootstrap.servers=%s\n", took.Milliseconds(), a.BootstrapServers)
	if a.SecurityProtocol != "PLAINTEXT" {
		fmt.Fprintf(&text, "  security.protocol=%s\n", a.SecurityProtocol)
	}
	if a.CAFile != "" {
		fmt.Fprintf(&text, "  ssl.ca.location=%s\n", a.CAFile)
	}
	if a.SchemaRegistryURL != "" {
		fmt.Fprintf(&text, "  schema.registry.url=%s\n", a.SchemaRegistryURL)
	}
	if a.HTTPURL != "" {
		fmt.Fprintf(&text, `
  %[1]s/ui/          topics, records and groups in the browser
  %[1]s/metrics      what the brokers count
  %[1]s/test/faults  errors, delays and closed connections on demand
  curl -X POST %[1]s/test/reset   makes everything as new
`, a.HTTPURL)
	}
	_, _ = io.WriteString(out, text.String())
}
