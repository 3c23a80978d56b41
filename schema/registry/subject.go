package registry

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/internal/text"
)

// Contexts keep subjects and ids apart: a subject of another context than the default one
// is written :.context:subject.
const (
	// DefaultContext is the name of the context of subjects that name none.
	DefaultContext = "."
	// globalContext has settings for all contexts, and no subjects.
	globalContext = ".__GLOBAL"
	// AllContexts begins a prefix that means subjects of every context.
	AllContexts = ":*:"

	contextStart = ":."
)

// SplitSubject takes a subject apart into its context and its name there.
func SplitSubject(subject string) (context, name string) {
	if !strings.HasPrefix(subject, contextStart) {
		return DefaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

// JoinSubject is the subject with a name in a context. A name that has a context keeps it.
// The result is the name under which the subject is stored, so ACLs and modes are checked for the subject that changes.
func JoinSubject(context, name string) string {
	if context != DefaultContext && context != "" && !strings.HasPrefix(name, contextStart) {
		return ":" + context + ":" + name
	}
	for { // A name can repeat the default context, as in :.::.:orders.
		clean := cleanSubject(name)
		if clean == name {
			return name
		}
		name = clean
	}
}

// cleanSubject writes a subject in the one way in which it is kept.
func cleanSubject(subject string) string {
	context, name := SplitSubject(subject)
	if context == DefaultContext {
		return name
	}
	return ":" + context + ":" + name
}

// ContextName is the name of a context as users write it in paths: with or without its dot
// and colons. It is "" for what cannot be one.
func ContextName(text string) string {
	text = strings.TrimSuffix(strings.TrimPrefix(text, ":"), ":")
	if strings.Contains(text, ":") || !readable(text) {
		return ""
	}
	if !strings.HasPrefix(text, ".") {
		text = "." + text
	}
	return text
}

// mostSubjectBytes bounds the names of subjects: a topic's name, that of a record and a few
// words fit in.
const mostSubjectBytes = 4096

// readable refuses names that no page, log or command could show.
func readable(name string) bool {
	return len(name) <= mostSubjectBytes && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// checkSubject says whether schemas may be registered under a subject.
func checkSubject(subject string) error {
	context, name := SplitSubject(subject)
	if name == "" || name == "__GLOBAL" || name == "__EMPTY" || context == globalContext || !readable(subject) {
		return reject(InvalidSubject, "%q cannot be a subject", shorten(subject))
	}
	return nil
}

// shorten keeps what users wrote from filling a message.
func shorten(typed string) string { return text.ClipTo(typed, 200) }
