package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

var (
	featureDryRun = option{name: "dry-run", about: "Only say whether it could be done."}
	featureUnsafe = option{name: "unsafe", about: "Also where metadata would be lost."}
	levelOptions  = []option{
		{name: "feature", value: "name=level", about: "A feature and its new level. May be repeated."},
		{name: "release-version", value: "version", about: "All features, to the levels of a release."},
		{name: "metadata", value: "version", about: "Deprecated: the new metadata.version."},
		featureDryRun,
	}
)

var featuresTool = tool{
	name:    "kafka-features",
	does:    "Show and change feature levels",
	about:   "This tool manages feature flags in Kafka.",
	options: []option{serverOption, controllerOption, configOption},
	commands: []command{
		{name: "describe", about: "Show the features.", options: []option{{name: "node-id", value: "id", about: "The node to ask."}}},
		{name: "upgrade", about: "Raise levels.", options: levelOptions},
		{name: "downgrade", about: "Lower levels.", options: append(slices.Clip(levelOptions), featureUnsafe)},
		{name: "disable", about: "Turn features off.", options: []option{{name: "feature", value: "name", about: "The feature. May be repeated."}, featureDryRun, featureUnsafe}},
		versionMappingCommand,
		dependenciesCommand,
	},
	run:    runFeatures,
	failed: brieflyFailed,
}

// brieflyFailed prints an error without its class.
func brieflyFailed(c *call, err error) int {
	fmt.Fprintln(c.Err, message(err))
	return 1
}

func runFeatures(ctx context.Context, c *call) error {
	switch {
	case c.command == versionMappingCommand.name:
		return printVersionMapping(c)
	case c.command == dependenciesCommand.name:
		return printDependencies(c)
	case c.given(oneServer...) != 1:
		return c.quit("Command line error: You must specify either --bootstrap-controller or --bootstrap-server.. Type --help for help.")
	}
	return c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error {
		if c.command == "describe" {
			return describeFeatures(ctx, c, admin)
		}
		return updateFeatures(ctx, c, c.controlPlane(admin))
	})
}

func describeFeatures(ctx context.Context, c *call, admin *cli.Admin) error {
	node := c.controlPlane(admin)
	if c.has("node-id") {
		id, err := c.number("node-id", 32)
		switch {
		case err != nil:
			return err
		case id < 0:
			return wrongArgument("Invalid node id %d: must be non-negative.", id)
		case c.has("bootstrap-controller"):
			return wrongArgument("--node-id is for brokers. To ask one controller, give only its address in --bootstrap-controller.")
		}
		node = admin.Broker(int32(id))
	}
	resp, err := askAPIVersions(ctx, node)
	if err != nil {
		return err
	}
	printFeatures(c, resp)
	return cli.Refusal(resp.ErrorCode, nil)
}

func printFeatures(c *call, resp *kmsg.ApiVersionsResponse) {
	finalized := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		finalized[f.Name] = f.MaxVersionLevel
	}
	slices.SortFunc(resp.SupportedFeatures, func(a, b kmsg.ApiVersionsResponseSupportedFeature) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range resp.SupportedFeatures {
		name := func(level int16) string {
			if f.Name == metadataFeature {
				return cmp.Or(metadataName(level), fmt.Sprint("UNKNOWN ", level))
			}
			return fmt.Sprint(level)
		}
		fmt.Fprintf(c.Out, "Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  FinalizedVersionLevel: %-15s  Epoch: %s\n",
			f.Name, name(f.MinVersion), name(f.MaxVersion), name(finalized[f.Name]), numberOr(resp.FinalizedFeaturesEpoch, "-"))
	}
}

// wantedLevels are the levels that the options ask for.
func (c *call) wantedLevels() (levels map[string]int16, err error) {
	a, levels := c.arguments(), map[string]int16{}
	switch {
	case c.has("release-version") && c.given("metadata", "feature") > 0:
		return nil, wrongArgument("Can not specify `release-version` with other feature flags.")
	case c.has("release-version"):
		levels[metadataFeature], err = metadataLevel(a.text("release-version"))
		for _, f := range knownFeatures {
			if level := f.defaultAt(levels[metadataFeature]); level > 0 || c.command == "downgrade" {
				levels[f.name] = level
			}
		}
	case c.has("metadata"):
		fmt.Fprintln(c.Out, " `metadata` flag is deprecated and may be removed in a future release.")
		levels[metadataFeature], err = metadataLevel(a.text("metadata"))
	}
	for _, text := range c.values["feature"] {
		if c.command == "disable" {
			text += "=0"
		}
		name, level, bad := featureLevel(text)
		if _, twice := levels[name]; twice || bad != nil {
			return nil, cmp.Or(bad, wrongArgument("Feature %s was specified more than once.", name))
		}
		levels[name] = level
	}
	if len(levels) == 0 {
		return nil, wrongArgument("You must specify at least one feature to %s", c.command)
	}
	return levels, cmp.Or(a.err, err)
}

func (c *call) upgradeType() int8 {
	const upgrade, safeDowngrade, unsafeDowngrade = 1, 2, 3
	switch {
	case c.command == "upgrade":
		return upgrade
	case c.has("unsafe"):
		return unsafeDowngrade
	}
	return safeDowngrade
}

func updateFeatures(ctx context.Context, c *call, controller kmsg.Requestor) error {
	levels, err := c.wantedLevels()
	if err != nil {
		return err
	}
	if err := c.requireVersion(ctx, controller, "dry-run", kmsg.UpdateFeatures, 1); err != nil {
		return err
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly = c.has("dry-run")
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		req.FeatureUpdates = append(req.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: levels[name], UpgradeType: c.upgradeType()})
	}
	resp, err := req.RequestWith(ctx, controller)
	if err != nil {
		return err
	}
	rejections, failed := map[string]error{}, 0
	for _, one := range resp.Results {
		rejections[one.Feature] = cli.Refusal(one.ErrorCode, one.ErrorMessage)
	}
	for _, u := range req.FeatureUpdates {
		err := cmp.Or(cli.Refusal(resp.ErrorCode, resp.ErrorMessage), rejections[u.Feature])
		if err != nil {
			failed++
		}
		fmt.Fprintln(c.Out, c.featureOutcome(u.Feature, u.MaxVersionLevel, err))
	}
	if failed > 0 {
		return c.quit("%d out of %d operation(s) failed.", failed, len(levels))
	}
	return nil
}

func (c *call) featureOutcome(name string, level int16, err error) string {
	could, was, to := "Could", "was", fmt.Sprint(" to ", level)
	if c.has("dry-run") {
		could, was = "Can", "can be"
	}
	if c.command == "disable" {
		to = ""
	}
	if err != nil {
		return fmt.Sprintf("%s not %s %s%s. %s", could, c.command, name, to, err)
	}
	return fmt.Sprintf("%s %s %sd%s.", name, was, c.command, to)
}
