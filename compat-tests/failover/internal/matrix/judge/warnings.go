package judge

import (
	"regexp"
	"strings"
)

// wordsInKind cuts off the details at the end of a long message.
const wordsInKind = 16

var (
	// context matches the prefixes with which Java and librdkafka name the client, the thread and the broker.
	context = regexp.MustCompile(`\[(\w+ clientId=|thrd:)[^\]]*\]`)
	// particular matches numbers, addresses, the names of the matrix's topics and groups, and ids in Base64.
	particular = regexp.MustCompile(`\d|(^|[^\w-])[\w-]{22}($|[^\w-])`)
	// classOrCode matches the names of exceptions and errors, which can be as long as an id.
	classOrCode = regexp.MustCompile(`^\D*(Exception|Error|[A-Z]{3}_[A-Z]{2})\D*$`)
)

// kindOf leaves out those words of a message that differ from run to run.
func kindOf(message string) string {
	words := strings.FieldsFunc(context.ReplaceAllString(message, ""), func(r rune) bool { return r == ' ' || r == '|' })
	var kept []string
	for _, word := range words {
		if len(kept) < wordsInKind && (classOrCode.MatchString(word) || !particular.MatchString(word)) {
			kept = append(kept, word)
		}
	}
	return strings.Join(kept, " ")
}
