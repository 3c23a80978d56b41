package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// writeLicenses writes the files that must accompany every copy of the binary.
func writeLicenses(dir string) error {
	text, err := thirdPartyLicenses()
	if err != nil {
		return err
	}
	return errors.Join(copyFiles(dir, "LICENSE", "NOTICE"), os.WriteFile(filepath.Join(dir, "THIRD_PARTY_LICENSES"), text, 0o644))
}

func copyFiles(dir string, names ...string) error {
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// linkedPackage is a package of another project in the binary.
type linkedPackage struct{ module, moduleDir, dir string }

// linkedPackages lists the packages for all platforms, sorted by module. Go itself counts as a module.
func linkedPackages() ([]linkedPackage, error) {
	const format = `{{if .Standard}}Go|{{.Root}}|{{.Root}}{{else if not .Module.Main}}{{.Module.Path}} {{.Module.Version}}|{{.Module.Dir}}|{{.Dir}}{{end}}`
	var lines []string
	for _, p := range platforms {
		cmd := exec.Command("go", "list", "-deps", "-f", format, "./cmd/gregor")
		cmd.Env, cmd.Stderr = append(os.Environ(), p.goEnv()...), os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		lines = append(lines, strings.Split(string(out), "\n")...)
	}
	slices.Sort(lines)
	var packages []linkedPackage
	for _, line := range slices.Compact(lines) {
		if f := strings.Split(line, "|"); len(f) == 3 {
			packages = append(packages, linkedPackage{f[0], f[1], f[2]})
		}
	}
	return packages, nil
}

var licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)(-.*|\.txt|\.md|\.golang)?$`)

// licenseFiles looks in the package's directory and in its parents up to the module's, because
// code that a module copied from elsewhere has its own license beside it.
func (p linkedPackage) licenseFiles() (files []string, _ error) {
	for dir := p.dir; strings.HasPrefix(dir, p.moduleDir); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() && licenseName.MatchString(e.Name()) {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no license file in %s", p.module, p.moduleDir)
	}
	return files, nil
}

func thirdPartyLicenses() ([]byte, error) {
	packages, err := linkedPackages()
	if err != nil {
		return nil, err
	}
	out := bytes.NewBufferString("The gregor binary contains the following software.\n")
	written := map[string]bool{}
	for _, p := range packages {
		files, err := p.licenseFiles()
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if written[file] {
				continue
			}
			written[file] = true
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			rule := strings.Repeat("=", 80)
			fmt.Fprintf(out, "\n%s\n%s: %s\n%s\n\n%s", rule, p.module, filepath.ToSlash(file[len(p.moduleDir)+1:]), rule, text)
		}
	}
	return out.Bytes(), nil
}
