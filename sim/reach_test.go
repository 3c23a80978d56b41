package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReachNamesFunctionsAndReasons(t *testing.T) {
	const source = `package storage

func (l *Log) roll() {
	if l.full {
		l.a()
		l.b()
	}
}

func trim() {
	cut()
}
`
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "storage"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "storage", "log.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	blocks := parseProfile("mode: set\n" +
		modulePath + "storage/log.go:10.13,12.2 1 0\n" +
		modulePath + "storage/log.go:3.22,4.12 1 1\n" +
		modulePath + "storage/log.go:4.12,7.3 2 0\n" +
		modulePath + "sim/internal/play/main.go:1.1,2.2 9 0\n")
	var out strings.Builder
	if err := printUnreached(&out, root, blocks, parseReasons("# a\tb\tc\nstorage/*.go\tro* gone\tdisks have no size\n")); err != nil {
		t.Fatal(err)
	}
	printShares(&out, blocks)
	const want = `storage/log.go:4 roll (2): disks have no size
storage/log.go:10 trim (1)
unused row of unreached.tsv: storage/*.go gone
 25.0 %      1 of     4 statements  storage
 25.0 %      1 of     4 statements  storage/...
 25.0 %      1 of     4 statements  total
`
	if out.String() != want {
		t.Errorf("got\n%s", &out)
	}
}

func TestEveryRowOfReasonsHasThreeColumns(t *testing.T) {
	for line := range strings.Lines(reasonTable) {
		if !strings.HasPrefix(line, "#") && len(parseReasons(line)) == 0 {
			t.Errorf("unreached.tsv: %q", line)
		}
	}
}
