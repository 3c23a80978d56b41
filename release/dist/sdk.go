package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const (
	sdkSummary = "A real Kafka broker for each test, with fault injection"
	homepage   = "https://github.com/gregor-broker/gregor"
)

// platformBinary is gregor, built for a platform.
type platformBinary struct {
	platform
	path string
}

func (b platformBinary) entry() (entry, error) {
	data, err := os.ReadFile(b.path)
	return entry{b.executable("gregor"), data, true}, err
}

// sdk writes the packages of the folder sdk/, which carry the binary to Python, Node.js and the JVM.
//
// A package names only the platforms in binaries as its dependencies. For a dependency that is not
// among the files, npm and Maven would ask their registry, where a stranger could own the name.
type sdk struct {
	out      string
	version  string // see packageVersion
	built    time.Time
	binaries []platformBinary
	licenses []entry
	// classes is the directory with the compiled Java code. If it is empty, no jars are written.
	classes string
}

// newSDK prepares, in the directory work, all that is the same for every platform.
func newSDK(out, version, work string, jvm bool) (s sdk, err error) {
	s = sdk{out: out, version: packageVersion(version), built: time.Now()}
	licenses := filepath.Join(work, "licenses")
	if err := errors.Join(os.Mkdir(licenses, 0o755), writeLicenses(licenses)); err != nil {
		return s, err
	}
	if s.licenses, err = readEntries(licenses, "*"); err != nil {
		return s, err
	}
	if !jvm {
		fmt.Fprintln(os.Stderr, "dist: leaving out the packages for the JVM, which need Maven and a JDK")
		return s, nil
	}
	s.classes, err = compileJava(filepath.Join(work, "jvm"))
	return s, err
}

func (s sdk) write() error {
	if err := os.MkdirAll(s.out, 0o755); err != nil {
		return err
	}
	errs := []error{s.writeNpmMain()}
	if s.classes != "" {
		errs = append(errs, s.writeJUnitJar(), s.writeSpringJar())
	}
	for _, b := range s.binaries {
		program, err := b.entry()
		if err != nil {
			return err
		}
		errs = append(errs, s.writeWheel(b.platform, program), s.writeNpmPlatform(b.platform, program))
		if s.classes != "" {
			errs = append(errs, s.writeBinaryJar(b.platform, program))
		}
	}
	return errors.Join(errs...)
}

var notInPrerelease = regexp.MustCompile(`[^A-Za-z0-9]+`)

// packageVersion turns gregor's version into a semantic version for npm and Maven. The commit of a
// development version is dropped, because commits have no order.
func packageVersion(version string) string {
	version, _, _ = strings.Cut(version, "+")
	number, prerelease := "0.0.0", version
	if m := released.FindStringSubmatch(version); m != nil {
		number, prerelease = m[1], m[2]
	}
	return strings.TrimSuffix(number+"-"+strings.Trim(notInPrerelease.ReplaceAllString(prerelease, "."), "."), "-")
}

// buildVersion is the version for pip and npm, which keep what they have of a version. So each development build gets a higher one.
// Maven replaces an installed jar, and a POM that named an earlier build would silently stay with that build.
func (s sdk) buildVersion() string {
	if strings.HasSuffix(s.version, "-dev") {
		return s.version + "." + s.built.UTC().Format("20060102150405")
	}
	return s.version
}
