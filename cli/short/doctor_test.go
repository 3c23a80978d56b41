package short_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// wantDoctor runs gregor doctor with client properties. The command must fail unless it says that there is no problem.
func wantDoctor(t *testing.T, want, servers string, properties ...string) {
	t.Helper()
	text, err := runWith(t, servers, "doctor", properties)
	if !regexp.MustCompile(want).MatchString(text) || (err == nil) != strings.HasPrefix(text, "No problems") || strings.Contains(text, "hunter") {
		t.Errorf("want %s, got %v and:\n%s", want, err, text)
	}
}

func TestDoctorOnALaptop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addr := startBroker(t).Addr()
		for _, line := range []string{"produce orders a b c", "consume orders -g tour -n 1"} {
			if _, _, err := run(t, addr, "", line); err != nil {
				t.Fatal(err)
			}
		}
		wantDoctor(t, "^No problems found", addr)
		var report diagnosis.Report
		out, _, err := run(t, addr, "", "doctor -o json --timeout=2m")
		if err != nil || json.Unmarshal([]byte(out), &report) != nil || report.Problems == nil || len(report.Problems) > 0 {
			t.Errorf("%v: %s", err, out)
		}
	})
}

func TestDoctorNamesWrongProtocolsAndPasswords(t *testing.T) {
	t.Parallel()
	secured, plain := brokertest.Start(t, brokertest.WithTLS(), brokertest.WithUser("alice", "hunter2")), brokertest.Start(t).Addr()
	client := func(protocol, password string) []string {
		return []string{
			"security.protocol=" + protocol, "ssl.truststore.type=PEM", "ssl.truststore.certificates=" + string(secured.CA()), "sasl.mechanism=PLAIN",
			fmt.Sprintf(`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password=%q;`, password),
		}
	}
	wantDoctor(t, "^No problems found", secured.Addr(), client("SASL_SSL", "hunter2")...)
	wantDoctor(t, "^ERROR .* requires TLS(?s:.*)Not checked", secured.Addr())
	wantDoctor(t, "^ERROR .* does not trust", secured.Addr(), "security.protocol=SSL")
	wantDoctor(t, `^ERROR .* requires SASL \(.*SCRAM-SHA-512`, secured.Addr(), client("SSL", "")...)
	wantDoctor(t, "^ERROR .* rejects the user name or the password", secured.Addr(), client("SASL_SSL", "hunter3")...)
	wantDoctor(t, "A client fails to authenticate", secured.Addr(), client("SASL_SSL", "hunter2")...)
	if text, _ := runWith(t, secured.Addr(), "doctor --about alice", client("SASL_SSL", "hunter2")); !strings.Contains(text, "wrong password of") {
		t.Errorf("the failed login is not among the user's findings:\n%s", text)
	}
	wantDoctor(t, "^ERROR .* does not use TLS", plain, client("SSL", "")...)
	wantDoctor(t, "^ERROR .* does not use SASL", plain, client("SASL_PLAINTEXT", "hunter2")...)
	wantDoctor(t, "the client uses TLS, but the listener PLAINTEXT does not", plain)
}

func TestDoctorNamesWrongAddresses(t *testing.T) {
	t.Parallel()
	advertising := func(address string) string {
		return brokertest.Start(t, brokertest.With("advertised.listeners", "PLAINTEXT://"+address)).Addr()
	}
	other, closed := brokertest.Start(t).Addr(), testutil.ClosedPort(t)
	wantDoctor(t, "^ERROR +The bootstrap server .* cannot be reached", closed)
	wantDoctor(t, "^ERROR .*which broker 1 advertises, cannot be reached(?s:.*)advertised.listeners", advertising(closed))
	wantDoctor(t, "^ERROR .*which broker 1 advertises, belongs to another cluster", advertising(other))
	wantDoctor(t, "^ERROR +The bootstrap servers belong to 2 different clusters", other+","+brokertest.Start(t).Addr())
}

func TestDoctorNamesAnAddressOfAnotherBroker(t *testing.T) {
	t.Parallel()
	balancer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer balancer.Close()
	first := brokertest.StartCluster(t, 2, brokertest.WithACLs("ANONYMOUS"),
		brokertest.With("advertised.listeners", "CLIENTS://"+balancer.Addr().String()+",NODES://127.0.0.1:0"))[0].Addr()
	forward := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for client, err := balancer.Accept(); err == nil; client, err = balancer.Accept() {
			if broker, err := net.Dial("tcp", first); err == nil {
				go forward(client, broker)
				go forward(broker, client)
			}
		}
	}()
	wantDoctor(t, "which broker 2 advertises, belongs to broker 1", first)
}

func TestDoctorEndsAlthoughAServerHangs(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if out, _, err := run(t, silent.Addr().String(), "", "doctor --timeout=2s"); err == nil || !strings.Contains(out, "timeout") || !strings.Contains(out, "Not checked") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestDoctorNamesOldCertificates(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	for left, want := range map[time.Duration]string{-time.Hour: "^ERROR .*certificate that has expired", 72 * time.Hour: "^WARNING .*certificate of node 1 .*expires soon"} {
		key, cert, err := ca.IssueChanged(func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().AddDate(-1, 0, 0), time.Now().Add(left)
		},
			pkix.Name{CommonName: "broker"}, "127.0.0.1", "localhost")
		if err != nil {
			t.Fatal(err)
		}
		b := brokertest.Start(t, brokertest.WithTLS(), brokertest.With("ssl.keystore.key", string(key)), brokertest.With("ssl.keystore.certificate.chain", string(cert)))
		wantDoctor(t, want, b.Addr(), "security.protocol=SSL", "ssl.truststore.type=PEM", "ssl.truststore.certificates="+string(ca.PEM))
	}
}
