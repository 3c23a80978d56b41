package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestGuessedAddressMustProveItsClusterAndGetsNoPasswordInClear(t *testing.T) {
	t.Parallel()
	const login = `PlainLoginModule required username="ann" password="pw";`
	for _, c := range []struct{ id, protocol, jaas, want string }{
		{"own", "PLAINTEXT", "", "<nil>"},
		{"other", "PLAINTEXT", "", "belongs to the cluster other"},
		{"", "PLAINTEXT", "", "does not tell its cluster id"},
		{"own", "SASL_PLAINTEXT", login, "in clear"},
		{"own", "SASL_SSL", login, "https://"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `<span title="The cluster's id">%s</span>`, c.id)
		}))
		_, err := guessedWeb(t.Context(), server.Listener.Addr().String(), Properties{"security.protocol": c.protocol, "sasl.jaas.config": c.jaas}, "own")
		if server.Close(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}
