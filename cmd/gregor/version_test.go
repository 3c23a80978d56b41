package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/metadata"
)

func TestVersionOfModule(t *testing.T) {
	for recorded, want := range map[string]string{
		"": nextVersion, "(devel)": nextVersion, "v0.4.0": "0.4.0", "v0.4.0-rc1": "0.4.0-rc1", "v0.4.0+dirty": "0.4.0+dirty",
		"v0.0.0-20260102030405-abcdef012345":         nextVersion + "+abcdef0",
		"v0.3.1-0.20260102030405-abcdef012345+dirty": nextVersion + "+abcdef0.dirty",
	} {
		if got := versionOfModule(recorded); got != want {
			t.Errorf("%q: %s, want %s", recorded, got, want)
		}
	}
}

func TestChartHasTheNextVersion(t *testing.T) {
	chart, err := textfile.Read("../../charts/gregor/Chart.yaml")
	if err != nil || !strings.Contains(chart, "\nversion: "+nextVersion+"\n") {
		t.Errorf("Chart.yaml should have version %s: %v", nextVersion, err)
	}
}

func TestNodesAnnounceTheReleaseOfTheVersion(t *testing.T) {
	if want := fmt.Sprintf("0.%d.", metadata.Release); !strings.HasPrefix(nextVersion, want) {
		t.Errorf("nextVersion is %s, but metadata.Release stands for %sx", nextVersion, want)
	}
}
