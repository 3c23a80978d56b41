package dynamic_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// mayRemove is a model of the log. It reports for sample records whether retention or compaction may remove each of them.
func mayRemove(c config.TopicConfig) (removable []bool) {
	isLimited := c.Compact || c.Delete && (c.RetentionMs >= 0 || c.RetentionBytes >= 0)
	for _, n := range []int64{0, 1, 2, 1 << 22, 1 << 27, 1 << 30, 1 << 41} { // between the values of the test and the defaults
		removable = append(removable,
			c.Delete && c.RetentionMs >= 0 && n > c.RetentionMs,       // a record of age n
			c.Delete && c.RetentionBytes >= 0 && n > c.RetentionBytes, // a record that n bytes follow
			c.Compact && n > c.MinCompactionLagMs,                     // an overwritten record of age n
			c.Compact && n > c.DeleteRetentionMs,                      // a tombstone of age n
			isLimited && n > c.DeliveryDelayMs,                        // a record that was appended n ms ago, and is beyond a limit
		)
	}
	age := int64(1 << 41) // of a record that arrived a moment ago, with an ancient timestamp
	if c.LogAppendTime {
		age = 1
	}
	removable = append(removable, c.Delete && c.RetentionMs >= 0 && age > c.RetentionMs, c.Compact && age > c.MinCompactionLagMs)
	return append(removable, !c.RemoteStorage) // a record that only the bucket has
}

func TestShortenRejectsExactlyTheChangesThatLoseRecords(t *testing.T) {
	broker, _, err := config.Build()
	if err != nil {
		t.Fatal(err)
	}
	texts := append(strings.Fields("-2 -1 0 1 +1 0.1 2097152 1099511627776 true TRUE false delete compact compact,delete gzip relaxed LogAppendTime *"),
		"", " 1 ", " delete , compact")
	valid := map[string][]string{}
	for _, key := range config.TopicKeys() {
		valid[key.Name] = slices.DeleteFunc(append(slices.Clone(texts), key.Default), func(text string) bool { return config.ValidateTopicConfig(key.Name, text) != nil })
	}
	effective := func(own map[string]string) topicrule.Values {
		return func(key string) (string, bool) {
			if value, found := own[key]; found {
				return value, true
			}
			return broker.TopicDefault(key), true
		}
	}
	rules := topicrule.Stored(map[string]string{"topic.rule.r": "topics:t deny:shorten"})
	rapid.Check(t, func(t *rapid.T) {
		draw := func() map[string]string {
			settings := map[string]string{}
			for _, key := range config.TopicKeys() {
				if rapid.Bool().Draw(t, "is set") {
					settings[key.Name] = rapid.SampledFrom(valid[key.Name]).Draw(t, key.Name)
				}
			}
			if broker.CheckDeliveryDelay(settings) != nil {
				delete(settings, config.DeliveryDelayKey)
			}
			return settings
		}
		old, other := draw(), draw()
		changes := []map[string]string{other} // all settings at once, and then each one alone
		for _, key := range config.TopicKeys() {
			next := maps.Clone(old)
			delete(next, key.Name)
			if value, set := other[key.Name]; set {
				next[key.Name] = value
			}
			if broker.CheckDeliveryDelay(next) == nil { // otherwise the change is rejected before any rule is asked
				changes = append(changes, next)
			}
		}
		before := mayRemove(broker.Topic(old))
		for _, next := range changes {
			loses := false
			for i, removable := range mayRemove(broker.Topic(next)) {
				loses = loses || removable && !before[i]
			}
			if denial := rules.ShorteningDenial("t", effective(old), effective(next)); loses != (denial != "") {
				t.Fatalf("from %q\nto %q\nloses records: %t; denial: %q", old, next, loses, denial)
			}
		}
	})
}
