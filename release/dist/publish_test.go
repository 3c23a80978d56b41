package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// standInProgram plays docker and gh. It fails on the call that begins with $FAIL, and prints the calls that make something public.
const standInProgram = `#!/bin/sh
case "$*" in
"$FAIL"*) exit 1 ;;
login*) cat > /dev/null ;;
"release list"*) printf '%s\n' v1.9.0 v2.0.0-rc1 ;;
"release download"*)
	cd "$5" && touch gregor-images-amd64.tar.gz gregor-images-arm64.tar.gz && sha256sum ./* > SHA256SUMS
	[ "$FAIL" != checksum ] || echo changed > gregor-images-arm64.tar.gz ;;
push*) echo "${3##*/}" ;;
"manifest push"*) echo "${4##*/}" ;;
"release edit"*) echo "release $5" ;;
esac
`

func TestOrderOfPublishing(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("releases are published from Linux")
	}
	bin := t.TempDir()
	for _, name := range []string{"docker", "gh"} {
		must(t, os.WriteFile(filepath.Join(bin, name), []byte(standInProgram), 0o755))
	}
	const images = "g:V-amd64 g:V-arm64 g-drop-in:V-amd64 g-drop-in:V-arm64 g:V g-drop-in:V"
	for _, c := range []struct{ version, fail, public string }{
		{"1.10.0", "nothing", images + " release --latest=true g:latest g-drop-in:latest"},
		{"1.8.1", "nothing", images + " release --latest=false"},
		{"2.0.0-rc2", "nothing", images + " release --latest=false"},
		{"1.10.0", "release download", ""},
		{"1.10.0", "checksum", ""},
		{"1.10.0", "image inspect registry.invalid/g:1.10.0-arm64", ""},
		{"1.10.0", "release list", ""},
		{"1.10.0", "push --quiet registry.invalid/g-drop-in", "g:V-amd64 g:V-arm64"},
		{"1.10.0", "release edit", images},
	} {
		cmd := exec.Command("../../release/publish.sh", c.version, "registry.invalid/g")
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "FAIL=" + c.fail, "REGISTRY_USER=u", "REGISTRY_PASSWORD=p", "GH_TOKEN=t"}
		out, err := cmd.Output()
		public := strings.ReplaceAll(strings.Join(strings.Fields(string(out)), " "), c.version, "V")
		if public != c.public || (err == nil) != (c.fail == "nothing") {
			t.Errorf("%s, if %s fails: %q, %v; want %q", c.version, c.fail, public, err, c.public)
		}
	}
}

// The Go of go.mod has no patches, and is too old for some tools. The jobs for other systems take the newest Go.
func TestWorkflowsInstallTheCurrentGo(t *testing.T) {
	workflows, err := readEntries("../../.github/workflows", "*.yml")
	must(t, err)
	dockerfile, err := os.ReadFile("../../Dockerfile")
	must(t, err)
	_, rest, _ := strings.Cut(string(dockerfile), "ARG GO_VERSION=")
	version, _, _ := strings.Cut(rest, "\n")
	want := `go-version: "` + version + `" check-latest: true`
	for _, w := range workflows {
		text := strings.Join(strings.Fields(string(w.data)), " ")
		if strings.Count(text, "actions/setup-go@") != strings.Count(text, want)+strings.Count(text, "go-version: stable") {
			t.Errorf("%s installs Go without %s", w.name, want)
		}
	}
}
