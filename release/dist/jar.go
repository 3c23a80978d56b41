package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const mavenGroup = "io.github.gregor-broker"

// compileJava compiles the JUnit extension and the adapter for Spring below dir, and returns the directory of their classes.
func compileJava(dir string) (classes string, _ error) {
	cmd := exec.Command("mvn", "--batch-mode", "--quiet", "--file", "sdk/jvm/pom.xml", "-Dgregor.target="+dir, "compiler:compile")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("the packages for the JVM need Maven and JDK 17 or later: %w", err)
	}
	return filepath.Join(dir, "classes"), nil
}

const (
	pomFormat = `<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>` + mavenGroup + `</groupId>
  <artifactId>%s</artifactId>
  <version>%s</version>
  <description>` + sdkSummary + `</description>
  <url>` + homepage + `</url>
  <licenses><license><name>Apache-2.0</name></license></licenses>
%s</project>
`
	// profileFormat makes Maven add the binary for the machine that runs the tests.
	profileFormat = `    <profile>
      <id>%[1]s</id>
      <activation><os>%[2]s<arch>%[3]s</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>` + mavenGroup + `</groupId>
          <artifactId>gregor-binary-%[1]s</artifactId>
          <version>%[4]s</version>
          <scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
`
	springDependencyFormat = `  <dependencies>
    <dependency>
      <groupId>` + mavenGroup + `</groupId>
      <artifactId>gregor-junit</artifactId>
      <version>%s</version>
    </dependency>
  </dependencies>
`
	springPackage = "io/github/gregorbroker/spring"
)

// writeJUnitJar declares no dependency on JUnit, so that the user's version is the only one.
func (s sdk) writeJUnitJar() error {
	classes, err := readEntries(s.classes, "*.class")
	if err != nil {
		return err
	}
	classes = slices.DeleteFunc(classes, func(e entry) bool { return strings.HasPrefix(e.name, springPackage+"/") })
	var profiles strings.Builder
	for _, b := range s.binaries {
		fmt.Fprintf(&profiles, profileFormat, b.name(), b.mavenOS, b.mavenArch, s.version)
	}
	return s.writeJar("gregor-junit", "  <profiles>\n"+profiles.String()+"  </profiles>\n", classes)
}

// writeSpringJar declares no dependency on Spring either. JUnit finds the adapter as a service.
func (s sdk) writeSpringJar() error {
	classes, err := readEntries(filepath.Join(s.classes, springPackage), "*.class")
	if err != nil {
		return err
	}
	service := entry{name: "META-INF/services/org.junit.platform.launcher.LauncherSessionListener", data: []byte("io.github.gregorbroker.spring.Installer\n")}
	return s.writeJar("gregor-spring", fmt.Sprintf(springDependencyFormat, s.version), append(below(springPackage, classes), service))
}

func (s sdk) writeBinaryJar(p platform, program entry) error {
	return s.writeJar("gregor-binary-"+p.name(), "", below("gregor-binary/"+p.name(), []entry{program}))
}

// writeJar puts the POM where Maven's install-file and deploy-file look for it.
func (s sdk) writeJar(artifact, pomElements string, files []entry) error {
	meta := []entry{
		{name: "MANIFEST.MF", data: []byte("Manifest-Version: 1.0\r\nImplementation-Version: " + s.version + "\r\n\r\n")},
		{name: "maven/" + mavenGroup + "/" + artifact + "/pom.xml", data: fmt.Appendf(nil, pomFormat, artifact, s.version, pomElements)},
	}
	entries := slices.Concat(below("META-INF", meta), below("META-INF", s.licenses), files)
	return writeZip(filepath.Join(s.out, artifact+"-"+s.version+".jar"), entries)
}
