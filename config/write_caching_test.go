package config

import (
	"slices"
	"strings"
	"testing"
)

func TestWriteCachingFollowsOnlyTheNodesOwnLines(t *testing.T) {
	const most = "9223372036854775807"
	const neverFlush = flushIntervalKey + "=" + most
	for name, c := range map[string]struct {
		lines          []string
		dynamic, topic map[string]string
		volatile       bool
		caches, warned bool
		blamed         string
	}{
		"the default":                 {},
		"explicit":                    {lines: []string{"log.write.caching=true", neverFlush}, caches: true},
		"as Testcontainers does":      {lines: []string{"node.id=1", neverFlush}, caches: true, warned: true, blamed: "f:2"},
		"another interval":            {lines: []string{flushIntervalKey + "=10000"}},
		"an explicit value wins":      {lines: []string{"log.write.caching=false", neverFlush, "testing.enable=true"}, volatile: true},
		"a dynamic value wins":        {lines: []string{neverFlush}, dynamic: map[string]string{LogWriteCachingKey: "false"}, warned: true},
		"dynamic":                     {dynamic: map[string]string{LogWriteCachingKey: "true"}, caches: true},
		"a default written back":      {dynamic: map[string]string{flushIntervalKey: most}, topic: map[string]string{"flush.messages": most}},
		"testing, without a warning":  {lines: []string{"testing.enable=true", neverFlush}, caches: true},
		"testing that is turned off":  {lines: []string{"testing.enable=false"}},
		"files that are never synced": {volatile: true, caches: true},
		"such files, and that line":   {lines: []string{neverFlush}, volatile: true, caches: true, warned: true},
	} {
		t.Run(name, func(t *testing.T) {
			file := Source{Name: "f"}
			for i, line := range c.lines {
				key, value, _ := strings.Cut(line, "=")
				file.Lines = append(file.Lines, Line{key, value, i + 1})
			}
			v, warnings, err := Build(file)
			if err != nil {
				t.Fatal(err)
			}
			if c.volatile {
				v.ImplyTestDefaults()
			}
			if err := v.SetDynamic(c.dynamic, nil); err != nil {
				t.Fatal(err)
			}
			if got := v.Topic(c.topic).WriteCaching; got != c.caches {
				t.Errorf("write.caching=%t", got)
			}
			if at, found := v.FlushLineThatCachesWrites(); found != (c.blamed != "") || found && at.String() != c.blamed {
				t.Errorf("the line is %s (%t), want %q", at, found, c.blamed)
			}
			described := v.DescribeBroker()
			e := described[slices.IndexFunc(described, func(e Entry) bool { return e.Name == LogWriteCachingKey })]
			if (*e.Value == "true") != c.caches || *e.Synonyms[0].Value != *e.Value {
				t.Errorf("described as %s, with the first synonym %s", *e.Value, *e.Synonyms[0].Value)
			}
			if warned := slices.ContainsFunc(warnings, func(w Warning) bool { return w.Key == flushIntervalKey }); warned != c.warned {
				t.Errorf("warnings: %+v", warnings)
			}
		})
	}
}
