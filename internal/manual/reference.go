package manual

import (
	"regexp"
	"strings"
)

// Reference matches a page or a section as messages name it, such as docs/tls.md#renewal. Its group is the part below docs.
var Reference = regexp.MustCompile(`\bdocs/([\w/-]+\.md(?:#[\w-]+)?)`)

// Command returns the command that shows a reference, such as "gregor docs tls renewal".
func Command(reference string) string {
	page, section := Split(reference)
	return strings.TrimSpace("gregor docs " + page + " " + section)
}

// Split returns "tls" and "renewal" for docs/tls.md#renewal. The directory, the extension and the section are optional.
func Split(reference string) (page, section string) {
	page, section, _ = strings.Cut(strings.TrimPrefix(reference, "docs/"), "#")
	return strings.TrimSuffix(page, ".md"), section
}
