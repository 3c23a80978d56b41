package kafka

import (
	"fmt"
	"slices"
	"strings"
)

// command is one of several things that a tool does, named by a word between options.
type command struct {
	name, about string
	options     []option
	// one lists options of which exactly one has to be there.
	one []string
}

// commandError is a wrong command line of a tool with commands.
type commandError struct{ usage, program, text string }

func (e *commandError) Error() string {
	return fmt.Sprintf("%s\n%s: error: %s", e.usage, e.program, e.text)
}

// parseCommands reads the options of a tool with commands as Kafka's do, with argparse4j:
// -n value, -nvalue, -n=value, --name value, --name=value, and the beginning of a name that means
// only one. It returns no options where --help was answered.
func (c *call) parseCommands() (name string, _ *options, err error) {
	o := &options{known: c.tool.options, values: map[string][]string{}, count: len(c.args)}
	var chosen *command
	if c.tool.argparse {
		chosen = c.tool.onlyCommand()
	}
	wrong := func(format string, args ...any) error {
		return &commandError{c.tool.commandUsage(chosen), c.tool.name, fmt.Sprintf(format, args...)}
	}
	args := c.args
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if len(arg) < 2 || arg[0] != '-' {
			if chosen != nil {
				return "", nil, wrong("unrecognized arguments: '%s'", arg)
			}
			i := slices.IndexFunc(c.tool.commands, func(k command) bool { return k.name == arg })
			if i < 0 {
				return "", nil, wrong("invalid choice: '%s' (choose from '%s')", arg, strings.Join(c.tool.commandNames(), "', '"))
			}
			chosen = &c.tool.commands[i]
			o.known = append(slices.Clone(chosen.options), o.known...)
			continue
		}
		if arg == "-h" || arg == "--help" {
			fmt.Fprintf(c.Out, "%s\n\n%s\n\n%s", c.tool.commandUsage(chosen), about(c.tool, chosen), help(c.tool, chosen, o))
			return "", nil, nil
		}
		spec, value, given := o.match(arg)
		if spec == nil {
			return "", nil, wrong("unrecognized arguments: '%s'", arg)
		}
		if spec.name == "version" {
			fmt.Fprintln(c.Out, release)
			return "", nil, nil
		}
		if spec.value == "" && given && (value == "" || meansOff(value)) {
			return "", nil, wrong("argument %s: takes no value; to turn it off, leave it out", spec.flags())
		}
		if spec.value != "" && !given {
			if len(args) == 0 || looksLikeOption(args[0]) && o.means(args[0]) {
				return "", nil, wrong("argument %s: expected one argument", spec.flags())
			}
			value, args = args[0], args[1:]
		}
		o.values[spec.name] = append(o.values[spec.name], value)
		for ; spec.several && len(args) > 0 && !looksLikeOption(args[0]); args = args[1:] {
			o.values[spec.name] = append(o.values[spec.name], args[0])
		}
	}
	if chosen == nil {
		return "", nil, wrong("too few arguments")
	}
	if n := o.given(chosen.one...); len(chosen.one) > 0 && n != 1 {
		var flags []string
		for _, one := range chosen.one {
			flags = append(flags, o.spec(one).flags())
		}
		if n > 1 {
			return "", nil, wrong("argument %s: not allowed with argument %s", flags[1], flags[0])
		}
		return "", nil, wrong("one of the arguments %s is required", strings.Join(flags, " "))
	}
	for _, s := range o.known {
		if s.required && !o.has(s.name) {
			return "", nil, wrong("argument %s is required", s.flags())
		}
	}
	return chosen.name, o, nil
}

// onlyCommand stands for a tool that has no commands.
func (t *tool) onlyCommand() *command { return &command{about: t.about, options: t.options} }

// wrongLine refuses the command line of such a tool.
func (c *call) wrongLine(format string, args ...any) error {
	return &commandError{c.tool.commandUsage(c.tool.onlyCommand()), c.tool.name, fmt.Sprintf(format, args...)}
}

// flags are the ways to write an option.
func (s *option) flags() string {
	if s.short != "" {
		return "--" + s.name + "/-" + s.short
	}
	return "--" + s.name
}

// match finds the option that an argument means, and the value it may carry.
func (o *options) match(arg string) (spec *option, value string, given bool) {
	text, long := strings.CutPrefix(arg, "--")
	if !long {
		i := slices.IndexFunc(o.known, func(s option) bool { return s.short != "" && strings.HasPrefix(arg[1:], s.short) })
		if i < 0 {
			return nil, "", false
		}
		value = strings.TrimPrefix(arg[1:], o.known[i].short)
		return &o.known[i], strings.TrimPrefix(value, "="), value != ""
	}
	name, value, given := strings.Cut(text, "=")
	if spec = o.spec(name); spec != nil {
		return spec, value, given
	}
	for i, s := range o.known {
		if !strings.HasPrefix(s.name, name) {
			continue
		}
		if spec != nil {
			return nil, "", false
		}
		spec = &o.known[i]
	}
	return spec, value, given
}

// means says whether an argument is an option that is known.
func (o *options) means(arg string) bool {
	spec, _, _ := o.match(arg)
	return spec != nil
}

func (t *tool) commandNames() (names []string) {
	for _, k := range t.commands {
		names = append(names, k.name)
	}
	return names
}

func (t *tool) commandUsage(chosen *command) string {
	if chosen == nil {
		return fmt.Sprintf("usage: %s [-h] {%s} ...", t.name, strings.Join(t.commandNames(), ","))
	}
	line := fmt.Sprintf("usage: %s %s [-h]", t.name, chosen.name)
	for _, s := range chosen.options {
		text := "--" + s.name
		if s.value != "" {
			text += " " + strings.ToUpper(strings.ReplaceAll(s.name, "-", "_"))
		}
		if !s.required {
			text = "[" + text + "]"
		}
		line += " " + text
	}
	return strings.Join(wrap(line, 80), "\n        ")
}

func about(t *tool, chosen *command) string {
	if chosen != nil {
		return chosen.about
	}
	return t.about
}

func help(t *tool, chosen *command, o *options) string {
	if chosen != nil {
		return o.usage()
	}
	var b strings.Builder
	for _, k := range t.commands {
		fmt.Fprintf(&b, "  %-22s  %s\n", k.name, k.about)
	}
	if len(t.options) > 0 {
		b.WriteString("\n" + o.usage())
	}
	return b.String()
}
