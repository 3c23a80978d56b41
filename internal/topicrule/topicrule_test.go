package topicrule

import (
	"maps"
	"strings"
	"testing"
)

var invalidRules = map[string]string{
	"":                                 "character 1: the term topics is missing",
	"deny:delete":                      "character 1: the term topics is missing",
	"topics:*":                         "character 9: deny or a limit is missing",
	"topics:* deny:drop":               `character 10: "deny:drop": deny takes create, delete, purge and shorten`,
	"topics:*\u00a0 deny:":             `character 11: "deny:": a term is KEY:VALUE`,
	"topics:* partitions=3":            "a term is KEY:VALUE",
	"topics:a||b deny:delete":          "a term is KEY:VALUE",
	"topics:a,b deny:delete":           "values with |",
	"topics:a deny:purge deny:purge":   `character 21: "deny:purge": the key is repeated`,
	"topics:[ab] deny:delete":          `"[ab]" is not a topic name`,
	"topics:.* deny:delete":            "not a regular expression",
	"topics:* partitions:0..":          "positive whole number",
	"topics:* partitions:1..2..3":      "positive whole number",
	"topics:* partitions:12..3":        "minimum is above the maximum",
	"topics:* partitions:..":           "needs one or two numbers",
	"topics:* cleanup.policy:delete..": "needs one or two numbers",
	"topics:* retention.ms:-1..5":      "-1 is infinite",
	"topics:* local.retention.ms:-2":   "the only negative retention",
}

func TestInvalidRules(t *testing.T) {
	rejects := func(key, text, want string) {
		if _, err := Parse(key, text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s=%.80s: got %v, want %s", key, text, err, want)
		}
		if rules := Stored(map[string]string{key: text}); len(rules) > 0 {
			t.Errorf("%s=%.80s applies if an older release has stored it", key, text)
		}
	}
	for text, want := range invalidRules {
		rejects(Prefix+"r", text, want)
	}
	rejects(Prefix+"r", "deny:delete topics:"+strings.Repeat("a", maxTextBytes), "longer than")
	for _, name := range []string{"", "a b", "a=b", strings.Repeat("a", maxNameBytes+1)} {
		rejects(Prefix+name, "topics:* deny:delete", "its name must have")
	}
}

func mustParse(t *testing.T, text string) Set {
	t.Helper()
	rule, err := Parse(Prefix+"r", text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return Set{rule}
}

func TestPatterns(t *testing.T) {
	rules := mustParse(t, " topics:shop.*|audit\r\n\texcept:*-repartition deny:delete\n")
	for topic, want := range map[string]bool{
		"shop.a": true, "shop.": true, "audit": true, "shopping": false, "audits": false, "Audit": false, "shop.a-repartition": false,
	} {
		if denied := rules.For(topic).Denial(Delete, topic) != ""; denied != want {
			t.Errorf("%s: denied is %v", topic, denied)
		}
	}
	if denial := rules.Denial(Purge, "audit"); denial != "" {
		t.Error(denial)
	}
}

// valuesOf reads KEY=VALUE;KEY=VALUE, and returns nil for a topic that does not exist.
func valuesOf(text string) Values {
	if text == "" {
		return nil
	}
	return func(key string) (string, bool) {
		for pair := range strings.SplitSeq(text, ";") {
			if value, found := strings.CutPrefix(pair, key+"="); found {
				return value, true
			}
		}
		return "", false
	}
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		limit, old, next string
		allowed          bool
	}{
		{"partitions:1|6..12", "", "partitions=1", true},
		{"partitions:1|6..12", "", "partitions=5", false},
		{"partitions:1|6..12", "", "partitions=6", true},
		{"partitions:1|6..12", "", "partitions=12", true},
		{"partitions:1|6..12", "", "partitions=13", false},
		{"retention.ms:..10", "", "retention.ms=-1", false},
		{"retention.ms:10..", "", "retention.ms=-1", true},
		{"retention.ms:10", "", "retention.ms= +010 ", true},
		{"retention.bytes:..10", "", "retention.bytes=-7", false},
		{"retention.bytes:-1", "", "retention.bytes=-7", true},
		{"local.retention.ms:..10", "", "local.retention.ms=-2;retention.ms=10", true},
		{"local.retention.ms:..10", "local.retention.ms=-2;retention.ms=10", "local.retention.ms=-2;retention.ms=11", false},
		{"compression.zstd.level:-5..3", "", "compression.zstd.level=-1", true},
		{"min.cleanable.dirty.ratio:0.1..0.5", "", "min.cleanable.dirty.ratio=0.05", false},
		{"unclean.leader.election.enable:false", "", "unclean.leader.election.enable=FALSE", true},
		{"cleanup.policy:delete", "", "cleanup.policy=delete,compact", false},
		{"cleanup.policy:delete", "", "cleanup.policy=", false},
		{`cleanup.policy:""`, "", "cleanup.policy=", true},
		{"cleanup.policy:compact|delete", "", "cleanup.policy=delete, compact", true},
		{"cleanup.policy:delete", "cleanup.policy=compact,delete", "cleanup.policy=delete, compact", true},
		{"retention.ms:..10", "retention.ms=20", "retention.ms=020", true},
		{"retention.ms:..10", "retention.ms=20", "retention.ms=19", false},
		{"misspelled:1", "", "partitions=2", true},
	} {
		violations := mustParse(t, "topics:* "+c.limit).Violations(valuesOf(c.old), valuesOf(c.next))
		if allowed := len(violations) == 0; allowed != c.allowed {
			t.Errorf("%+v: %v", c, violations)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range invalidRules {
		f.Add(text, "1")
	}
	f.Add("topics:a*|b except:ab deny:create|purge partitions:1|3..6 retention.ms:..-1 cleanup.policy:delete", "compact,delete")
	f.Fuzz(func(t *testing.T, text, value string) {
		const key = Prefix + "r"
		rule, err := Parse(key, text, nil)
		if err != nil {
			if len(text) <= maxTextBytes && !strings.Contains(err.Error(), " at character ") {
				t.Errorf("no position: %v", err)
			}
			return
		}
		rules := Set{rule}
		if got := Effects(rules.Describe()); !maps.Equal(got, map[string]string{key: rule.Effect}) {
			t.Errorf("the effect %q is described as %q", rule.Effect, got)
		}
		if topic := strings.ReplaceAll(rule.topics[0], "*", "x"); rule.except == nil && len(rules.For(topic)) != 1 {
			t.Errorf("the rule does not apply to %s", topic)
		}
		values := func(string) (string, bool) { return value, true }
		if violations := rules.Violations(values, values); violations != nil {
			t.Errorf("an unchanged value is rejected: %v", violations)
		}
	})
}
