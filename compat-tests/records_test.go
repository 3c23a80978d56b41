package compat

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

func needPlaintext(t *testing.T) {
	t.Helper()
	if *securedFlag {
		t.Skip("its command lines have no client file for TLS and SASL")
	}
}

// TestRecordsPage runs the commands of docs/records.md. The cluster dev is the broker under test, and the cluster staging is
// a gregor. Each has a registry of its own.
func TestRecordsPage(t *testing.T) {
	needAll(t)
	needPlaintext(t)
	if _, err := harness.Need("jq", "the pipes of the manual"); err != nil {
		t.Fatal(err)
	}
	bin := gregorDirectory(t)
	onOwn(t, nil, func(t *testing.T, dev *harness.Broker) {
		_, devRegistry := withRegistry(t)
		staging, stagingRegistry := withRegistry(t)
		dir := t.TempDir()
		shell := func(script string) string {
			t.Helper()
			return runPage(t, dir, bin, "export GREGOR_CLUSTERS_FILE=$PWD/clusters.json; unset GREGOR_BROKERS GREGOR_CLUSTER\n"+script)
		}
		// The two registries give the page's schema different ids.
		shell(`echo '"int"' > other.avsc; gregor schema register other other.avsc --registry ` + stagingRegistry)
		out := shell(strings.NewReplacer(
			"localhost:9092", dev.Addr, "http://localhost:8081", devRegistry,
			"staging.example.com:9092", staging.Addr, "http://staging.example.com:8081", stagingRegistry,
		).Replace(strings.Join(fencedBlocks(t, "records.md", "sh"), "")))
		for _, want := range []string{
			"customers, including 2 with a null value (tombstones)\ntwo teas\n" + "one coffee\ntwo teas\n" + "two teas\ncluster: dev", // by offset, --key and --latest
			"orders, including 1 with a null value (tombstones)",
			"4 records written to orders-restored", "cluster: staging", "2 records written to orders-ada", "1 record written to orders-invalid",
			`{"total":12.5}`, `{"total":25}`, `{"page":"/cart"}`,
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is not in:\n%s", want, out)
			}
		}
		if copied, original := shell("gregor consume orders -o json --cluster staging | sort"), shell("sort orders.jsonl"); copied != original {
			t.Errorf("the copy is\n%swant\n%s", copied, original)
		}
		const replayed = `["one juice",[{"key":"replayed","value":"true"}]]` + "\n"
		if got := shell("gregor consume orders --from 2 -o json | jq -c '[.value, .headers]'"); got != replayed {
			t.Errorf("replayed %s", got)
		}
	})
}

// TestCSVRecipe runs the commands of docs/records.md that need DuckDB.
func TestCSVRecipe(t *testing.T) {
	needAll(t)
	needPlaintext(t)
	duckDB, err := harness.DuckDBDirectory()
	harness.Must(t, err)
	bin := gregorDirectory(t) + ":" + duckDB
	onOwn(t, nil, func(t *testing.T, b *harness.Broker) {
		recipe := strings.Join(fencedBlocks(t, "records.md", "bash"), "")
		parquet := strings.NewReplacer("read_csv('people.csv', all_varchar = true)", "'people.parquet'", "copy.csv", "copy.parquet").Replace(recipe)
		out := runPage(t, t.TempDir(), bin, "export GREGOR_BROKERS="+b.Addr+"\n"+recipe+"cmp people.csv copy.csv\n"+
			`duckdb -c "COPY (FROM 'people.csv') TO 'people.parquet'"`+"\n"+parquet+"test -s copy.parquet\ngregor consume people -k")
		if want := strings.Repeat("007\t"+`{"id":"007","city":"Washington, D.C."}`+"\n", 2); !strings.HasSuffix(out, want) {
			t.Errorf("got\n%swant\n%s", out, want)
		}
	})
}

// TestRecordsWithConfluentSerializers passes keys and values from Confluent's Python serializers to gregor consume, and from
// gregor produce to the deserializers.
func TestRecordsWithConfluentSerializers(t *testing.T) {
	needAll(t)
	needPlaintext(t)
	_, registry := withRegistry(t)
	program, args, err := harness.RecordsPython(registry)
	harness.Must(t, err)
	_, otherRegistry := withRegistry(t)
	_, otherArgs, err := harness.RecordsPython(otherRegistry)
	harness.Must(t, err)
	bin := gregorDirectory(t)
	runPage(t, t.TempDir(), bin, `echo '"int"' > other.avsc; gregor schema register other other.avsc --registry `+otherRegistry) // shifts the ids
	const fromPython, fromGregor = `{"id":-7,"city":"Bonn","prices":[1.5,2.25]}`, `{"id":300,"city":"Köln","prices":[0.1]}`
	onAll(t, func(t *testing.T, b *harness.Broker) {
		for language, flags := range map[string]string{"avro": "", "json": "", "protobuf": "--key-message Order --value-message Order"} {
			t.Run(language, func(t *testing.T) {
				topic := createTopic(t, b, 1)
				python := func(args []string, topic, action, record string) {
					line := slices.Concat(args, []string{b.Addr, topic, language, action, record})
					if out, err := exec.CommandContext(t.Context(), program, line...).CombinedOutput(); err != nil {
						t.Fatalf("%s: %v\n%s", action, err, out)
					}
				}
				target := fmt.Sprintf("%s -b %s --registry %s", topic, b.Addr, registry)
				python(args, topic, "write", fromPython)
				if got, want := runPage(t, t.TempDir(), bin, "gregor consume -k "+target), strings.Repeat(fromPython+"\t"+fromPython+"\n", 2); got != want {
					t.Errorf("got\n%swant\n%s", got, want)
				}
				runPage(t, t.TempDir(), bin, fmt.Sprintf("gregor produce %s --encode %s -k '|' '%s|%[3]s'", target, flags, fromGregor))
				python(args, topic, "read", fromGregor)

				// The third record of the copy is the one with GUIDs in its headers.
				copied := createTopic(t, b, 1)
				for _, selection := range []string{"-n 1", ""} {
					runPage(t, t.TempDir(), bin, fmt.Sprintf("gregor consume -o json %s %s | gregor produce %s -i json -b %s --registry %s --copy-schemas-from %s",
						target, selection, copied, b.Addr, otherRegistry, registry))
				}
				python(otherArgs, copied, "read", fromPython)
			})
		}
	})
}

// TestCopyOfRandomRecords compares what Confluent's deserializers read in two clusters with different schema ids.
func TestCopyOfRandomRecords(t *testing.T) {
	needAll(t)
	needPlaintext(t)
	source, sourceRegistry := withRegistry(t)
	target, targetRegistry := withRegistry(t)
	program, args, err := harness.CopiesPython(sourceRegistry)
	harness.Must(t, err)
	seed := cmp.Or(os.Getenv("RAPID_SEED"), fmt.Sprint(rand.Uint32()))
	args = append(args, targetRegistry, source.Addr, target.Addr, world.Gregor(t), seed)
	if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("RAPID_SEED=%s: %v\n%s", seed, err, out)
	}
}
