package kafka

import (
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/released"
)

func TestPromisedOptions(t *testing.T) {
	var facts []string
	add := func(command string, options []option) {
		facts = append(facts, command)
		for _, o := range options {
			spelling := command + " --" + o.name
			if o.value == "" || o.optional {
				facts = append(facts, spelling)
			}
			if o.value != "" {
				facts = append(facts, spelling+" VALUE")
			}
			if o.short != "" {
				facts = append(facts, spelling+" as -"+o.short)
			}
		}
	}
	for _, tool := range tools() {
		options := append([]option{{name: "help"}}, tool.options...)
		if tool.commands == nil && !tool.argparse {
			parsed, err := parseOptions(tool.options, nil)
			if err != nil {
				t.Fatal(err)
			}
			options = parsed.known
		}
		add(tool.name, options)
		for _, c := range tool.commands {
			add(tool.name+" "+c.name, c.options)
		}
	}
	released.Read(t, "kafka-tools").Check(t, facts)
}
