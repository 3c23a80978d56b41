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
		"User:CN=bob Read Write Topic:LITERAL:p":                  "each operation",
		"User:bob Read and Write Topic:LITERAL:p":                 "each operation",
		"User:CN=bob 10.0.0.0/8 Read Topic:LITERAL:p":             "no host",
		"Users:bob Read Topic:LITERAL:p":                          "spelling",
		"User: bob Read Topic:LITERAL:p":                          "directly",
		"User:bob,eve Read Group:PREFIXED:*":                      "PREFIXED",
		"User:bob Read Topic:LITERAL:orders/x":                    "no topic",

		"User:* Read Topic:LITERAL:*":                       "",
		"User:Bob Smith Read Group:LITERAL:a-b":             "",
		"User:CN=Bob Read,O=Big Shop Read Topic:PREFIXED:.": "",
		"User:bob Read Topic:PREFIXED:_schemas/:.shop:":     "",
	} {
		for _, c := range []struct {
			permission      string
			enforced, fails bool
		}{{"Allow", true, false}, {"Deny", false, false}, {"Deny", true, want != ""}} {
			var said string
			_, err := Read(c.permission+" "+entry, c.enforced, false, func(warning string) { said = warning })
			if err != nil {
				said = err.Error()
			}
			if (err != nil) != c.fails || (said == "") != (want == "") || !strings.Contains(said, want) {
				t.Errorf("%s with %+v: %q, error %v", entry, c, said, err)
			}
		}
	}
}

func TestADenyThatCouldBeIntendedOnlyWarns(t *testing.T) {
	for _, entry := range []string{
		"bob,eve Read Group:LITERAL:g", `"bob" Read Group:LITERAL:g`, "bob Write Group:LITERAL:g", "bob Read Group:LITERAL:g*",
		"bob Read Group:LITERAL:a,b",
	} {
		warned := false
		if _, err := Read("Deny User:"+entry, true, false, func(string) { warned = true }); err != nil || !warned {
			t.Errorf("%s: warned %v, error %v", entry, warned, err)
		}
	}
}
