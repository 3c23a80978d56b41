package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config"
)

var rewrite = flag.Bool("rewrite", false, "write the reference of the keys anew")

// TestReference holds docs/configuration.md against the tables of keys.
func TestReference(t *testing.T) {
	const begin, end = "<!-- The tables of keys, written by: go test ./cmd/gregor -run TestReference -rewrite -->\n", "<!-- end of the tables -->\n"
	path := filepath.Join("..", "..", "docs", "configuration.md")
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(page), begin)
	was, after, ended := strings.Cut(rest, end)
	if !ok || !ended {
		t.Fatalf("%s does not mark where the tables are", path)
	}
	is := reference()
	if *rewrite {
		if err := os.WriteFile(path, []byte(before+begin+is+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if is != was {
		t.Errorf("%s is not up to date: run go test ./cmd/gregor -run TestReference -rewrite", path)
	}
}

// reference describes every key that can be set.
func reference() string {
	var own, kafkas strings.Builder
	var idle []string
	for _, k := range config.BrokerKeys() {
		changes := map[config.Mode]string{config.PerBroker: "broker", config.ClusterWide: "all"}[k.Mode]
		switch {
		case k.Internal:
		case k.Tier > 1:
			idle = append(idle, "`"+k.Name+"`")
		case k.Own:
			row(&own, &k, changes)
		default:
			row(&kafkas, &k, changes)
		}
	}
	const head = "| key | default | changes | description |\n|---|---|---|---|\n"
	return "\n### Broker settings that only gregor has\n\n" + head + own.String() + "\n### Kafka's broker settings\n\n" + head + kafkas.String() +
		"\n### Broker settings that have no effect\n\n" +
		"gregor accepts these keys and ignores them. The exceptions are [Java plug-ins that restrict access](security.md#unsupported-features):\nif a key names one, the node fails to start.\n\n" +
		wrapped(idle) + resourceReference("Topic", "topics", "retention.ms=3600000", topicKeys()) +
		resourceReference("Group", "groups", "consumer.session.timeout.ms=60000", groupKeys())
}

func resourceReference(title, entityType, example string, keys []resourceKey) string {
	var b strings.Builder
	fmt.Fprintf(&b, "### %s settings\n\nSet these for one %s. The broker setting in the third column changes the default for all %s.\n\n", title, strings.ToLower(title), entityType)
	fmt.Fprintf(&b, "    gregor kafka-configs --bootstrap-server localhost:9092 --entity-type %s --entity-name orders --alter --add-config %s\n\n", entityType, example)
	b.WriteString("| key | default | broker setting | description |\n|---|---|---|---|\n")
	var idle []string
	for _, k := range keys {
		if !k.effect {
			idle = append(idle, code(k.Name))
			continue
		}
		var from []string
		for _, name := range k.brokerKeys {
			from = append(from, code(name))
		}
		row(&b, k.Key, strings.Join(from, ", "))
	}
	if len(idle) == 0 {
		return b.String() + "\n"
	}
	return b.String() + "\ngregor accepts these settings too, but they have no effect:\n" + wrapped(idle)
}

func wrapped(names []string) string {
	return strings.Join(descriptionLines(strings.Join(names, ", ")), "\n") + "\n\n"
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// row has the whole description if gregor wrote it, and the first sentence of one by Kafka.
func row(b *strings.Builder, k *config.Key, third string) {
	text := strings.Join(descriptionLines(k.Description()), " ")
	if !k.Own && k.Description() == k.Doc {
		text = firstSentence(text)
	}
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", k.Name, code(k.Default), third, strings.NewReplacer("|", `\|`, "<", "&lt;", "*", `\*`, "_", `\_`).Replace(text))
}

// firstSentence is the first sentence of a description that says what the key does.
func firstSentence(text string) string {
	for i := 0; i+2 < len(text); i++ {
		if text[i] != '.' && text[i] != ';' || text[i+1] != ' ' || text[i] == '.' && (text[i+2] < 'A' || text[i+2] > 'Z') {
			continue
		}
		if first := text[:i]; !strings.Contains(first, "deprecated") {
			return first + "."
		}
		return firstSentence(text[i+2:])
	}
	return text
}
