package cluster

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/internal/certify"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const backupPassword = "made-up-password"

// wantLeftOut waits for a restore point that names some secrets, and wants it to lack their texts.
func (c *backupCluster) wantLeftOut(want backup.Secrets, texts ...string) {
	c.t.Helper()
	var point *node.RestorePoint
	c.Eventually("a restore point names the secrets", func() (err error) {
		point, err = node.ChooseRestorePoint(c.t.Context(), c.bucket, "", time.Time{})
		if err == nil && !reflect.DeepEqual(point.Secrets, []backup.Secrets{want}) {
			err = fmt.Errorf("it names %+v", point.Secrets)
		}
		return err
	})
	for _, kv := range point.Metadata.KVs {
		for _, text := range texts {
			if bytes.Contains(kv.Value, []byte(text)) {
				c.t.Errorf("%s has a secret", kv.Key)
			}
		}
	}
}

func TestARestoredListenerWorksWithoutItsDynamicKey(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, first *backupCluster) {
		const prefix = "listener.name.ssl.ssl."
		authority, err := certify.New()
		check(t, err)
		issue := func() (key, cert string) {
			k, c, err := authority.Issue(pkix.Name{CommonName: "broker"}, clustertest.IP(1))
			check(t, err)
			return string(k), string(c)
		}
		staticKey, staticCert := issue()
		dynamicKey, dynamicCert := issue()
		withSSL := func(c *backupCluster) *backupCluster {
			c.Settings = append(c.Settings, fmt.Sprintf("listeners=PLAINTEXT://%s:9092,SSL://%[1]s:9093", clustertest.IP(1)),
				"ssl.keystore.type=PEM", "ssl.keystore.key="+staticKey, "ssl.keystore.certificate.chain="+staticCert,
				"offsets.topic.replication.factor=1")
			return c
		}
		set := func(c *backupCluster, settings map[string]string) {
			var changes []kadm.AlterConfig
			for name, value := range settings {
				changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
			}
			results, err := kadm.NewClient(c.client()).AlterBrokerConfigs(c.deadline(), changes, 1)
			check(t, err)
			check(t, results[0].Err)
		}
		awaitCertificate := func(c *backupCluster, key, cert string) {
			want, err := tls.X509KeyPair([]byte(cert), []byte(key))
			check(t, err)
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(authority.PEM)
			c.Eventually("the listener shows the certificate and asks for one", func() error {
				conn, err := c.Network.Host(clustertest.ClientIP).DialContext(t.Context(), "tcp", clustertest.IP(1)+":9093")
				check(t, err)
				defer conn.Close()
				asked := false
				client := tls.Client(conn, &tls.Config{
					RootCAs: roots, ServerName: clustertest.IP(1),
					GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
						asked = true
						return &want, nil
					},
				})
				if err := client.Handshake(); err != nil || !asked || !client.ConnectionState().PeerCertificates[0].Equal(want.Leaf) {
					return fmt.Errorf("another certificate, or asked is %v: %w", asked, err)
				}
				return nil
			})
		}

		old := withSSL(first)
		old.Start(1)
		set(old, map[string]string{
			prefix + "keystore.key": dynamicKey, prefix + "keystore.certificate.chain": dynamicCert, "plugin.credentials": backupPassword,
			prefix + "truststore.type": "PEM", prefix + "truststore.certificates": string(authority.PEM), prefix + "client.auth": "required",
		})
		awaitCertificate(old, dynamicKey, dynamicCert)
		old.wantLeftOut(backup.Secrets{Broker: "1", Keys: []string{prefix + "keystore.key", "plugin.credentials"}}, backupPassword, strings.Split(dynamicKey, "\n")[2])
		old.Kill(1)

		restored := withSSL(newCluster(t, first.bucket))
		restored.restoreMetadata(node.TakeBucketOver)
		restored.Start(1)
		awaitCertificate(restored, staticKey, staticCert)
		set(restored, map[string]string{prefix + "keystore.key": dynamicKey})
		awaitCertificate(restored, dynamicKey, dynamicCert)
	})
}

// If the source is lost too, nobody can give the link its password again.
func TestARestoredLinkWithoutItsPasswordCanCutOver(t *testing.T) {
	withBackups(t, func(t *testing.T, old *backupCluster) {
		old.Start(1)
		link, err := json.Marshal(map[string]any{
			"v": 1, "name": "old", "id": "link", "servers": []string{clustertest.IP(99) + ":9092"}, "cluster": "source",
			"groups": metadata.GroupsNone, "state": metadata.LinkShadow, "properties": map[string]string{
				"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
				"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="` + backupPassword + `";`,
			},
		})
		check(t, err)
		_, err = old.Store.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Key: "follow/old", Value: link}}})
		check(t, err)
		old.wantLeftOut(backup.Secrets{Link: "old", Keys: []string{"sasl.jaas.config"}}, backupPassword)
		old.Kill(1)

		restored := newCluster(t, old.bucket)
		restored.restoreMetadata(node.TakeBucketOver)
		restored.Start(1)
		if text, err := restored.admin(1, http.MethodPost, "/follow/old/switch", `{"now":true}`); err != nil || restored.Image().Link().State != metadata.LinkOwn {
			t.Errorf("the cutover ended with %s, %v", text, err)
		}
	})
}
