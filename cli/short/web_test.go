package short_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/tests/kit/commandtest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// outputOf returns what a command prints, and its error. The name of a file in --config stands for its bootstrap.servers.
func outputOf(t *testing.T, line string, more ...string) string {
	var out strings.Builder
	session := &cli.Session{Out: &out, Err: &out, Dial: dialer(t), Properties: func(path string) (map[string]string, error) {
		return map[string]string{"bootstrap.servers": path}, nil
	}}
	err := commandtest.Execute(t.Context(), session, append(strings.Fields(line), more...)...)
	return fmt.Sprint(out.String(), err)
}

// The broker has no http.address.
func TestCommandsUseTheKafkaConnectionAndItsPrincipal(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithTLS(), brokertest.WithUser("ann", "pw"), brokertest.WithUser("bob", "pw"), brokertest.WithACLs("ann"))
	for _, c := range [][3]string{
		{"ann", "follow status", "no link"},
		{"ann", "follow pause old", `no link`},
		{"ann", "topic undelete orders", "has no remote.storage.url"},
		{"ann", "broker remove 1", "is a voter"},
		{"ann", "balance status", "the balancer is"},
		{"bob", "balance status", "User:bob lacks DESCRIBE"},
		{"ann", "topic alter orders -r 1", "there is no topic"},
		{"bob", "topic alter --all -r 1", "User:bob lacks ALTER"},
		{"bob", "balance pause", "User:bob lacks ALTER"},
		{"bob", "topic undelete orders", "User:bob lacks ALTER"},
	} {
		got := outputOf(t, c[1]+" -X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-256 -X ssl.truststore.type=PEM -b "+b.Addr(),
			"-X", "ssl.truststore.certificates="+string(b.CA()),
			"-X", `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required password="pw" username="`+c[0]+`";`)
		if !strings.Contains(got, c[2]) {
			t.Errorf("%q: %s", c, got)
		}
	}
}

// httpPortOf is the HTTP port of a node that has this cluster id and process. It has no link.
func httpPortOf(t *testing.T, clusterID, process string, requests *atomic.Int32) string {
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Gregor-Cluster-Id", clusterID)
		w.Header().Set("Gregor-Node", `{"process":"`+process+`"}`)
		if r.URL.Path != "/ui/login" || r.Header.Get("Authorization") != "" {
			requests.Add(1)
			http.Error(w, `{"error":"served over HTTP"}`, http.StatusConflict)
		}
	}))
	t.Cleanup(port.Close)
	return port.Listener.Addr().String()
}

func TestHTTPAddressMustAgreeWithTheNamedServers(t *testing.T) {
	testutil.OnlyInFull(t, "it runs several commands for each case on the real clock")
	t.Parallel()
	b := brokertest.Start(t)
	session, props := &cli.Session{Err: io.Discard}, cli.Properties{"bootstrap.servers": b.Addr()}
	client, err := session.Connect(t.Context(), props)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	own, err := cli.NewAdmin(client).BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	web, err := session.OpenWeb(t.Context(), props)
	if err != nil {
		t.Fatal(err)
	}
	var processes []string
	if err := web.Do(t.Context(), http.MethodGet, "/processes", nil, &processes); err != nil || len(processes) != 2 || processes[0] != processes[1] {
		t.Fatal("want the broker's own process, and the same from its registration: ", processes, err)
	}
	const served, login = "served over HTTP", `sasl.jaas.config=PlainLoginModule required username="a" password="b";`
	typed, inFile := []string{"-b", b.Addr()}, []string{"--config", b.Addr()}
	for _, c := range []struct {
		servers            []string
		clusterID, process string
		// ofBroker is the result of gregor broker, which also sends Kafka requests.
		want, ofBroker string
	}{
		{typed, own.Cluster, processes[0], served, served},
		{typed, "other", "", "belongs to the cluster other", "belongs to the cluster other"},
		{typed, own.Cluster, "drill", "with the same id", "with the same id"},
		{inFile, "other", "", "belongs to the cluster other", "belongs to the cluster other"},
		{inFile, own.Cluster, "drill", served, "with the same id"},
		{[]string{"-b", ""}, "other", "", served, "bootstrap"},
	} {
		for line, want := range map[string]string{
			"balance pause": c.want, "topic undelete t": c.want, "follow remove old": c.want,
			"broker drain 1 --wait": c.ofBroker, "broker remove 1": c.ofBroker,
		} {
			var requests atomic.Int32
			got := outputOf(t, line+" --http "+httpPortOf(t, c.clusterID, c.process, &requests), append([]string{"-X", login}, c.servers...)...)
			if !strings.Contains(got, want) || (requests.Load() > 0) != (want == served) {
				t.Errorf("%s, %v: %d requests: %s", line, c, requests.Load(), got)
			}
		}
	}
}

func TestCommandThatTheListenersDoNotServeNamesTheHTTPOption(t *testing.T) {
	t.Parallel()
	for _, b := range []*brokertest.Broker{brokertest.Start(t, brokertest.WithUser("ann", "pw")), brokertest.Start(t, brokertest.WithTLS())} {
		for _, line := range []string{"balance pause", "topic undelete t", "follow remove old"} {
			if got := outputOf(t, line, "-b", b.Addr()); !strings.Contains(got, "add --http localhost:9644") {
				t.Errorf("%s: %s", line, got)
			}
			if got := outputOf(t, line, "-b", b.Addr(), "--http", ""); !strings.Contains(got, "--http is empty") {
				t.Errorf("%s: %s", line, got)
			}
		}
	}
}

func TestHangingBootstrapServerIsSkipped(t *testing.T) {
	t.Parallel()
	hanging, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hanging.Close()
	if got := outputOf(t, "topic list -b "+hanging.Addr().String()+","+brokertest.Start(t).Addr()); !strings.HasSuffix(got, "<nil>") {
		t.Error(got)
	}
}
