package main

import (
	"regexp"
	"slices"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/released"
)

// The options of Kafka's tools are checked in cli/kafka.
func TestPromisedCommands(t *testing.T) {
	var facts []string
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		facts = append(facts, path)
		for _, alias := range cmd.Aliases {
			facts = append(facts, path+" as "+alias)
		}
		if cmd.DisableFlagParsing { // Such a command reads its options by itself, and names them in its usage line.
			for _, option := range regexp.MustCompile(`\[(--?\w+)`).FindAllStringSubmatch(cmd.Use, -1) {
				facts = append(facts, path+" "+option[1])
			}
		}
		cmd.InitDefaultHelpFlag()
		cmd.InitDefaultVersionFlag()
		add := func(f *pflag.Flag) {
			facts = append(facts, path+" --"+f.Name+" "+f.Value.Type())
			if f.Shorthand != "" {
				facts = append(facts, path+" --"+f.Name+" as -"+f.Shorthand)
			}
		}
		cmd.LocalFlags().VisitAll(add)
		cmd.InheritedFlags().VisitAll(add)
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	root := newRootCommand()
	addClients(root)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	visit(root)
	released.Read(t, "commands").Check(t, facts)
}

func TestPromisedSettings(t *testing.T) {
	var facts []string
	promised := released.Read(t, "settings")
	for entity, keys := range map[string][]config.Key{
		"broker": config.BrokerKeys(), "topic": config.TopicKeys(), "group": config.EntityKeys("group"), "client-metrics": config.EntityKeys("client-metrics"),
	} {
		for _, k := range keys {
			setting := entity + " " + k.Name
			facts = append(facts, setting+" "+k.Type.String())
			if k.Tier == 1 {
				facts = append(facts, setting+" has an effect")
			}
			if entity == "broker" && (k.Mode == config.PerBroker || k.Mode == config.ClusterWide) {
				facts = append(facts, setting+" is dynamic for one broker")
			}
			if entity == "broker" && k.Mode == config.ClusterWide {
				facts = append(facts, setting+" is dynamic for the cluster")
			}
			isStored := entity != "broker" || k.Mode != config.ReadOnly
			if isStored && k.Own && k.Since != metadata.Release && !slices.Contains(promised.Lines, setting+" "+k.Type.String()) {
				t.Errorf("the previous release lacks the %s setting %s: put 0.%d in its column since in config/tables", entity, k.Name, metadata.Release)
			}
		}
	}
	promised.Check(t, facts)
}
