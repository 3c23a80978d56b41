package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestRuleThatCannotMatchIsAcceptedWithAWarning(t *testing.T) {
	t.Parallel()
	const reason = "Fetch names no group"
	p := startWith(t, "listeners=PLAINTEXT://127.0.0.1:0", "metadata.store=memory", "testing.enable=true")
	resp, err := http.Post("http://"+p.http+"/test/faults", "application/json", strings.NewReader(`{"api": "Fetch", "group": "billing", "close": true}`))
	if body := responseBody(t, resp, err); resp.StatusCode != http.StatusCreated || !strings.Contains(body, `"warning"`) || !strings.Contains(body, reason) {
		t.Errorf("status %d: %s", resp.StatusCode, body)
	}
	if log := p.stop(); !strings.Contains(log, reason) {
		t.Errorf("the log lacks the warning:\n%s", log)
	}
}
