package registry

import (
	"fmt"
	"regexp"
	"strings"
)

// Reason writes why two schemas are incompatible in the form of Confluent's registry. Tools read
// the errorType, and people read the sentence.
func Reason(errorType, sentence string) string {
	return fmt.Sprintf("{errorType:'%s', description:'%.1000s'}", errorType, sentence)
}

// comparedWith ends a list of reasons.
func comparedWith(old *Version, level Level) []string {
	return []string{
		fmt.Sprintf("{oldSchemaVersion: %d}", old.Number), fmt.Sprintf("{oldSchema: '%s'}", shorten(old.Text)), fmt.Sprintf("{compatibility: '%s'}", level),
	}
}

var (
	reasonForm  = regexp.MustCompile(`(?s)^\{errorType:'\w+', description:'(.*)'\}$`)
	versionForm = regexp.MustCompile(`^\{oldSchemaVersion: (\d+)\}$`)
)

// Sentences gives the messages of a comparison without what is meant for tools.
func Sentences(messages []string) (out []string) {
	for _, m := range messages {
		if !strings.HasPrefix(m, "{oldSchema:") && !strings.HasPrefix(m, "{compatibility:") {
			out = append(out, versionForm.ReplaceAllString(reasonForm.ReplaceAllString(m, "$1"), "compared with version $1"))
		}
	}
	return out
}
