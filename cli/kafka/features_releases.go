package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	metadataFeature = "metadata.version"
	// firstMetadataLevel is the level of metadataVersions[0].
	firstMetadataLevel = 7
)

// metadataVersions are the names of the levels of metadata.version.
var metadataVersions = strings.Fields(`3.3-IV3 3.4-IV0 3.5-IV0 3.5-IV1 3.5-IV2 3.6-IV0 3.6-IV1 3.6-IV2 3.7-IV0 3.7-IV1 3.7-IV2 3.7-IV3
	3.7-IV4 3.8-IV0 3.9-IV0 4.0-IV0 4.0-IV1 4.0-IV2 4.0-IV3 4.1-IV0 4.1-IV1 4.2-IV0 4.2-IV1 4.3-IV0 4.4-IV0 4.4-IV1 4.4-IV2 4.5-IV0`)

// feature is one of Kafka's beside metadata.version.
type feature struct {
	name string
	// since has, for each level from 1 on, the metadata level from which it is the default.
	since []int16
	// needs is the metadata level without which it cannot be on, 0 for none.
	needs int16
}

var knownFeatures = []feature{
	{"kraft.version", []int16{21}, 0},
	{"transaction.version", []int16{24, 24}, 0},
	{"group.version", []int16{22}, 0},
	{"eligible.leader.replicas.version", []int16{26}, 23},
	{"share.version", []int16{28, 31}, 0},
	{"streams.version", []int16{29}, 0},
}

func (f feature) defaultAt(metadataLevel int16) int16 {
	level, _ := slices.BinarySearch(f.since, metadataLevel+1)
	return int16(level)
}

// metadataName is the name of a level, "" if there is no such level.
func metadataName(level int16) string {
	if i := int(level) - firstMetadataLevel; i >= 0 && i < len(metadataVersions) {
		return metadataVersions[i]
	}
	return ""
}

// metadataLevel reads 4.1-IV0, or 4.1 and 4.1.2, which mean the last level of that release.
func metadataLevel(text string) (int16, error) {
	parts := strings.Split(text, ".")
	short := strings.Join(parts[:min(len(parts), 2)], ".")
	released := slices.Index(metadataVersions, metadataVersion)
	for i, name := range slices.Backward(metadataVersions) {
		if name == short || i <= released && strings.HasPrefix(name, short+"-") {
			return int16(firstMetadataLevel + i), nil
		}
	}
	return 0, fmt.Errorf("Unknown metadata.version '%s'. Supported metadata.version are: %s", text, strings.Join(metadataVersions, ", "))
}

// featureLevel reads name=level.
func featureLevel(text string) (string, int16, error) {
	name, digits, ok := strings.Cut(text, "=")
	if !ok {
		return "", 0, fmt.Errorf("Can't parse feature=level string %s: equals sign not found.", text)
	}
	level, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("Can't parse feature=level string %s: unable to parse %s as a short.", text, strings.TrimSpace(digits))
	}
	return strings.TrimSpace(name), int16(level), nil
}

// kafka-features and kafka-storage both have these commands, which need no broker.
var (
	versionMappingCommand = command{name: "version-mapping", about: "Print the feature levels of a release.", options: []option{
		{name: "release-version", short: "r", value: "version", initial: metadataVersion, about: "The release."},
	}}
	dependenciesCommand = command{name: "feature-dependencies", about: "Print what feature levels depend on.", options: []option{
		{name: "feature", short: "f", value: "name=level", required: true, about: "The feature. May be repeated."},
	}}
)

func printVersionMapping(c *call) error {
	a := c.arguments()
	version := a.text("release-version")
	level, err := metadataLevel(version)
	if err := cmp.Or(a.err, err); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s=%d (%s)\n", metadataFeature, level, version)
	for _, f := range knownFeatures {
		fmt.Fprintf(c.Out, "%s=%d\n", f.name, f.defaultAt(level))
	}
	return nil
}

func printDependencies(c *call) error {
	for _, text := range c.values["feature"] {
		name, level, err := featureLevel(text)
		i := slices.IndexFunc(knownFeatures, func(f feature) bool { return f.name == name })
		switch {
		case err != nil:
			return err
		case name == metadataFeature && metadataName(level) == "":
			return fmt.Errorf("Unknown metadata.version %d", level)
		case name == metadataFeature:
			fmt.Fprintf(c.Out, "%s=%d (%s) has no dependencies.\n", name, level, metadataName(level))
		case i < 0:
			return fmt.Errorf("Unknown feature: %s", name)
		case level < 0 || int(level) > len(knownFeatures[i].since):
			return fmt.Errorf("No feature:%s with feature level %d", name, level)
		case level == 0 || knownFeatures[i].needs == 0:
			fmt.Fprintf(c.Out, "%s=%d has no dependencies.\n", name, level)
		default:
			needs := knownFeatures[i].needs
			fmt.Fprintf(c.Out, "%s=%d requires:\n    %s=%d (%s)\n", name, level, metadataFeature, needs, metadataName(needs))
		}
	}
	return nil
}
