package kafka

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/firststart"
)

var storageTool = tool{
	name:  "kafka-storage",
	does:  "Format log directories",
	about: "The Kafka storage tool.",
	commands: []command{
		{name: "info", about: "Show the log directories and whether they are formatted.", options: []option{configFile}},
		{name: "format", about: "Bind the log directories to a cluster.", options: []option{
			configFile,
			{name: "cluster-id", short: "t", value: "id", required: true, about: "The id of the cluster, as random-uuid prints one."},
			{name: "ignore-formatted", short: "g", about: "Leave directories that are formatted as they are."},
			{name: "add-scram", short: "S", value: "user", about: "A user to begin with: SCRAM-SHA-256=[name=alice,password=secret]. May be repeated."},
			{name: "release-version", short: "r", value: "version", about: "Accepted without effect."},
			{name: "feature", short: "f", value: "feature=level", about: "Accepted without effect."},
			{name: "standalone", short: "s", about: "With controller.quorum.bootstrap.servers, begin as the only voter."},
			{name: "no-initial-controllers", short: "N", about: "With controller.quorum.bootstrap.servers, wait for the controller that begins as the only voter."},
			{name: "initial-controllers", short: "I", value: "controllers", about: "Accepted without effect."},
		}},
		{name: "random-uuid", about: "Print a new cluster id."},
		versionMappingCommand,
		dependenciesCommand,
	},
	run:    runStorage,
	failed: brieflyFailed,
}

var configFile = option{name: "config", short: "c", value: "file", required: true, about: "The server.properties."}

func runStorage(_ context.Context, c *call) error {
	switch c.command {
	case "random-uuid":
		fmt.Fprintln(c.Out, c.Storage.NewClusterID())
		return nil
	case versionMappingCommand.name:
		return printVersionMapping(c)
	case dependenciesCommand.name:
		return printDependencies(c)
	case "info":
		return storageInfo(c)
	}
	file, err := c.text("config")
	if err != nil {
		return err
	}
	id, err := c.text("cluster-id")
	if err != nil {
		return err
	}
	all, err := c.Storage.Directories(file)
	if err != nil {
		return err
	}
	for _, dir := range all {
		if meta, err := c.Properties(filepath.Join(dir, "meta.properties")); err == nil && meta["cluster.id"] == id && !c.has("ignore-formatted") {
			return fmt.Errorf("Log directory %s is already formatted. Use --ignore-formatted to ignore this directory and format the others.", dir)
		}
	}
	formatted, err := c.Storage.Format(file, id, c.has("ignore-formatted"), c.values["add-scram"])
	if err != nil {
		return err
	}
	if len(formatted) == 0 {
		fmt.Fprintln(c.Out, "All of the log directories are already formatted.")
	}
	for _, dir := range formatted {
		what := "data directory"
		if dir == all[0] {
			what = "metadata directory"
			if err := firststart.Write(dir, c.has("standalone"), c.has("no-initial-controllers")); err != nil {
				return err
			}
		}
		fmt.Fprintf(c.Out, "Formatting %s %s with metadata.version %s.\n", what, dir, metadataVersion)
	}
	return nil
}

// metadataVersion is what Kafka's tool of this release prints.
const metadataVersion = "4.4-IV2"

func storageInfo(c *call) error {
	file, err := c.text("config")
	if err != nil {
		return err
	}
	dirs, err := c.Storage.Directories(file)
	if err != nil {
		return err
	}
	var found, problems []string
	var first map[string]string
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(dirs))) {
		if info, err := os.Stat(dir); err != nil {
			problems = append(problems, dir+" does not exist")
			continue
		} else if !info.IsDir() {
			problems = append(problems, dir+" is not a directory")
			continue
		}
		found = append(found, dir)
		path := filepath.Join(dir, "meta.properties")
		if _, err := os.Stat(path); os.IsNotExist(err) {
			problems = append(problems, dir+" is not formatted.")
			continue
		}
		meta, err := c.Properties(path)
		switch {
		case err != nil:
			problems = append(problems, fmt.Sprintf("Error loading %s: %v", path, err))
		case first == nil:
			first = meta
		case first["cluster.id"] != meta["cluster.id"]:
			problems = append(problems, "Mismatched cluster IDs between storage directories.")
		case first["node.id"] != meta["node.id"]:
			problems = append(problems, "Mismatched node IDs between storage directories.")
		}
	}
	list(c, "Found log director", "y:", "ies:", found)
	if first != nil {
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(first)) {
			pairs = append(pairs, key+"="+first[key])
		}
		fmt.Fprintf(c.Out, "Found metadata: {%s}\n\n", strings.Join(pairs, ", "))
	}
	list(c, "Found problem", ":", "s:", problems)
	if len(problems) > 0 {
		return status(1)
	}
	return nil
}

// list prints lines below a title, which ends in another way for several.
func list(c *call, title, one, several string, lines []string) {
	if len(lines) == 0 {
		return
	}
	if len(lines) > 1 {
		one = several
	}
	fmt.Fprintf(c.Out, "%s%s\n  %s\n\n", title, one, strings.Join(lines, "\n  "))
}
