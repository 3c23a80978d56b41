package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const npmSources = "sdk/node/package"

func (p platform) npmName() string { return "@gregor-broker/" + p.npmOS + "-" + p.npmCPU }

func (s sdk) writeNpmMain() error {
	sources, err := readEntries(npmSources, "*.js", "*.d.ts")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(npmSources + "/package.json")
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage // raw, because the order of the conditions in "exports" matters
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	optional := map[string]string{}
	for _, b := range s.binaries {
		optional[b.npmName()] = s.buildVersion()
	}
	manifest := map[string]any{"optionalDependencies": optional}
	for key, value := range fields {
		manifest[key] = value
	}
	return s.writeNpm("gregor-broker", manifest, sources)
}

func (s sdk) writeNpmPlatform(p platform, program entry) error {
	return s.writeNpm(p.npmName(), map[string]any{
		"description": "The binary of gregor-broker for " + p.npmOS + " on " + p.npmCPU, "license": "Apache-2.0", "homepage": homepage,
		"os": []string{p.npmOS}, "cpu": []string{p.npmCPU},
		"preferUnplugged": true, // Yarn would otherwise keep the binary inside a zip file
	}, below("bin", []entry{program}))
}

// writeNpm names the file as npm pack does.
func (s sdk) writeNpm(name string, manifest map[string]any, files []entry) error {
	manifest["name"], manifest["version"] = name, s.buildVersion()
	text, err := json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	file := strings.NewReplacer("@", "", "/", "-").Replace(name) + "-" + s.buildVersion() + ".tgz"
	entries := slices.Concat([]entry{{name: "package.json", data: text}}, files, s.licenses)
	return writeTgz(filepath.Join(s.out, file), below("package", entries))
}
