package text

import (
	"html"
	"regexp"
	"strings"
)

// Only these are tags. Other words in angle brackets are placeholders, which the reader needs.
var (
	inlineTags = regexp.MustCompile(`(?i)</?(a|b|i|em|code)( [^>]*)?>`)
	breaks     = regexp.MustCompile(`(?i)</?(p|br|ul|ol|li|pre)\s*/?>|\n`)
)

// Paragraphs turns a setting's description, which Kafka writes in HTML, into plain text.
func Paragraphs(description string) (paragraphs []string) {
	for _, part := range breaks.Split(inlineTags.ReplaceAllString(description, ""), -1) {
		if words := strings.Fields(html.UnescapeString(part)); len(words) > 0 {
			paragraphs = append(paragraphs, strings.Join(words, " "))
		}
	}
	return paragraphs
}
