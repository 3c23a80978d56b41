package family

import "regexp"

var uuidOrWord = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[\pL\p{Nd}]+`)

// Mask replaces each UUID and each generated word of a text with "*". Unlike Stem, it keeps team-2-billing and team-2-fraud apart.
func Mask(text string) string {
	return uuidOrWord.ReplaceAllStringFunc(text, func(word string) string {
		if isGenerated(word) {
			return "*"
		}
		return word
	})
}
