package kafka_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestCreatingATokenWithGroupsNamesTheCause(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		encode := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":"eve","groups":["guests"],"exp":%d}`, time.Now().Add(time.Hour).Unix())
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"%s.%s.","expires_in":3600}`, encode([]byte(`{"alg":"none"}`)), encode(claims))
	}))
	t.Cleanup(provider.Close)
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	sh := newShell(t, brokertest.Start(t,
		brokertest.With("listeners", "CLIENTS://127.0.0.1:0,NODES://127.0.0.1:0"), brokertest.With("inter.broker.listener.name", "NODES"),
		brokertest.With("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,NODES:PLAINTEXT"),
		brokertest.With("sasl.enabled.mechanisms", "OAUTHBEARER"), brokertest.With("sasl.oauthbearer.allow.unsecured.tokens", "true"),
		brokertest.With("listener.name.clients.oauthbearer.sasl.jaas.config", module+";"),
		brokertest.With("sasl.oauthbearer.groups.claim.name", "groups"), brokertest.With("delegation.token.secret.key", "key"),
	))
	sh.file("eve", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url="+provider.URL+
		"\nsasl.jaas.config="+module+` clientId="eve" clientSecret="secret";`)
	sh.expect(1, "kafka-delegation-tokens SERVER --create --max-life-time-period -1 --command-config DIR/eve", "whose OAuth token has groups")
}
