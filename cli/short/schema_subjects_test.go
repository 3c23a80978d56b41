package short_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/cli/short"
)

func TestSchemaCompatibilityAndDeletion(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "a/b order.avsc")
		for _, step := range [][2]string{
			{"compatibility a/b", `a/b +BACKWARD +true`},
			{"register a/b " + schemaFiles + "string.avsc", "failed: .*incompatible"},
			{"compatibility --level none", "failed: name either a subject or --global"},
			{"compatibility a/b --level lax", "failed: .*the levels are NONE"},
			{"compatibility a/b --level none", `a/b +NONE +false`},
			{"register a/b " + schemaFiles + "string.avsc", `a/b +2 `},
			{"compatibility --global --level FULL", `\(global\) +FULL`},
			{"compatibility a/b --inherit", `a/b +FULL +true`},
			{"compatibility a/b --inherit", `a/b +FULL +true`},
			{"delete a/b --dry-run", `a/b +1 .*\na/b +2 `},
			{"delete a/b --version 3", "failed: a/b has no version 3"},
			{"delete a/b --version 0", "failed: .*from 1 on"},
			{"delete a/b --version 2", `TYPE\na/b +2 .*\n$`},
			{"list", `TYPE\na/b +1 .*\n$`},
			{"delete a/b --permanent", "failed: this would permanently delete 2 versions, and nothing was changed; add --yes"},
			{"delete a/b", `TYPE\na/b +1 .*\n$`},
			{"list", "no schemas"},
			{"get --id 2", "string"},
			{"delete a/b --permanent --yes", `a/b +1 .*\na/b +2 `},
			{"get --id 2", "failed: .*not found"},
		} {
			wantPrinted(t, b.Addr(), "schema "+step[0]+" --registry "+b.SchemaRegistryURL(), step[1])
		}
	})
}

func TestSchemaIsRegisteredWithItsImports(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		const register, both = "schema register payments-value " + schemaFiles, `TYPE\npayments-value +1 +2 +PROTOBUF\nshop/money.proto +1 +1 +PROTOBUF\n$`
		for _, step := range [][2]string{
			{register + "payment.proto -I " + schemaFiles, "failed: .*name the directory that has shop/money.proto with -I"},
			{register + "order.avsc -I " + schemaFiles, "failed: -I is for a .proto file"},
			{"schema list", "no schemas"},
			{register + "payment.proto -I " + schemaFiles + "imports", `TYPE\nshop/money.proto +1 .*\npayments-value +1 `},
			{register + "payment.proto -I " + schemaFiles + "imports", "payments-value"},
			{"schema list", both},
			{"schema get payments-value -o json", `"name": "shop/money.proto",\s+"subject": "shop/money.proto",\s+"version": 1`},
		} {
			wantPrinted(t, b.Addr(), step[0]+" --registry "+b.SchemaRegistryURL(), step[1])
		}
	})
}

func TestSchemaIsCheckedWithItsImports(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b, dir := startBroker(t), t.TempDir()
		arguments := " p " + filepath.Join(dir, "p.proto") + " -I " + dir + " --registry " + b.SchemaRegistryURL()
		write := func(money, payment string) {
			t.Helper()
			for name, text := range map[string]string{
				"money.proto": "message Money { " + money + " }",
				"p.proto":     `import "money.proto"; message P { Money total = 1; ` + payment + " }",
			} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(`syntax = "proto3"; `+text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		const cents, id = "int64 cents = 1;", "int64 id = 2;"
		write(cents, id)
		wantPrinted(t, b.Addr(), "schema check"+arguments, "p.proto is valid, and p has no versions yet")
		wantPrinted(t, b.Addr(), "schema list --registry "+b.SchemaRegistryURL(), "no schemas")
		must(t, b.Addr(), "", "schema register"+arguments)
		for _, step := range []struct {
			money, payment, want string
			unchecked            bool
		}{
			{cents, id + "string note = 3;", "p.proto is compatible with p", false},
			{cents, "string id = 2;", "failed: .*p.proto is not compatible with p", false},
			{cents, "Missing id = 2;", "failed: .*Missing", false},
			{"string cents = 1;", id, "failed: money.proto is not compatible with money.proto", false},
			{cents + "string currency = 2;", id, "failed: .*register money.proto first", true},
		} {
			write(step.money, step.payment)
			wantPrinted(t, b.Addr(), "schema check"+arguments, step.want)
			if _, _, err := run(t, b.Addr(), "", "schema check"+arguments); errors.Is(err, short.ErrNotChecked) != step.unchecked {
				t.Errorf("%+v: %v", step, err)
			}
		}
		wantPrinted(t, b.Addr(), "schema list --registry "+b.SchemaRegistryURL(), `money.proto +1 .*\np +1 `)
	})
}
