package diagnosis

import "regexp"

var (
	// cureCommand finds the first command of a cure, with all that follows. Users' names come only after its beginning.
	cureCommand  = regexp.MustCompile(`(?s)^(.*?\b[Rr]un: )(gregor .*)$`)
	nextSentence = regexp.MustCompile(`^\. [A-Z]`)
)

// CutCommand splits a cure at its first command, if it has one. The command ends before the next sentence outside of quotes.
func CutCommand(cure string) (before, command, after string) {
	parts := cureCommand.FindStringSubmatch(cure)
	if parts == nil {
		return cure, "", ""
	}
	text, quoted := parts[2], false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\'':
			quoted = !quoted
		case quoted:
		case text[i] == '\\':
			i++
		case nextSentence.MatchString(text[i:]):
			return parts[1], text[:i], text[i:]
		}
	}
	return parts[1], text, ""
}
