// Package topiclist finds the entries of create.topics that stray commas have split or added.
package topiclist

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// endsWithAmount matches an entry that ends with the first groups of digits of a duration or a size.
	endsWithAmount = regexp.MustCompile(`\.(ms|bytes)\s*=\s*[1-9]\d{0,2}(,\d{3})*$`)
	// continuesAmount matches a group of digits that only settings follow.
	continuesAmount = regexp.MustCompile(`^\d{3}($|:[^:]*=)`)
	digitGroup      = regexp.MustCompile(`,(\d{3})`)
)

// Entries joins the parts of create.topics that a number such as 86,400,000 was split into, and warns of likely mistakes.
func Entries(parts []string) (entries, warnings []string) {
	listed := map[string]bool{}
	for _, part := range parts {
		if last := len(entries) - 1; last >= 0 && endsWithAmount.MatchString(entries[last]) && continuesAmount.MatchString(part) {
			entries[last] += "," + part
			continue
		}
		name, _, _ := strings.Cut(part, ":")
		switch name = strings.TrimSpace(name); {
		case listed[name]:
			warnings = append(warnings, fmt.Sprintf("%q is ignored, because the topic is listed twice", part))
		case len(entries) > 0 && name != "" && strings.Trim(name, "0123456789") == "":
			warnings = append(warnings, fmt.Sprintf("%q is read as a topic, because commas separate topics and colons separate fields", part))
		}
		entries, listed[name] = append(entries, part), true
	}
	for i, entry := range entries {
		if entries[i] = digitGroup.ReplaceAllString(entry, "$1"); entries[i] != entry {
			warnings = append(warnings, fmt.Sprintf("%q is read as %q; write numbers without commas", entry, entries[i]))
		}
	}
	return entries, warnings
}
