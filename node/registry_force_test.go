package node

import (
	"net/http"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

func TestForceNeedsTheRightToSetLevels(t *testing.T) { simulated(t, testForceNeedsTheRightToSetLevels) }

func testForceNeedsTheRightToSetLevels(t *testing.T) {
	const versions = "/subjects/s/versions"
	g := startGuarded(t, withRegistry)
	g.grant(topicRight(metadata.ACLWrite, "_schemas"))
	wantRegistry(t, g.node, "POST", versions+"?force=false", schemaBody{Schema: `"int"`}, http.StatusOK)
	for _, path := range []string{versions + "?force=true", "/contexts/./" + versions[1:] + "?force=1"} {
		wantRegistry(t, g.node, "POST", path, schemaBody{Schema: `"string"`}, http.StatusUnauthorized)
	}
	g.clear()
	g.grant(topicRight(metadata.ACLAlterConfigs, "_schemas"))
	wantRegistry(t, g.node, "POST", versions+"?force=true", schemaBody{Schema: `"string"`}, http.StatusUnauthorized)
	g.grant(topicRight(metadata.ACLWrite, "_schemas"))
	wantRegistry(t, g.node, "POST", versions+"?force=true", schemaBody{Schema: `"string"`}, http.StatusOK, `"version":2`)
}
