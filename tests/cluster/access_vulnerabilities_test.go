package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestVulnerabilitiesHaveTheirTests: what was found in Apache Kafka and in others that speak its protocol, and the tests that
// hold gregor to the lesson. A test that is renamed or removed fails here.
//
//   - CVE-2017-12610, an authorization id that is not the user: [auth.TestPlain], [node.TestBytesBeforeAuthentication].
//   - CVE-2018-1288, clients that call themselves followers: [handler.TestBrokersOnly], [cluster.TestEveryAPIAsksForRights].
//   - CVE-2018-17196, transactional batches in a request that hides them: [cluster.TestEveryAPIAsksForRights].
//   - CVE-2021-38153, secrets that time tells, and users whom answers tell: [auth.TestScramDecoys], [auth.TestPlain].
//   - CVE-2022-34917 and CVE-2026-111108, memory by lengths that strangers send: [protocol.TestDecodeHostileCounts],
//     [broker.TestStrangersHaveLittleMemory], [cluster.TestHostileFrameSize].
//   - CVE-2023-25194, CVE-2025-27818 and CVE-2025-27819, login entries that load code: [secure.TestLoginEntriesLoadNoCode].
//   - CVE-2023-34455, CVE-2026-111073 and CVE-2026-114349, small batches that unpack to large ones:
//     [protocol.TestDecompressionBombs], [cluster.TestHostileCompression].
//   - CVE-2024-27309, entries that go with others: [metadata.TestACLsAgainstNaive], [handler.TestACLsAsKafka].
//   - CVE-2024-31141, values that are looked up in files: [cluster.TestValuesOfClientsAreText].
//   - CVE-2024-56128, SCRAM without the server's nonce: [auth.TestScramRefusals].
//   - CVE-2025-27817, addresses for keys that clients choose: [cluster.TestValuesOfClientsAreText].
//   - CVE-2026-33557 and CVE-2026-110985, tokens that nobody can check: [secure.TestSignedTokens], [secure.TestTokensNeedSettings].
//   - CVE-2026-110952, tokens that were made for others: [secure.TestTokensNeedSettings].
//   - CVE-2026-33558 and CVE-2023-24619, secrets in logs and output: [cluster.TestNoSecretInLogs], [handler.TestSecretsAreNotShown].
//   - CVE-2026-41115 and CVE-2023-50976, APIs that ask for the wrong right or for none: [cluster.TestEveryAPIAsksForRights],
//     [cluster.TestAccessRowsCoverTheTable].
//   - CVE-2026-83525, a malformed FetchSnapshot: [cluster.TestValuesOfClientsAreText] sees that it is not served.
//   - CVE-2026-111115, tagged fields before authentication: [protocol.TestDecodeManyTags].
//   - CVE-2026-112375, errors about values before rights are asked for: [cluster.TestRightsComeBeforeValues].
//   - CVE-2023-30450, TLS keys without effect: [node.TestWarnOfOpenDoors].
func TestVulnerabilitiesHaveTheirTests(t *testing.T) {
	t.Parallel()
	testutil.NamedTestsExist(t, "access_vulnerabilities_test.go", map[string]string{
		"cluster": ".", "node": "../../node", "auth": "../../auth", "broker": "../../broker", "handler": "../../broker/handler", "secure": "../../broker/secure",
		"metadata": "../../metadata", "protocol": "../../protocol",
	}, 25)
}

// What looks like a reference to a file or a variable stays what it is, wherever clients may
// write text, and nobody but who starts a broker says where keys for tokens come from.
func TestValuesOfClientsAreText(t *testing.T) {
	t.Setenv("GREGOR_TEST_SECRET", "geheim")
	synctest.Test(t, func(t *testing.T) { // clustertest.Run is parallel, which t.Setenv forbids
		n := clustertest.New(t, clustertest.Options{}).StandaloneWith(node.Options{}, "metadata.store=memory", "log.dirs="+t.TempDir())
		c := clustertest.AdminOn(n, "")
		reference := "${env:GREGOR_TEST_SECRET}"
		if _, err := c.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: reference, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "x"}}); err != nil {
			t.Fatal(err)
		}
		users, err := c.DescribeUserSCRAMs(t.Context())
		if err != nil || len(users) != 1 || users[reference].User != reference {
			t.Errorf("a user called %s is %v, %v", reference, users, err)
		}
		for _, name := range []string{"log.retention.ms", "sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.issuer"} {
			answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &reference}}, 1)
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range answers {
				if a.Err == nil || strings.Contains(a.Err.Error()+a.ErrMessage, "geheim") {
					t.Errorf("%s: %v %s", name, a.Err, a.ErrMessage)
				}
			}
		}
		versions, err := c.ApiVersions(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		of := versions[1]
		if _, served := of.KeyMaxVersion(int16(kmsg.FetchSnapshot)); served {
			t.Error("FetchSnapshot is served, and no test sends malformed ones")
		}
	})
}

// Who may not change settings learns nothing from errors about values.
func TestRightsComeBeforeValues(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		g := startGuarded(t, cluster)
		bad := "no number"
		c := clustertest.AdminOn(g.node, "")
		brokers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.retention.ms", Value: &bad}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		topics, err := c.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: &bad}}, "t")
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range slices.Concat(brokers, topics) {
			if !errors.Is(a.Err, kerr.ClusterAuthorizationFailed) && !errors.Is(a.Err, kerr.TopicAuthorizationFailed) {
				t.Errorf("%s: %v %s", a.Name, a.Err, a.ErrMessage)
			}
		}
	})
}
