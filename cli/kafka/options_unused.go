package kafka

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// changingOptions are those with which a tool changes the cluster.
var changingOptions = []string{
	"create", "alter", "delete", "delete-offsets", "add", "remove", "execute", "cancel", "renew", "expire", "election-type", "offset-json-file",
}

// unusedWord is an argument that Kafka's tools drop. Messages do not repeat it, because it may be part of a password.
type unusedWord struct {
	text string
	// after is the option directly before the word, if any.
	after *option
}

func (o *options) skip(word string, after *option) {
	if strings.TrimSpace(word) != "" {
		o.unused = append(o.unused, unusedWord{word, after})
	}
}

func meansOff(word string) bool {
	return slices.Contains([]string{"false", "no", "n", "off", "0"}, strings.ToLower(word))
}

// continuesValue is false for a shell's leftovers such as &&, and for further bootstrap servers, which lead to the same cluster.
func (w unusedWord) continuesValue() bool {
	takesNames := w.after.value != "" || strings.HasPrefix(w.after.name, "all-") && !strings.EqualFold(w.text, "true")
	return takesNames && !strings.HasPrefix(w.after.name, "bootstrap-") &&
		strings.ContainsFunc(w.text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == ',' })
}

// droppedOptions returns the unused words that are written like options, without their dashes and values. Pasted lines have them,
// with a leading space or a typographic dash. A name may be unknown.
func (o *options) droppedOptions() (names []string) {
	dashed := false
	for _, w := range o.unused {
		for word := range strings.FieldsSeq(w.text) {
			bare := strings.TrimLeftFunc(word, func(r rune) bool { return r == '\\' || unicode.In(r, unicode.Dash, unicode.Cf) })
			if dashed = dashed || strings.ContainsFunc(strings.TrimSuffix(word, bare), isDash); bare == "" {
				continue
			}
			name, _, _ := strings.Cut(bare, "=")
			if dashed && strings.IndexFunc(name, unicode.IsLetter) == 0 || o.spec(name) != nil && (bare != word || w.after != nil && !o.has(name)) {
				names = append(names, name)
			}
			dashed = false
		}
	}
	return names
}

// checkUnused rejects a change that would differ from what its command line says, because a word or an option has no effect.
func (o *options) checkUnused(writes bool) error {
	dropped := o.droppedOptions()
	changes := slices.ContainsFunc(changingOptions, func(name string) bool { return o.has(name) || slices.Contains(dropped, name) })
	if !changes && !writes {
		return nil
	}
	if len(dropped) > 0 {
		if o.spec(dropped[0]) == nil {
			return optionFault("OptionException", "A word after a dash is not a recognized option, and would be ignored")
		}
		return optionFault("OptionException", "Option %s would be ignored. Write it as --%[1]s, with two plain hyphens and no backslash before them", dropped[0])
	}
	for _, w := range o.unused {
		switch {
		case w.after == nil:
		case w.after.value == "" && (meansOff(w.text) || w.continuesValue()):
			return optionFault("OptionException", "Option %s takes no argument. To turn it off, leave it out", w.after.name)
		case w.continuesValue():
			return optionFault("OptionException", "Option %s takes one argument, but another word follows it. Remove the space, use quotes, or repeat the option", w.after.name)
		}
	}
	for _, s := range o.known {
		restricts := func(value string) bool { return s.initial == "" || !strings.EqualFold(value, s.initial) }
		if o.has("remove") && len(s.narrows) > 0 && o.given(s.narrows...) == 0 && slices.ContainsFunc(o.values[s.name], restricts) {
			return optionFault("OptionException", "Option %s limits a removal only together with --%s", s.name, strings.Join(s.narrows, " or --"))
		}
	}
	return nil
}

func (c *call) warnOfUnused() {
	if len(c.order) == 0 { // kafka-e2e-latency also takes its arguments by position
		return
	}
	var places []string
	for _, w := range c.unused {
		if w.after == nil {
			places = append(places, "words that belong to no option are")
		} else {
			places = append(places, "the extra word after --"+w.after.name+" is")
		}
	}
	for _, place := range slices.Compact(places) {
		fmt.Fprintf(c.Err, "warning: as in Kafka, %s ignored\n", place)
	}
}
