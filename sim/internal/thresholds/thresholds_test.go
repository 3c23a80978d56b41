package thresholds

import (
	"regexp"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/config"
)

// A new key that the broker rejects with a tiny value needs a row in ownValues or in exceptions.
func TestEveryThresholdIsDrawnOrExcepted(t *testing.T) {
	drawn := Draw(1)
	for _, k := range keys() {
		if !drawn.Has(k.Name) {
			t.Errorf("%s is not drawn: the broker rejects one of %v", k.Name, candidates(k))
		}
		for _, value := range candidates(k) {
			if _, err := k.Parse(value); err != nil {
				t.Error(err)
			}
		}
	}
	if got := drawn.Number("transactional.id.expiration.ms"); got > 5000 {
		t.Errorf("transactional ids expire after %d ms", got)
	}
	if got := Draw(0).Number("transactional.id.expiration.ms"); got != 604_800_000 {
		t.Errorf("without a tiny value, transactional ids expire after %d ms", got)
	}
}

func TestEveryRowNamesAKey(t *testing.T) {
	for _, e := range exceptions {
		excepted := regexp.MustCompile("^(" + e.keys + ")$")
		if !slices.ContainsFunc(numericKeys(), func(k config.Key) bool { return excepted.MatchString(k.Name) }) {
			t.Errorf("the exception %s (%s) matches no key", e.keys, e.why)
		}
	}
	for name := range ownValues {
		if !slices.ContainsFunc(keys(), func(k config.Key) bool { return k.Name == name }) {
			t.Errorf("%s has values of its own, and is not drawn", name)
		}
	}
}
