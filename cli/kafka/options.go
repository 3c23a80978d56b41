package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// option is one that a tool takes.
type option struct {
	name string
	// short is the name of one letter, and required says that the option has to be
	// there; only tools with commands have these.
	short    string
	required bool
	// value describes the argument; an option without one is a flag.
	value string
	// optional says that the argument may be missing.
	optional bool
	// several says that more arguments may follow the first; only for argparse.
	several bool
	// initial is the value where the option is not given.
	initial string
	// separator splits an argument into several, where it is not 0.
	separator rune
	// with names the options of which one has to be there, too.
	with []string
	// narrows names the options of which a removal needs one for this option to have an effect.
	narrows []string
	about   string
}

// optionFault is what Kafka's parser throws.
func optionFault(class, format string, args ...any) error {
	return &exception{"joptsimple." + class, fmt.Sprintf(format, args...)}
}

// options are the arguments of one call.
type options struct {
	known  []option
	values map[string][]string
	// order has the options in the order in which they were given.
	order []string
	// count is the number of arguments of all kinds.
	count int
	// unused has the words that are neither an option nor a value.
	unused []unusedWord
}

// parseOptions reads arguments as Kafka's tools do, with joptsimple: --name value,
// --name=value, with one dash too, and no abbreviations. They drop all other words;
// checkUnused says where that is an error here.
func parseOptions(known []option, args []string) (*options, error) {
	known = append(slices.Clip(known), option{name: "help", about: "Print usage information."}, option{name: "version", about: "Display Kafka version."})
	o := &options{known: known, values: map[string][]string{}, count: len(args)}
	var previous *option
	for len(args) > 0 {
		var arg string
		if arg, args = o.nextArgument(args); arg == "--" {
			if len(args) > 0 {
				o.skip("-- "+strings.Join(args, " "), nil)
			}
			break
		}
		text, long := strings.CutPrefix(arg, "--")
		if !long {
			if len(arg) < 2 || arg[0] != '-' {
				o.skip(arg, previous)
				previous = nil
				continue
			}
			text = arg[1:]
		}
		name, value, given := strings.Cut(text, "=")
		spec := o.spec(name)
		switch {
		case spec == nil && long:
			return nil, optionFault("UnrecognizedOptionException", "%s is not a recognized option", name)
		case spec == nil:
			// Kafka's tools have no options of one letter, which could be in a row.
			first, _ := firstRune(text)
			return nil, optionFault("UnrecognizedOptionException", "%s is not a recognized option", first)
		}
		o.order, previous = append(o.order, name), spec
		switch {
		case spec.value == "":
			if given {
				o.skip(cmp.Or(value, "false"), spec)
			}
			o.values[name] = append(o.values[name], "")
			continue
		case given:
		case spec.optional:
			if len(args) == 0 || looksLikeOption(args[0]) {
				if _, ok := o.values[name]; !ok {
					o.values[name] = nil
				}
				continue
			}
			value, args = args[0], args[1:]
		case len(args) == 0:
			return nil, optionFault("OptionMissingRequiredArgumentException", "Option %s requires an argument", name)
		default:
			value, args = args[0], args[1:]
		}
		o.values[name] = append(o.values[name], spec.split(value)...)
	}
	return o, o.available()
}

// nextArgument joins lone dashes with an option's name after them, as in "-- partitions 3".
func (o *options) nextArgument(args []string) (arg string, rest []string) {
	if len(args) > 1 && args[0] != "" && strings.TrimFunc(args[0], isDash) == "" {
		if name, _, _ := strings.Cut(args[1], "="); o.spec(name) != nil {
			return "--" + args[1], args[2:]
		}
	}
	return args[0], args[1:]
}

func isDash(r rune) bool { return unicode.Is(unicode.Dash, r) }

func firstRune(s string) (string, string) {
	for i := range s {
		if i > 0 {
			return s[:i], s[i:]
		}
	}
	return s, ""
}

func looksLikeOption(arg string) bool { return len(arg) > 1 && arg[0] == '-' && arg != "--" }

func (s *option) split(value string) []string {
	if s.separator == 0 {
		return []string{value}
	}
	parts := strings.FieldsFunc(value, func(r rune) bool { return r == s.separator })
	if len(parts) == 0 {
		return []string{value}
	}
	return parts
}

func (o *options) spec(name string) *option {
	i := slices.IndexFunc(o.known, func(s option) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	return &o.known[i]
}

// available checks the options that go only with others.
func (o *options) available() error {
	if o.has("help") || o.has("version") {
		return nil
	}
	var bad []string
	for _, s := range o.known {
		if o.has(s.name) && len(s.with) > 0 && !slices.ContainsFunc(s.with, o.has) {
			bad = append(bad, s.name)
		}
	}
	if len(bad) > 0 {
		return optionFault("UnavailableOptionException", "Option(s) [%s] are unavailable given other options on the command line", strings.Join(bad, ", "))
	}
	return nil
}

func (o *options) has(name string) bool {
	_, ok := o.values[name]
	return ok
}

// given counts the options that are there.
func (o *options) given(names ...string) int {
	n := 0
	for _, name := range names {
		if o.has(name) {
			n++
		}
	}
	return n
}

// text is the value of an option that may be there once.
func (o *options) text(name string) (string, error) {
	switch values := o.values[name]; len(values) {
	case 0:
		return o.spec(name).initial, nil
	case 1:
		return values[0], nil
	}
	return "", optionFault("MultipleArgumentsForOptionException", "Found multiple arguments for option %s, but you asked for only one", name)
}

// number is the value of an option that is a number of the given size in bits.
func (o *options) number(name string, bits int) (int64, error) {
	value, err := o.text(name)
	if err != nil || value == "" && !o.has(name) {
		return 0, err
	}
	// Java takes a plus sign, as Go does, but no underscores or blanks, as Go.
	n, bad := strconv.ParseInt(value, 10, bits)
	if bad != nil {
		return 0, optionFault("OptionArgumentConversionException", "Cannot parse argument '%s' of option %s", value, name)
	}
	return n, nil
}

// pairs are the key=value arguments of an option.
func (o *options) pairs(name string) map[string]string {
	props := map[string]string{}
	for _, pair := range o.values[name] {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return props
}

// usage is the list of options, as wide as a terminal.
func (o *options) usage() string {
	const width, gap = 80, 2
	left := len("Option")
	names := make([]string, len(o.known))
	for i, s := range o.known {
		names[i] = "--" + s.name
		switch {
		case s.value != "" && s.optional:
			names[i] += " [" + s.value + "]"
		case s.value != "":
			names[i] += " <" + s.value + ">"
		}
		left = max(left, min(len(names[i]), width/2))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%-*s  %s\n%-*s  %s\n", left, "Option", "Description", left, "------", "-----------")
	for i, s := range o.known {
		about := s.about
		if s.initial != "" {
			about += " (default: " + s.initial + ")"
		}
		name := names[i]
		if len(name) > left {
			fmt.Fprintln(&b, name)
			name = ""
		}
		for _, line := range wrap(about, width-left-gap) {
			fmt.Fprintln(&b, strings.TrimRightFunc(fmt.Sprintf("%-*s  %s", left, name, line), unicode.IsSpace))
			name = ""
		}
	}
	return b.String()
}

// wrap breaks a text into lines.
func wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
