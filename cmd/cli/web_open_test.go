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

func TestOnlyARequestWithoutALoginGoesOnToTheLocalPort(t *testing.T) {
	t.Parallel()
	responding := func(status int) *Web {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		w, err := NewWeb(server.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	for status, repeated := range map[int]bool{http.StatusUnauthorized: true, http.StatusForbidden: false, http.StatusInternalServerError: false} {
		w := responding(status)
		w.local = responding(http.StatusNoContent)
		if err := w.Do(t.Context(), http.MethodPost, "/", nil, nil); (err == nil) != repeated {
			t.Errorf("%d: %v", status, err)
		}
	}
}
