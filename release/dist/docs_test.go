package main

import (
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

func TestManualWorksWithoutAClone(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	files, err := manual("1.2.3")
	must(t, err)
	installed := fstest.MapFS{}
	for _, e := range files {
		installed[e.name] = &fstest.MapFile{Data: e.data}
	}
	link := regexp.MustCompile(`(?:\]\(|src="|srcset=")([^#)"\s]+)`)
	for _, e := range files {
		if path.Ext(e.name) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(string(e.data), -1) {
			if _, err := installed.Stat(path.Join(path.Dir(e.name), m[1])); err != nil && !strings.Contains(m[1], ":") {
				t.Errorf("%s links to %s, which is not installed", e.name, m[1])
			}
		}
	}
	for name, part := range map[string]string{
		"README.md": "](" + homepage + "/blob/v1.2.3/", "docker-compose.yml": "image: gregor",
		"release/monitoring/alerts.yaml": "alert:", "release/monitoring/grafana.json": "panels",
		"docs/reference/limits.md": "](../guarantees.md)", "CHANGELOG.md": "](changelog/0.7.0.md)",
	} {
		if text, err := installed.ReadFile(name); !strings.Contains(string(text), part) {
			t.Errorf("%s lacks %q: %v", name, part, err)
		}
	}
}
