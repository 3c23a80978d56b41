package console

import (
	"context"
	"net/http"
	"strings"
	"testing"
)

// oneSubject is a registry with one version of the subject s.
type oneSubject struct{ Schemas }

func (oneSubject) Ask(_ context.Context, _ Viewer, _, path string, _ []byte) (int, []byte) {
	switch path {
	case "/subjects":
		return http.StatusOK, []byte(`["s"]`)
	case "/subjects/s/versions":
		return http.StatusOK, []byte(`[1]`)
	}
	return http.StatusOK, []byte(`{"version":1,"id":1,"schema":"\"int\""}`)
}

func TestNoChangeOfSchemasIsOfferedWhereTheRegistryIsOff(t *testing.T) {
	for _, off := range []bool{false, true} {
		site := newWorld(t, 1).site()
		site.o.Schemas, site.o.RegistryOff = oneSubject{}, off
		for path, changes := range map[string][]string{
			"/ui/schemas":          {"/ui/new-schema", "/ui/schemas/level"},
			"/ui/schema?subject=s": {"/ui/new-schema", "/ui/schema/level", "/ui/schema/delete"},
		} {
			page := get(t, site, path)
			for _, change := range changes {
				if page.Code != http.StatusOK || strings.Contains(page.Body.String(), change) == off {
					t.Errorf("off: %v: %s answers %d, and is wrong about %s", off, path, page.Code, change)
				}
			}
		}
	}
}
