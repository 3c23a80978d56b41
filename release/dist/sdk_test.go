package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPackageVersions(t *testing.T) {
	for version, want := range map[string][2]string{
		"v1.2.3": {"1.2.3", "1.2.3"}, "1.2.3-rc1": {"1.2.3-rc1", "1.2.3rc1"}, "1.2.3-beta.2": {"1.2.3-beta.2", "1.2.3b2"},
		"0.4.0-dev+abcdef0.dirty": {"0.4.0-dev", "0.4.0.dev0"}, "1.2.3-dirty": {"1.2.3-dirty", "1.2.3.dev0+dirty"},
		"v1.2.3-4-gABC": {"1.2.3-4.gABC", "1.2.3.dev0+4.gabc"}, "<devel>": {"0.0.0-devel", "0.0.0.dev0+devel"},
	} {
		if got := [2]string{packageVersion(version), pythonVersion(packageVersion(version))}; got != want {
			t.Errorf("%s: %q, want %q", version, got, want)
		}
	}
}

func TestEachDevelopmentBuildHasItsOwnVersion(t *testing.T) {
	s := sdk{version: packageVersion("0.4.0-dev+abcdef0"), built: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	if npm := s.buildVersion(); npm != "0.4.0-dev.20260102030405" || pythonVersion(npm) != "0.4.0.dev20260102030405" {
		t.Errorf("%s and %s", npm, pythonVersion(npm))
	}
}

// standIns writes the packages with small files in place of binaries, classes and licenses.
func standIns(t *testing.T, chosen []platform) (out string) {
	t.Helper()
	s := sdk{out: t.TempDir(), version: "1.2.3-rc1", classes: t.TempDir()}
	for _, name := range []string{"LICENSE", "NOTICE", "THIRD_PARTY_LICENSES"} {
		s.licenses = append(s.licenses, entry{name: name, data: []byte(name)})
	}
	must(t, os.WriteFile(filepath.Join(s.classes, "Broker.class"), []byte("class"), 0o644))
	must(t, os.MkdirAll(filepath.Join(s.classes, springPackage), 0o755))
	must(t, os.WriteFile(filepath.Join(s.classes, springPackage, "Installer.class"), []byte("adapter"), 0o644))
	for _, p := range chosen {
		path := filepath.Join(t.TempDir(), "binary")
		must(t, os.WriteFile(path, []byte("for "+p.name()), 0o644))
		s.binaries = append(s.binaries, platformBinary{p, path})
	}
	must(t, s.write())
	return s.out
}

func TestPackagesForAllPlatforms(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	out := standIns(t, platforms)
	if files, _ := os.ReadDir(out); len(files) != 18 {
		t.Errorf("want three files for each platform, and three main packages: %v", files)
	}
	main := openArchive(t, out, "gregor-broker-1.2.3-rc1.tgz", "package/")
	main.has("package/cli.js", "#!/usr/bin/env node", 0o755)
	main.has("package/broker.js", "module.exports", 0o644)
	main.has("package/index.d.ts", "export function start", 0o644)
	junit := openArchive(t, out, "gregor-junit-1.2.3-rc1.jar", "META-INF/")
	junit.has("Broker.class", "class", 0o644)
	spring := openArchive(t, out, "gregor-spring-1.2.3-rc1.jar", "META-INF/")
	spring.has(springPackage+"/Installer.class", "adapter", 0o644)
	if _, found := junit.files[springPackage+"/Installer.class"]; found {
		t.Error("gregor-junit has the adapter for Spring")
	}
	if got := spring.pom("gregor-spring").Dependency; got != junit.pom("gregor-junit").coordinates {
		t.Errorf("gregor-spring depends on %+v", got)
	}

	for _, want := range []struct{ name, program, wheelTags, npmOS, npmCPU, mavenOS string }{
		{"linux-amd64", "gregor", "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64", "linux", "x64", "linux amd64"},
		{"linux-arm64", "gregor", "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64", "linux", "arm64", "linux aarch64"},
		{"darwin-amd64", "gregor", "macosx_12_0_x86_64", "darwin", "x64", "mac x86_64"},
		{"darwin-arm64", "gregor", "macosx_12_0_arm64", "darwin", "arm64", "mac aarch64"},
		{"windows-amd64", "gregor.exe", "win_amd64", "win32", "x64", "windows amd64"},
	} {
		const info = "gregor_broker-1.2.3rc1.dist-info/"
		wheel := openArchive(t, out, "gregor_broker-1.2.3rc1-py3-none-"+want.wheelTags+".whl", info+"licenses/")
		wheel.has("gregor_broker/bin/"+want.program, "for "+want.name, 0o755)
		wheel.has("gregor_broker/py.typed", "", 0o644)
		wheel.has("gregor_broker/pytest_plugin.py", "def gregor(", 0o644)
		wheel.has(info+"METADATA", "\nName: gregor-broker\nVersion: 1.2.3rc1\n", 0o644)
		for tag := range strings.SplitSeq(want.wheelTags, ".") {
			wheel.has(info+"WHEEL", "\nTag: py3-none-"+tag+"\n", 0o644)
		}
		for name, file := range wheel.files {
			sum := sha256.Sum256([]byte(file.text))
			line := fmt.Sprintf("%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(file.text))
			if name == info+"RECORD" {
				line = name + ",,\n"
			}
			wheel.has(info+"RECORD", line, 0o644)
		}

		npm := openArchive(t, out, "gregor-broker-"+want.npmOS+"-"+want.npmCPU+"-1.2.3-rc1.tgz", "package/")
		npm.has("package/bin/"+want.program, "for "+want.name, 0o755)
		m := npm.manifest()
		if !slices.Equal(m.OS, []string{want.npmOS}) || !slices.Equal(m.CPU, []string{want.npmCPU}) ||
			m.Name != "@gregor-broker/"+want.npmOS+"-"+want.npmCPU || main.manifest().OptionalDependencies[m.Name] != m.Version {
			t.Errorf("%s: %+v does not fit %+v", want.name, m, main.manifest())
		}

		artifact := "gregor-binary-" + want.name
		jar := openArchive(t, out, artifact+"-1.2.3-rc1.jar", "META-INF/")
		jar.has("gregor-binary/"+want.name+"/"+want.program, "for "+want.name, 0o755)
		if got := junit.profiles()[want.mavenOS]; got != jar.pom(artifact).coordinates || got.Artifact != artifact {
			t.Errorf("on %s, Maven adds %+v", want.mavenOS, got)
		}
	}
}

// A dependency without a file would send npm and Maven to their registries.
func TestPackagesNameOnlyWhatWasBuilt(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	out := standIns(t, platforms[:1])
	optional := openArchive(t, out, "gregor-broker-1.2.3-rc1.tgz", "package/").manifest().OptionalDependencies
	if !maps.Equal(optional, map[string]string{"@gregor-broker/linux-x64": "1.2.3-rc1"}) {
		t.Errorf("optional dependencies: %v", optional)
	}
	if profiles := openArchive(t, out, "gregor-junit-1.2.3-rc1.jar", "META-INF/").profiles(); len(profiles) != 1 {
		t.Errorf("profiles: %v", profiles)
	}
}

func TestMissingSourcesAreAnError(t *testing.T) {
	if entries, err := readEntries(t.TempDir(), "*.class"); err == nil {
		t.Errorf("found %v", entries)
	}
}

type archive struct {
	t     *testing.T
	name  string
	files map[string]archivedFile
}

type archivedFile struct {
	text string
	mode fs.FileMode
}

// openArchive also checks that the licenses are in licenseDir.
func openArchive(t *testing.T, dir, name, licenseDir string) archive {
	t.Helper()
	a := archive{t, name, map[string]archivedFile{}}
	add := func(name string, mode fs.FileMode, r io.Reader) {
		text, err := io.ReadAll(r)
		must(t, err)
		a.files[name] = archivedFile{string(text), mode}
	}
	if strings.HasSuffix(name, ".tgz") {
		file, err := os.Open(filepath.Join(dir, name))
		must(t, err)
		defer file.Close()
		plain, err := gzip.NewReader(file)
		must(t, err)
		r := tar.NewReader(plain)
		for header, err := r.Next(); err != io.EOF; header, err = r.Next() {
			must(t, err)
			add(header.Name, header.FileInfo().Mode(), r)
		}
	} else {
		r, err := zip.OpenReader(filepath.Join(dir, name))
		must(t, err)
		defer r.Close()
		for _, file := range r.File {
			content, err := file.Open()
			must(t, err)
			add(file.Name, file.Mode(), content)
		}
	}
	for _, license := range []string{"LICENSE", "NOTICE", "THIRD_PARTY_LICENSES"} {
		a.has(licenseDir+license, license, 0o644)
	}
	return a
}

func (a archive) has(name, part string, mode fs.FileMode) {
	a.t.Helper()
	if file := a.files[name]; file.mode != mode || !strings.Contains(file.text, part) {
		a.t.Errorf("%s: want %s with mode %v and %q, got %v and %.200q", a.name, name, mode, part, file.mode, file.text)
	}
}

func (a archive) manifest() (m struct {
	Name, Version        string
	OS, CPU              []string
	OptionalDependencies map[string]string
},
) {
	must(a.t, json.Unmarshal([]byte(a.files["package/package.json"].text), &m))
	return m
}

type coordinates struct {
	Group    string `xml:"groupId"`
	Artifact string `xml:"artifactId"`
	Version  string `xml:"version"`
}

type pom struct {
	coordinates
	Dependency coordinates `xml:"dependencies>dependency"`
	Profiles   []struct {
		Name       string      `xml:"activation>os>name"`
		Family     string      `xml:"activation>os>family"`
		Arch       string      `xml:"activation>os>arch"`
		Dependency coordinates `xml:"dependencies>dependency"`
	} `xml:"profiles>profile"`
}

func (a archive) pom(artifact string) (p pom) {
	must(a.t, xml.Unmarshal([]byte(a.files["META-INF/maven/io.github.gregor-broker/"+artifact+"/pom.xml"].text), &p))
	return p
}

// profiles maps the system and the architecture to the dependency that the JUnit extension has there.
func (a archive) profiles() map[string]coordinates {
	profiles := map[string]coordinates{}
	for _, p := range a.pom("gregor-junit").Profiles {
		profiles[p.Name+p.Family+" "+p.Arch] = p.Dependency
	}
	return profiles
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
