package console

import (
	"strings"
	"testing"
)

func TestPasswordFormWarnsIfNoListenerTakesSCRAM(t *testing.T) {
	const warning = "No listener for clients of this broker takes SCRAM."
	site := newWorld(t, 1).site()
	shows(t, site, "/ui/access/user", warning)
	site.o.Logins.Mechanisms = []string{"SCRAM-SHA-512"}
	if strings.Contains(get(t, site, "/ui/access/user").Body.String(), warning) {
		t.Error("a warning although a mechanism logs in")
	}
}
