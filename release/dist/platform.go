package main

import (
	"fmt"
	"strings"
)

// platform is a system that gregor is built for, with its name in each packaging tool.
type platform struct {
	system, arch string // as Go names them
	// wheelTags are sorted, as a wheel's file name needs them. The binary is static, so it runs with
	// glibc and with musl. Go 1.26 needs macOS 12.
	wheelTags          []string
	npmOS, npmCPU      string
	mavenOS, mavenArch string // the elements that activate a profile
}

var platforms = []platform{
	{
		"linux", "amd64",
		[]string{"manylinux2014_x86_64", "manylinux_2_17_x86_64", "musllinux_1_1_x86_64"},
		"linux", "x64", "<name>linux</name>", "amd64",
	},
	{
		"linux", "arm64",
		[]string{"manylinux2014_aarch64", "manylinux_2_17_aarch64", "musllinux_1_1_aarch64"},
		"linux", "arm64", "<name>linux</name>", "aarch64",
	},
	{"darwin", "amd64", []string{"macosx_12_0_x86_64"}, "darwin", "x64", "<family>mac</family>", "x86_64"},
	{"darwin", "arm64", []string{"macosx_12_0_arm64"}, "darwin", "arm64", "<family>mac</family>", "aarch64"},
	{"windows", "amd64", []string{"win_amd64"}, "win32", "x64", "<family>windows</family>", "amd64"},
}

// choosePlatforms takes names that are separated by blanks or commas. No name means all platforms.
func choosePlatforms(names string) (chosen []platform, _ error) {
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		p, err := findPlatform(name)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, p)
	}
	if len(chosen) == 0 {
		return platforms, nil
	}
	return chosen, nil
}

// findPlatform takes a name such as linux/amd64.
func findPlatform(name string) (platform, error) {
	var names []string
	for _, p := range platforms {
		if names = append(names, p.system+"/"+p.arch); name == names[len(names)-1] {
			return p, nil
		}
	}
	return platform{}, fmt.Errorf("%s is none of %s", name, strings.Join(names, ", "))
}

// name is the platform in the names of files.
func (p platform) name() string { return p.system + "-" + p.arch }

// executable adds the suffix that the platform's programs have.
func (p platform) executable(name string) string {
	if p.system == "windows" {
		return name + ".exe"
	}
	return name
}

func (p platform) goEnv() []string {
	return []string{"CGO_ENABLED=0", "GOOS=" + p.system, "GOARCH=" + p.arch}
}
