package family

import (
	"regexp"
	"strings"
)

var uuidOrWord = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[\pL\p{Nd}]+`)

// nameWithDigit matches words such as s3archiver and oauth2audit, which a person has chosen.
var nameWithDigit = regexp.MustCompile(`^\pL+\d{1,3}\pL*$`)

// Mask replaces each UUID and each generated word of a text with "*". Unlike Stem, it keeps team-2-billing and team-2-fraud apart.
func Mask(text string) string {
	return uuidOrWord.ReplaceAllStringFunc(text, func(word string) string {
		isHex := strings.Trim(word, "0123456789abcdefABCDEF") == ""
		if isGenerated(word) && (isHex || !nameWithDigit.MatchString(word)) {
			return "*"
		}
		return word
	})
}
