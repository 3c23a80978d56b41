package node

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/internal/testutil"
)

// An operator who closes a listener must not be told that it is done while it stays open.
func TestDynamicKeyWithAListenerInCapitalsIsRefused(t *testing.T) {
	simulated(t, testDynamicKeyWithAListenerInCapitalsIsRefused)
}

func testDynamicKeyWithAListenerInCapitalsIsRefused(t *testing.T) {
	c := admin(t, securedNode(t, testutil.NewAuthority(t)).Addr("INT"))
	for _, change := range []struct {
		config kadm.AlterConfig
		taken  bool
	}{
		{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.enabled.protocols", Value: new("TLSv1.3")}, false},
		{kadm.AlterConfig{Name: "listener.name.INT.max.connections", Value: new("100")}, false},
		{kadm.AlterConfig{Name: "listener.name.SASL.PLAIN.sasl.jaas.config", Value: new(strings.ReplaceAll(plainEntry, "admin-secret", "renewed"))}, false},
		// Scripts set a key to what it is, to have a store loaded again.
		{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.keystore.type", Value: new("PEM")}, true},
		{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.keystore.type", Op: kadm.DeleteConfig}, true},
	} {
		answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change.config}, 1)
		if err != nil {
			t.Fatal(err)
		}
		got := answers[0]
		if (got.Err == nil) != change.taken || !change.taken && !strings.Contains(got.ErrMessage, strings.ToLower(change.config.Name)) {
			t.Errorf("%s: %+v", change.config.Name, got)
		}
	}
}
