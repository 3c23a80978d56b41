package handler

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/faults"
)

func TestRulesGetAWarningUnlessTheirAPIIsServed(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		served := slices.ContainsFunc(apis(), func(a API) bool { return a.Key == key && !a.Internal })
		authenticates := kmsg.Key(key) == kmsg.SASLHandshake || kmsg.Key(key) == kmsg.SASLAuthenticate
		rule, err := new(faults.Set).Add(faults.Rule{API: kmsg.NameForKey(key), Close: true})
		if (err == nil && rule.Warning == "") != (served && !authenticates) {
			t.Errorf("%s is served: %v; a rule for it: %q, %v", kmsg.NameForKey(key), served, rule.Warning, err)
		}
	}
}
