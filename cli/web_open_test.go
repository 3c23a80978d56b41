package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAddressWithoutSchemeFallsBackToHTTPOnlyOnLoopback(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	props := Properties{"security.protocol": "SASL_SSL", "sasl.jaas.config": `PlainLoginModule required username="ann" password="pw";`}
	for host, want := range map[string]string{"127.0.0.1": "<nil>", "0.0.0.0": "asks for TLS"} { // both reach the server
		address := strings.Replace(server.Listener.Addr().String(), "127.0.0.1", host, 1)
		if _, err := (&Session{Err: io.Discard}).OpenWebAt(t.Context(), address, props, ServersUnnamed); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", host, err)
		}
	}
}
