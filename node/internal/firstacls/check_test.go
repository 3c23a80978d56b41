package firstacls

import (
	"strings"
	"testing"
)

func TestAnACLThatMatchesNothingIsReported(t *testing.T) {
	for entry, want := range map[string]string{
		"User:bob Read Write Topic:LITERAL:payroll":               "each operation",
		"User:bob Read, Write Topic:LITERAL:payroll":              "each operation",
		"User:bob Idempotent Write Cluster:LITERAL:kafka-cluster": "IdempotentWrite",
		"User:bob,User:eve Read Topic:LITERAL:payroll":            "each user",
		"User:bob 10.0.0.1 Read Topic:LITERAL:payroll":            "no host",
		"user:bob Read Topic:LITERAL:payroll":                     "spelling",
		"User:CN=bob, OU=ops Read Topic:LITERAL:payroll":          "certificate",
		"User:bob Read Topic:LITERAL:payroll,bonus":               "each topic",
		"User:bob Read Topic:LITERAL:pay*":                        "PREFIXED",
		"User:bob Read Topic:PREFIXED:*":                          "PREFIXED",

		"User:* Read Topic:LITERAL:*":                   "",
		"User:Bob Smith Read Group:LITERAL:a,b":         "",
		"User:CN=Bob Read Read Topic:PREFIXED:.":        "",
		"User:bob Read Topic:PREFIXED:_schemas/:.shop:": "",
	} {
		for _, c := range []struct {
			permission      string
			enforced, fails bool
		}{{"Allow", true, false}, {"Deny", false, false}, {"Deny", true, want != ""}} {
			var said string
			_, err := Read(c.permission+" "+entry, c.enforced, func(warning string) { said = warning })
			if err != nil {
				said = err.Error()
			}
			if (err != nil) != c.fails || (said == "") != (want == "") || !strings.Contains(said, want) {
				t.Errorf("%s with %+v: %q, error %v", entry, c, said, err)
			}
		}
	}
}
