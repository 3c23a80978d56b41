package lint

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

var compatMarker = regexp.MustCompile(`COMPAT\(0\.(\d+)`)

// hasExpiredMarker reports whether a line marks code for a release that is older than the one before release.
func hasExpiredMarker(line string, release int) bool {
	return slices.ContainsFunc(compatMarker.FindAllStringSubmatch(line, -1), func(marker []string) bool {
		last, err := strconv.Atoi(marker[1])
		return err != nil || last < release-1
	})
}

func TestNoCodeForReleasesBeforeThePreviousOne(t *testing.T) {
	// This file always matches, so that git does not fail for lack of a match.
	for line := range strings.Lines(git(t, "grep", "--untracked", "-nIF", "COMPAT(")) {
		if !strings.HasPrefix(line, "internal/lint/compat_test.go:") && hasExpiredMarker(line, metadata.Release) {
			t.Errorf("%s\nNo cluster has nodes before 0.%d.0: delete this code. If it still has a purpose, replace the marker by that reason, "+
				"or by STORED for stored data. See \"Code for older releases\" in design/releases.md.", strings.TrimSpace(line), metadata.Release-1)
		}
	}
}

func TestExpiredMarkersAreFound(t *testing.T) {
	for line, want := range map[string]bool{
		"// COMPAT(0.9)": true, "// COMPAT(0.9.0)": true, "// COMPAT(0.10) COMPAT(0.1)": true,
		"// COMPAT(0.10)": false, "// COMPAT(0.11)": false, "// STORED(0.4)": false,
	} {
		if got := hasExpiredMarker(line, 11); got != want {
			t.Errorf("%s: expired in release 11: %t", line, got)
		}
	}
}
