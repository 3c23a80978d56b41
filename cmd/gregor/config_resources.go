package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/gregor-broker/gregor/config"
)

// resourceKey is a setting of a topic or a group.
type resourceKey struct {
	*config.Key
	// brokerKeys set the default for all topics or groups. The first one that is set applies.
	brokerKeys []string
	effect     bool
}

func topicKeys() (keys []resourceKey) {
	for _, k := range config.TopicKeys() {
		if !k.Internal {
			keys = append(keys, resourceKey{&k, k.Synonyms, k.Tier == 1})
		}
	}
	return keys
}

func groupKeys() (keys []resourceKey) {
	own := map[string]string{} // the keys that Kafka lacks are described only if they are set
	for _, k := range config.EntityKeys("group") {
		if k.Own {
			own[k.Name] = k.Default
		}
	}
	for _, e := range config.Defaults().DescribeGroup(own) {
		k := resourceKey{Key: config.EntityKey("group", e.Name), effect: true}
		if from := config.BrokerKey(e.Synonyms[len(e.Synonyms)-1].Name); from != nil && from.Tier == 1 {
			k.brokerKeys = []string{from.Name}
		}
		keys = append(keys, k)
	}
	return keys
}

// printResourceKeys prints only comments, because these keys do not belong in a server.properties.
func printResourceKeys(out io.Writer) error {
	w := bufio.NewWriter(out)
	for _, kind := range []struct {
		title, entityType string
		keys              []resourceKey
	}{{"Topic", "topics", topicKeys()}, {"Group", "groups", groupKeys()}} {
		fmt.Fprintf(w, "\n### %s settings. Do not put them in this file. Set them with:\n", kind.title)
		fmt.Fprintf(w, "### gregor kafka-configs --bootstrap-server HOST:PORT --entity-type %s --entity-name NAME --alter --add-config KEY=VALUE\n", kind.entityType)
		for _, k := range kind.keys {
			fmt.Fprintf(w, "\n# %s\n", k.Name)
			for _, line := range descriptionLines(k.Description()) {
				fmt.Fprintln(w, "#  ", line)
			}
			if k.Default != "" {
				fmt.Fprintln(w, "#   Default:", k.Default)
			}
			if !k.effect {
				fmt.Fprintln(w, "#   gregor accepts this setting, but it has no effect.")
			} else if len(k.brokerKeys) > 0 {
				fmt.Fprintln(w, "#   Broker settings that change the default:", strings.Join(k.brokerKeys, ", "))
			}
		}
	}
	return w.Flush()
}
