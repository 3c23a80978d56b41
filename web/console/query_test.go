package console

import (
	"errors"
	"testing"
)

func checkQueries(t *testing.T, value string, finds map[string]bool) {
	t.Helper()
	for text, want := range finds {
		if q, err := parseQuery(text); err != nil || q.matches(&record{Value: []byte(value)}) != want {
			t.Errorf("%s: want %t, %v", text, want, err)
		}
	}
}

func TestQueriesCompareTimesOfDay(t *testing.T) {
	checkQueries(t, `{"at":"13:45:00","fine":"09:05:00.500","lap":"45:10"}`, map[string]bool{
		"$.at == 13:45": true, "$.at > 13:45": false, "$.at <= 13:45": true, `$.at == "13:45:00.000"`: true, "$.at > 9:30": true,
		"$.fine == 09:05:00.5": true, "$.fine > 09:05": true, "$.at contains 13:45": true, "$.lap > 13:45": true,
	})
}

func TestQueriesNameAnyField(t *testing.T) {
	checkQueries(t, `{"a \"b\"":1,"size[cm]":{"x":2},"größe":3,"c:\\d":4}`, map[string]bool{
		`$["a \"b\""] == 1`: true, `$['a "b"'] == 1`: true, `$["size[cm]"].x == 2`: true, `$['size[cm]']['x'] == 2`: true,
		`$["gr\u00f6ße"] == 3`: true, `$["c:\\d"]`: true, `$["c:\d"]`: true, `$["a"]`: false,
	})
}

// The second comparison would become a part of the text that the first one looks for.
func TestQueriesHaveOneComparison(t *testing.T) {
	for _, text := range []string{"$.a == 1 && $.b == 2", "$.a != 1 or $.b", `$.a == 'x' AND $['b'] == 'y'`, `$.a == "x"||$.b == "y"`} {
		if _, err := parseQuery(text); !errors.Is(err, errComparisons) {
			t.Errorf("%s: %v", text, err)
		}
	}
	checkQueries(t, `{"a":"x && $.b","b":"salt and pepper"}`, map[string]bool{
		`$.a == "x && $.b"`: true, `$.a == 'x && $.b'`: true, "$.b == salt and pepper": true,
	})
}
