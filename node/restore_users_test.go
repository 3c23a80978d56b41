package node

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

func scramBetweenNodes(user, password string) []string {
	entry := `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + password + `";`
	return []string{
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
		"listener.name.plaintext.scram-sha-256.sasl.jaas.config=" + entry, "listener.name.plaintext.scram-sha-512.sasl.jaas.config=" + entry,
		"listener.name.controller.scram-sha-256.sasl.jaas.config=" + entry, "listener.name.controller.scram-sha-512.sasl.jaas.config=" + entry,
	}
}

func TestARestoreStoresTheNodesPassword(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.start(bothRoles, 1)
	c.stopAll()
	for _, step := range []struct {
		password string
		stored   []string
	}{{"new user", []string{"node"}}, {"changed", []string{"node"}}, {"changed", nil}} {
		v := values(t, append(c.config(1, bothRoles), scramBetweenNodes("node", step.password)...)...)
		done, err1 := RestoreMetadata(t.Context(), v, MetadataDir(v), nil)
		s, err2 := ReadMetadataAt(v, MetadataDir(v))
		img, err3 := metadata.FromKVs(s.KVs, s.Revision)
		if err1 != nil || err2 != nil || err3 != nil {
			t.Fatal(err1, err2, err3)
		}
		for _, m := range []metadata.ScramMechanism{metadata.ScramSHA256, metadata.ScramSHA512} {
			stored := img.Scram().Get(metadata.ScramID{User: "node", Mechanism: m})
			if stored == nil {
				t.Fatalf("the metadata has no credential for %s", m)
			}
			salted, err := auth.SaltPassword(m.String(), step.password, stored.Salt, int(stored.Iterations))
			if err != nil || !(&auth.ScramCredential{StoredKey: stored.StoredKey}).Fits(m.String(), salted) {
				t.Errorf("the credential for %s is not that of %q: %v", m, step.password, err)
			}
		}
		if !slices.Equal(done.NodeUsers, step.stored) {
			t.Errorf("with %q the restore names the users %q", step.password, done.NodeUsers)
		}
	}
}
