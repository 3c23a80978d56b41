// Command dist builds the release artifacts: static binaries for Linux, macOS and Windows, Debian
// packages, the packages for Python, Node.js and the JVM, shell completion, the manual, licenses, and
// SHA256SUMS over all of them. It runs at the root of the module. Only the JVM's packages need more than Go.
//
//	go run ./release/dist -out dist -version 1.2.3
package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	out := flag.String("out", "dist", "the directory to write to, which is made anew")
	version := flag.String("version", "", "the version of the release (default: the development version)")
	only := flag.String("only", "", "platforms, separated by blanks or commas, such as linux/amd64 (default: all)")
	docs := flag.String("docs", "", "only write the manual and the licenses to this directory, for an image")
	pack := flag.String("pack", "", "only write the packages for Python, Node.js and the JVM, with this gregor binary for this machine")
	jvm := flag.Bool("jvm", true, "write the packages for the JVM, which needs Maven and a JDK")
	flag.Parse()
	var err error
	switch {
	case *docs != "":
		err = writeDocs(*docs, *version)
	case *pack != "":
		err = packOne(*out, *pack, *jvm)
	default:
		err = dist(*out, *version, *only, *jvm)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func dist(out, version, only string, jvm bool) error {
	chosen, err := choosePlatforms(only)
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(out), os.MkdirAll(filepath.Join(out, "completion"), 0o755)); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "gregor-dist")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	built, err := askBinary(filepath.Join(work, "gregor"), filepath.Join(out, "completion"))
	if err != nil {
		return err
	}
	version = cmp.Or(version, built)
	docs := filepath.Join(work, "doc")
	if err := errors.Join(writeDocs(docs, version), writeLicenses(out)); err != nil {
		return err
	}
	if err := packDocs(out, docs); err != nil {
		return err
	}
	packages, err := newSDK(filepath.Join(out, "sdk"), version, work, jvm) // fails before the long builds
	if err != nil {
		return err
	}
	for _, p := range chosen {
		path := filepath.Join(out, p.executable("gregor-"+p.name()))
		if err := run(p.goEnv(), "build", "-trimpath", "-ldflags", "-s -w -X main.version="+version, "-o", path, "./cmd/gregor"); err != nil {
			return err
		}
		packages.binaries = append(packages.binaries, platformBinary{p, path})
		if p.system != "linux" {
			continue
		}
		if err := writeDeb(out, work, docs, version, p); err != nil {
			return err
		}
	}
	if err := packages.write(); err != nil {
		return err
	}
	return writeSums(out)
}

// packOne writes the packages of sdk/ for a binary that runs on this machine.
func packOne(out, path string, jvm bool) error {
	built, err := identify(path)
	if err != nil {
		return err
	}
	p, err := findPlatform(built.Platform)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "gregor-dist")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	packages, err := newSDK(out, built.Version, work, jvm)
	if err != nil {
		return err
	}
	packages.binaries = []platformBinary{{p, path}}
	if err := os.RemoveAll(out); err != nil {
		return err
	}
	return packages.write()
}

// askBinary builds gregor for this machine, has it write its completion scripts, and returns its version.
func askBinary(binary, completionDir string) (version string, _ error) {
	if err := run([]string{"CGO_ENABLED=0"}, "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, "./cmd/gregor"); err != nil {
		return "", err
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script, err := exec.Command(binary, "completion", shell).Output()
		if err != nil {
			return "", fmt.Errorf("completion for %s: %w", shell, err)
		}
		if err := os.WriteFile(filepath.Join(completionDir, "gregor."+shell), script, 0o644); err != nil {
			return "", err
		}
	}
	built, err := identify(binary)
	return built.Version, err
}

type identity struct{ Version, Platform string }

func identify(binary string) (printed identity, _ error) {
	out, err := exec.Command(binary, "version", "--json").Output()
	if err != nil {
		return printed, fmt.Errorf("gregor version: %w", err)
	}
	err = json.Unmarshal(out, &printed)
	return printed, err
}

// run runs the go command.
func run(env []string, args ...string) error {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s: %w", args[0], err)
	}
	return nil
}

// writeSums writes SHA256SUMS, which sha256sum -c and shasum -c read.
func writeSums(out string) error {
	var sums strings.Builder
	err := filepath.WalkDir(out, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		h := sha256.New()
		if _, err := io.Copy(h, f); err != nil {
			return err
		}
		name, err := filepath.Rel(out, path)
		fmt.Fprintf(&sums, "%x  %s\n", h.Sum(nil), filepath.ToSlash(name))
		return err
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, "SHA256SUMS"), []byte(sums.String()), 0o644)
}
