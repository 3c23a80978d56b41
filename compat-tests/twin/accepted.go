package main

import (
	_ "embed"
	"regexp"
	"strings"
)

//go:embed accepted.txt
var acceptedText string

var rules = parseRules(acceptedText)

// rule accepts the kinds of differences that match its pattern. The head of accepted.txt describes the format.
type rule struct {
	cause string
	// stop means that the brokers' states differ from here on.
	stop    bool
	pattern *regexp.Regexp
}

func parseRules(text string) (all []rule) {
	cause := ""
	for line := range strings.Lines(text) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "", "#":
		case "go", "stop":
			pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(rest), `\*`, ".*") + "$"
			all = append(all, rule{cause, word == "stop", regexp.MustCompile(pattern)})
		default:
			cause, _, _ = strings.Cut(line, ":")
		}
	}
	return all
}

// ruleFor returns a rule without a cause if the kind is not accepted.
func ruleFor(kind string) rule {
	for _, r := range rules {
		if r.pattern.MatchString(kind) {
			return r
		}
	}
	return rule{}
}
