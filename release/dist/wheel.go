package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const wheelEntryPoints = `[console_scripts]
gregor = gregor_broker.__main__:main

[pytest11]
gregor = gregor_broker.pytest_plugin
`

func (s sdk) writeWheel(p platform, program entry) error {
	sources, err := readEntries("sdk/python/gregor_broker", "*.py", "py.typed")
	if err != nil {
		return err
	}
	version := pythonVersion(s.buildVersion())
	metadata := "Metadata-Version: 2.4\nName: gregor-broker\nVersion: " + version + "\nSummary: " + sdkSummary +
		"\nProject-URL: Homepage, " + homepage + "\nRequires-Python: >=3.10\n" +
		"Classifier: Framework :: Pytest\nClassifier: Typing :: Typed\nLicense-Expression: Apache-2.0\n"
	for _, license := range s.licenses {
		metadata += "License-File: " + license.name + "\n"
	}
	wheel := "Wheel-Version: 1.0\nGenerator: gregor\nRoot-Is-Purelib: false\n"
	for _, tag := range p.wheelTags {
		wheel += "Tag: py3-none-" + tag + "\n"
	}
	name := "gregor_broker-" + version
	info := name + ".dist-info"
	entries := slices.Concat(
		below("gregor_broker", sources), below("gregor_broker/bin", []entry{program}), below(info+"/licenses", s.licenses),
		below(info, []entry{
			{name: "METADATA", data: []byte(metadata)},
			{name: "WHEEL", data: []byte(wheel)},
			{name: "entry_points.txt", data: []byte(wheelEntryPoints)},
		}),
	)
	var record []byte
	for _, e := range entries {
		sum := sha256.Sum256(e.data)
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", e.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(e.data))
	}
	entries = append(entries, entry{name: info + "/RECORD", data: append(record, info+"/RECORD,,\n"...)})
	return writeZip(filepath.Join(s.out, name+"-py3-none-"+strings.Join(p.wheelTags, ".")+".whl"), entries)
}

var pythonPrerelease = regexp.MustCompile(`^(?:(a)(?:lpha)?|(b)(?:eta)?|(rc))\.?(\d+)$`)

// pythonVersion turns a result of packageVersion into the normal form of PEP 440.
func pythonVersion(version string) string {
	number, prerelease, _ := strings.Cut(version, "-")
	switch m := pythonPrerelease.FindStringSubmatch(prerelease); {
	case prerelease == "":
		return number
	case prerelease == "dev":
		return number + ".dev0"
	case strings.HasPrefix(prerelease, "dev.") && strings.Trim(prerelease[len("dev."):], "0123456789") == "":
		return number + ".dev" + prerelease[len("dev."):]
	case m != nil:
		return number + strings.Join(m[1:], "")
	}
	return number + ".dev0+" + strings.ToLower(prerelease)
}
