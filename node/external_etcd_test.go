package node_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// etcdVersions names the variable that asks for tests against other versions of etcd's
// server: "v3.6,v3.7". They are built from their modules, which takes a network and some
// minutes the first time.
const etcdVersions = "GREGOR_TEST_ETCD"

// TestExternalEtcdServers runs nodes on servers of etcd as others build them, with
// TLS, certificates of clients, and credentials.
func TestExternalEtcdServers(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	versions := []string{"here"} // the one that gregor embeds
	if more := os.Getenv(etcdVersions); more != "" {
		versions = append(versions, strings.Split(more, ",")...)
	}
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			certs := makeCertificates(t)
			start := serveEtcd
			if version != "here" {
				binary := buildEtcd(t, version)
				start = func(t *testing.T, client, peers string, certs certificates) { runEtcd(t, binary, client, peers, certs) }
			}
			endpoint := startEtcd(t, start, certs)
			keys := []string{
				"metadata.etcd.endpoints=https://" + endpoint, "metadata.etcd.tls.ca.file=" + certs.ca,
				"metadata.etcd.tls.cert.file=" + certs.cert, "metadata.etcd.tls.key.file=" + certs.key,
				"metadata.etcd.username=root", "metadata.etcd.password=secret",
			}
			dir := t.TempDir()
			for i, value := range []string{"a", "b"} {
				n := startNode(t, node.Options{}, append(keys, "log.dirs="+dir)...)
				n.Produce("t", value)
				if got := strings.Join(n.Read("t", i+1), ""); got != "ab"[:i+1] {
					t.Errorf("got %q", got)
				}
				n.Stop()
			}
			wrong := slices.Concat(keys, []string{"metadata.etcd.password=wrong", "log.dirs=" + t.TempDir()})
			o := node.Options{Config: clustertest.Values(t, append([]string{"listeners=PLAINTEXT://127.0.0.1:0", "http.address="}, wrong...)...)}
			if n, err := clustertest.OnThisMachine(t).TryStart(o); err == nil {
				n.Stop()
				t.Error("a wrong password was taken")
			}
			o.Config = clustertest.Values(t, slices.Concat(keys, []string{
				"listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs=" + t.TempDir(), "metadata.etcd.tls.ca.file=" + makeCertificates(t).ca,
			})...)
			if n, err := clustertest.OnThisMachine(t).TryStart(o); err == nil {
				n.Stop()
				t.Error("a server of another authority was taken")
			}
		})
	}
}

// buildEtcd builds the server of a version from its module.
func buildEtcd(t *testing.T, version string) string {
	t.Helper()
	dir := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run("mod", "init", "etcd")
	run("get", "go.etcd.io/etcd/server/v3@"+version)
	binary := filepath.Join(dir, "etcd")
	run("build", "-o", binary, "go.etcd.io/etcd/server/v3")
	return binary
}

type certificates struct{ ca, cert, key string }

// makeCertificates makes an authority and one certificate, which serves both
// ends.
func makeCertificates(t *testing.T) certificates {
	t.Helper()
	dir := t.TempDir()
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	cert := write("cert.pem", "CERTIFICATE", der)
	return certificates{ca: cert, cert: cert, key: write("key.pem", "EC PRIVATE KEY", keyDER)}
}

// startEtcd runs a server that wants certificates and passwords, and returns its
// address.
func startEtcd(t *testing.T, start func(t *testing.T, client, peers string, certs certificates), certs certificates) string {
	t.Helper()
	ports := make([]string, 2)
	for i := range ports {
		l, err := testutil.ListenKept()
		if err != nil {
			t.Fatal(err)
		}
		ports[i] = l.Addr().String()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	client, peers := "https://"+ports[0], "http://"+ports[1]
	start(t, client, peers, certs)
	allowRoot(t, client, certs)
	return ports[0]
}

// serveEtcd runs a server in this process.
func serveEtcd(t *testing.T, client, peers string, certs certificates) {
	t.Helper()
	c := embed.NewConfig()
	c.Dir, c.LogLevel, c.ZapLoggerBuilder = t.TempDir(), "error", embed.NewZapLoggerBuilder(zap.NewNop())
	parse := func(text string) []url.URL {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return []url.URL{*u}
	}
	c.ListenClientUrls, c.AdvertiseClientUrls = parse(client), parse(client)
	c.ListenPeerUrls, c.AdvertisePeerUrls, c.InitialCluster = parse(peers), parse(peers), "default="+peers
	c.BcryptCost = 4 // With the default, logins use up the time of a session on a busy machine.
	c.ClientTLSInfo = transport.TLSInfo{CertFile: certs.cert, KeyFile: certs.key, TrustedCAFile: certs.ca, ClientCertAuth: true}
	server, err := embed.StartEtcd(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
}

// runEtcd runs a server as a process.
func runEtcd(t *testing.T, binary, client, peers string, certs certificates) {
	t.Helper()
	cmd := exec.Command(binary, "--data-dir", t.TempDir(), "--log-level", "error", "--bcrypt-cost", "4",
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers,
		"--cert-file", certs.cert, "--key-file", certs.key, "--trusted-ca-file", certs.ca, "--client-cert-auth")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Kill(); err != nil {
			t.Error(err)
		}
		_ = cmd.Wait() // says that it was killed
	})
}

// allowRoot switches passwords on, with one for root.
func allowRoot(t *testing.T, client string, certs certificates) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(certs.cert, certs.key)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(certs.ca)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{client}, Logger: zap.NewNop(),
		TLS: &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, step := range []func() error{
		func() error { _, err := c.Get(ctx, "x"); return err },
		func() error { _, err := c.UserAdd(ctx, "root", "secret"); return err },
		func() error { _, err := c.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := c.AuthEnable(ctx); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(fmt.Errorf("set up etcd: %w", err))
		}
	}
}
