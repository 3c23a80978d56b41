package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
)

// TestPackagedConfiguration reads the file that the package installs, as it is and with
// each of its examples.
func TestPackagedConfiguration(t *testing.T) {
	path := filepath.Join("..", "..", "release", "packaging", "server.properties")
	if _, warnings, err := image.ReadConfig(path, nil, nil); err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	examples := 0
	for line := range strings.Lines(string(data)) {
		key, value, ok := strings.Cut(strings.TrimSpace(strings.TrimPrefix(line, "#")), "=")
		if !ok || strings.Contains(key, " ") {
			continue
		}
		examples++
		if _, err := config.ParseBroker(key, value); err != nil {
			t.Error(err)
		}
	}
	if examples < 15 {
		t.Errorf("only %d examples", examples)
	}
}
