package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// nextVersion is the version of builds that are no release.
const nextVersion = "0.10.0-dev"

// version is set by the linker in the build of a release.
var version string

// buildVersion is what `gregor version` and the log call this build.
func buildVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		return versionOfModule(info.Main.Version)
	}
	return nextVersion
}

// pseudoVersion matches the end of the version that Go gives a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{7})[0-9a-f]{5}(?:\+(dirty))?$`)

// versionOfModule turns the module version that Go recorded into 0.4.0 for a tag, or into
// 0.4.0-dev+abcdef0 for another commit.
func versionOfModule(recorded string) string {
	if m := pseudoVersion.FindStringSubmatch(recorded); m != nil {
		return nextVersion + "+" + strings.TrimSuffix(m[1]+"."+m[2], ".")
	}
	if tag, ok := strings.CutPrefix(recorded, "v"); ok {
		return tag
	}
	return nextVersion
}

// kafkaVersion is the release of Apache Kafka whose protocol gregor follows.
const kafkaVersion = "4.4"

func versionLine() string {
	return fmt.Sprintf("gregor %s (protocol of Kafka %s, %s, %s/%s)\n", buildVersion(), kafkaVersion, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func newVersionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this build",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]string{
					"version": buildVersion(), "kafka": kafkaVersion, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
				})
			}
			_, err := fmt.Fprint(cmd.OutOrStdout(), versionLine())
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	return cmd
}
