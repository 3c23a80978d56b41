package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestDebianVersion(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for described, want := range map[string]string{
		"v1.2.3": "1.2.3", "1.2.3": "1.2.3", "v1.2.3-rc1": "1.2.3~rc1", "v1.2.3-4-gabcdef0": "1.2.3+4.gabcdef0",
		"v1.2.3-4-gabcdef0-dirty": "1.2.3+4.gabcdef0.dirty", "abcdef0": "0~20260102030405.abcdef0", "devel": "0~20260102030405.devel",
		"0.4.0-dev": "0.4.0~dev.20260102030405", "0.4.0-dev+abcdef0.dirty": "0.4.0~dev.20260102030405+abcdef0.dirty",
	} {
		if got := debianVersion(described, now); got != want {
			t.Errorf("%s: %s, want %s", described, got, want)
		}
	}
}

func TestDocsHavePicturesAndLicenses(t *testing.T) {
	testutil.OnlyInFull(t, "it lists the dependencies for every system")
	t.Chdir(filepath.Join("..", ".."))
	dir := t.TempDir()
	if err := writeDocs(dir, ""); err != nil {
		t.Fatal(err)
	}
	checkDocs(t, dir)
}

func checkDocs(t *testing.T, dir string) {
	t.Helper()
	for name, parts := range map[string][]string{
		"LICENSE": {"Apache License"}, "NOTICE": {"Apache Kafka"}, "CHANGELOG.md": {"0.3.0"}, "SECURITY.md": {"vulnerability"},
		"docs/console.md": {"console/records-light.png"}, "docs/console/records-light.png": {"PNG"},
		"THIRD_PARTY_LICENSES": {
			"\nGo: LICENSE\n", "\ngo.etcd.io/etcd/server/v3 v", "\ngithub.com/twmb/franz-go v", ": NOTICE\n",
			"\ngithub.com/minio/minio-go/v7 v", ": LICENSE.Golang\n",
		},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		for _, part := range parts {
			if err != nil || !strings.Contains(string(text), part) {
				t.Errorf("%s lacks %q: %v", name, part, err)
			}
		}
	}
}

func TestModuleWithoutLicenseIsAnError(t *testing.T) {
	dir := t.TempDir()
	if files, err := (linkedPackage{"example.com/m v1.0.0", dir, dir}).licenseFiles(); err == nil {
		t.Errorf("found %v", files)
	}
}

// TestPackage installs the package into a directory and runs there, as somebody who is not
// root, what its service runs.
func TestPackage(t *testing.T) {
	testutil.OnlyInFull(t, "it builds the binary and the packager")
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		t.Skip("chroot needs root on Linux") // make release installs the package in a container, for any user
	}
	t.Chdir(filepath.Join("..", ".."))
	out, root := t.TempDir(), t.TempDir()
	if err := dist(out, "v1.2.3", "linux/"+runtime.GOARCH, false); err != nil {
		t.Fatal(err)
	}
	verify := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
	verify.Dir = out
	if report, err := verify.CombinedOutput(); err != nil || strings.Count(string(report), ": OK\n") != 12 {
		t.Errorf("%v: %s", err, report)
	}

	for _, dir := range []string{"var/lib/dpkg/info", "var/lib/dpkg/updates", "var/lib/gregor"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"var/lib/dpkg/status": "", "etc/hosts": "127.0.0.1 localhost\n"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	dpkg := func(args ...string) {
		t.Helper()
		args = append([]string{"--root=" + root, "--force-script-chrootless", "--force-depends"}, args...)
		if report, err := exec.Command("dpkg", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, report)
		}
	}
	dpkg("--install", filepath.Join(out, "gregor_1.2.3_"+runtime.GOARCH+".deb"))

	checkDocs(t, filepath.Join(root, "usr/share/doc/gregor"))

	if _, err := os.Stat(filepath.Join(root, "usr/share/doc/gregor/changelog.gz")); err != nil {
		t.Error(err)
	}

	const nobody = 65534
	data := filepath.Join(root, "var/lib/gregor")
	if err := os.Chown(data, nobody, nobody); err != nil { // as systemd does for the service's user
		t.Fatal(err)
	}
	service := func(key string) *exec.Cmd {
		t.Helper()
		unit, err := os.ReadFile(filepath.Join(root, "usr/lib/systemd/system/gregor.service"))
		if err != nil {
			t.Fatal(err)
		}
		_, rest, ok := strings.Cut(string(unit), "\n"+key+"=")
		if !ok {
			t.Fatalf("the unit has no %s", key)
		}
		line, _, _ := strings.Cut(rest, "\n")
		words := strings.Fields(line)
		cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
		cmd.Dir = "/var/lib/gregor"
		cmd.Env = []string{"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", "KAFKA_HTTP_ADDRESS=127.0.0.1:0"} // others may have the ports of the file
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		return cmd
	}
	if report, err := service("ExecStartPre").CombinedOutput(); err != nil || !strings.Contains(string(report), "\nlog.dirs=/var/lib/gregor\n") {
		t.Fatalf("%v: %s", err, report)
	}
	broker := service("ExecStart")
	log, err := broker.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := broker.Start(); err != nil {
		t.Fatal(err)
	}
	ready := false
	said := ""
	for lines := bufio.NewScanner(log); lines.Scan(); {
		said += lines.Text() + "\n"
		var event struct{ Message, Version string }
		if json.Unmarshal(lines.Bytes(), &event) == nil && event.Message == "ready" {
			ready = event.Version == "v1.2.3"
			if err := broker.Process.Signal(syscall.SIGTERM); err != nil {
				t.Error(err)
			}
		}
	}
	if err := broker.Wait(); err != nil || !ready {
		t.Errorf("%v\n%s", err, said)
	}

	dpkg("--purge", "gregor")
	if _, err := os.Stat(filepath.Join(data, "meta.properties")); err != nil {
		t.Errorf("the records went with the package: %v", err)
	}
}
