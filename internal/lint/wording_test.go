package lint

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// searchTerms are what a reader who knows Kafka looks for, and the terms that explain gregor's own concepts.
var searchTerms = []string{
	"ACL", "authentication", "authorization", "CA", "consumer group", "credentials", "cutover", "dead-letter queue",
	"decommission", "deny", "failure detector", "fenced write", "graceful shutdown", "graph", "import", "ISR", "JBOD", "lag",
	"late write", "link coordinator", "mirror topic", "permission", "quota", "rack", "rebalance", "reject",
	"retention", "stall", "timeout", "troubleshooting",
}

// TestManualHasSearchTerms wants each search term in a heading of the manual or among the terms of its glossary.
func TestManualHasSearchTerms(t *testing.T) {
	pages := manual(t)
	var titles []string
	for _, text := range pages {
		titles = append(titles, regexp.MustCompile(`(?m)^#+ .*`).FindAllString(withoutCode(text), -1)...)
	}
	glossary := pages["reference/glossary.md"]
	titles = append(titles, regexp.MustCompile(`(?m)^\| \*\*[^|]*`).FindAllString(glossary, -1)...)
	for _, term := range searchTerms {
		if !slices.ContainsFunc(titles, regexp.MustCompile(`(?i)\b`+term+`s?\b`).MatchString) {
			t.Errorf("%q is in no heading of the manual, and is no term of docs/reference/glossary.md", term)
		}
	}
}

// notProse matches what the author of a page does not word: generated tables of settings, which quote Kafka,
// indented commands, code spans, link targets, names of pages, quoted messages, and the spelled-out form of CA.
var notProse = regexp.MustCompile(`(?s:<!-- The tables of keys.*<!-- end of the tables -->)|(?m:^ {4,}.*)|` +
	codeSpan.String() + `|\]\([^)\s]+\)|\w+\.md|"[^"\n]*"|(?i:certificate\s+authorit(y|ies))`)

// privateWordsIn describes each private word in the prose of a page.
func privateWordsIn(page string) (found []string) {
	prose := strings.ToLower(strings.Join(strings.Fields(notProse.ReplaceAllString(withoutCode(page), " # ")), " "))
	for _, pattern := range slices.Sorted(maps.Keys(testutil.PrivateWords)) {
		if !regexp.MustCompile(pattern).MatchString(prose) {
			continue // without \b, the search jumps to the pattern's first letters, which is many times faster
		}
		for _, at := range regexp.MustCompile(`\b(`+pattern+`)\b`).FindAllStringIndex(prose, -1) {
			context := prose[max(at[0]-30, 0):min(at[1]+30, len(prose))]
			found = append(found, fmt.Sprintf("instead of %q write %s: ...%s...", prose[at[0]:at[1]], testutil.PrivateWords[pattern], context))
		}
	}
	return found
}

// TestManualUsesKafkasTerms fails on private words in the manual, the design, the changelog and the pages at the top of the repository.
func TestManualUsesKafkasTerms(t *testing.T) {
	pages := map[string]string{}
	for _, dir := range []string{"docs", "design", "changelog"} {
		for name, text := range pagesBelow(t, dir) {
			pages[dir+"/"+name] = text
		}
	}
	for _, name := range []string{"README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"} {
		text, err := os.ReadFile(filepath.Join(root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		pages[name] = string(text)
	}
	for name, text := range pages {
		for _, problem := range privateWordsIn(text) {
			t.Errorf("%s: %s", name, problem)
		}
	}
}

func TestPrivateWordsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"Nobody may join the in-sync\nset.":                        2,
		"## The authority refuses":                                 2,
		"[the rights](rights.md)":                                  1,
		"A certificate authority, right after troubleshooting.":    0,
		"`result=\"refused\"` and \"Connection refused\"":          0,
		"    gregor follow switch --patience 3s\n```\nanew\n```\n": 0,
	} {
		if got := privateWordsIn(text); len(got) != want {
			t.Errorf("%q: got %q, want %d findings", text, got, want)
		}
	}
}
