package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestGuessedAddressMustProveItsClusterAndGetsAPasswordInClearOnlyOnLoopback(t *testing.T) {
	t.Parallel()
	const login = `PlainLoginModule required username="ann" password="pw";`
	const loopback, other = "127.0.0.1", "0.0.0.0" // both reach the server
	for _, c := range []struct{ host, id, protocol, jaas, want string }{
		{loopback, "own", "PLAINTEXT", "", "<nil>"},
		{loopback, "other", "PLAINTEXT", "", "belongs to the cluster other"},
		{loopback, "", "PLAINTEXT", "", "does not tell its cluster id"},
		{loopback, "own", "SASL_SSL", login, "<nil>"},
		{other, "own", "SASL_PLAINTEXT", login, "in clear"},
		{other, "own", "SASL_SSL", login, "asks for TLS"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `<span title="The cluster's id">%s</span>`, c.id)
		}))
		address := strings.Replace(server.Listener.Addr().String(), loopback, c.host, 1)
		_, err := (&Session{Err: io.Discard}).guessedWeb(t.Context(), address, Properties{"security.protocol": c.protocol, "sasl.jaas.config": c.jaas}, "own")
		if server.Close(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestCertificatesAndTokensNeedTheKafkaConnection(t *testing.T) {
	t.Parallel()
	for jaas, want := range map[string]bool{
		``: true, `M required clientId="a";`: true, `M required username="a" password="b" tokenauth="true";`: true,
		`M required username="a" password="b";`: false,
	} {
		if logsInOnlyOverKafka(Properties{"security.protocol": "SASL_SSL", "ssl.keystore.location": "f", "sasl.jaas.config": jaas}) != want {
			t.Errorf("%q: want %v", jaas, want)
		}
	}
}
