package tooling

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/orders"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// commandPair is the same work by one of gregor's commands and by a peer. Both are lines for a shell, with the variables of commands.
type commandPair struct {
	name, peer   string
	ours, theirs string
	aim          float64
	// prepare runs once before the measurement.
	prepare string
}

// Commands measures the CPU time of gregor's commands, without that of the broker.
func Commands(b *suite.Bench) error {
	kcat, err := harness.Kcat()
	if err != nil {
		return err
	}
	python, err := harness.RegistryPythonBin()
	if err != nil {
		return err
	}
	s, registry, err := b.StartWithRegistry()
	if err != nil {
		return err
	}
	defer s.Stop()
	shell := shell{dir: s.Dir, variables: []string{
		"GREGOR=" + b.Tools.Gregor, "KCAT=" + kcat, "PYTHON=" + python, "ENCODE=" + clients.ClientSource("encode.py"),
		"BROKER=" + s.Addr, "REGISTRY=http://" + registry, "SCHEMA=" + orders.Avro.Schema,
	}}
	if err := schemaList(b, shell, registry); err != nil {
		return err
	}
	rows := [][]string{{"", "work", "CPU-s", "peer", "its CPU-s", "of the peer"}}
	for _, size := range []int64{b.Size / 40, b.Size / 4} {
		if err := writeCommandInputs(s.Dir, size); err != nil {
			return err
		}
		for _, pair := range commandPairs(size) {
			b.Logf("scenario 43.2: %s", pair.name)
			ours, theirs, err := shell.compare(pair, b.FewReps())
			if err != nil {
				return err
			}
			rows = append(rows, []string{
				"gregor", pair.name, ours.Format("%.2f"), pair.peer, theirs.Format("%.2f"), fmt.Sprintf("%.2f", ours.Median/theirs.Median),
			})
			b.Report.Aim(pair.name+" against "+pair.peer, ours.Median/theirs.Median, pair.aim)
		}
	}
	b.Report.Section("43.2 Commands", rows...)
	const starts = 20
	cpu, err := shell.cpu(fmt.Sprintf(`for i in $(seq %d); do "$GREGOR" version; done`, starts))
	b.Report.LimitAim("CPU time of a command's start, ms", 1000*cpu.Seconds()/starts, 15)
	return err
}

// commandPairs move about size bytes, which are in the files of writeCommandInputs.
func commandPairs(size int64) (pairs []commandPair) {
	const gregor, kcat = `"$GREGOR" -b $BROKER `, `"$KCAT" -b $BROKER `
	add := func(name, peer string, aim float64, prepare, ours, theirs string) {
		topics := strings.NewReplacer("SOURCE", fmt.Sprint("source-", size, "-", len(pairs)), "TARGET", fmt.Sprint("target-", size, "-", len(pairs)))
		pairs = append(pairs, commandPair{
			name: name, peer: peer, aim: aim, ours: topics.Replace(ours), theirs: topics.Replace(theirs),
			prepare: topics.Replace(gregor + "topic create SOURCE TARGET -p 6; " + prepare),
		})
	}
	megabytes := fmt.Sprintf("%d MB", size/1e6)
	groups := 1 + size/2e6
	fill := func(file string) string { return gregor + "produce SOURCE -X batch.size=16384 < " + file }
	add("consume "+megabytes+" in records of 100 B", "kcat", 0.5, fill("small"), gregor+"consume SOURCE", kcat+"-Cqe -t SOURCE")
	add("consume "+megabytes+" in records of 10 KB", "kcat", 1, fill("large"), gregor+"consume SOURCE", kcat+"-Cqe -t SOURCE")
	add("produce "+megabytes+" in records of 10 KB", "kcat", 1, "", gregor+"produce TARGET < large", kcat+"-P -t TARGET < large")
	add("copy "+megabytes+" in records of 100 B", "kcat", 0.5, fill("small"), gregor+"copy SOURCE TARGET", kcat+"-Cqe -t SOURCE | "+kcat+"-P -t TARGET")
	add(fmt.Sprintf("produce --encode of %d MB as Avro", size/1e7), "Confluent's Python serializer", 0.5,
		`echo "$SCHEMA" > order.avsc; `+gregor+"schema register TARGET-value order.avsc --registry $REGISTRY",
		gregor+"produce TARGET --encode --registry $REGISTRY < orders", `"$PYTHON" "$ENCODE" $BROKER $REGISTRY TARGET < orders`)
	add(fmt.Sprintf("group lag of %d groups", groups), "gregor kafka-consumer-groups", 2,
		fill("small")+fmt.Sprintf("; for i in $(seq %d); do ", groups)+gregor+"group reset SOURCE-$i -t SOURCE --to start; done",
		gregor+"group lag", `"$GREGOR" kafka-consumer-groups --bootstrap-server $BROKER --describe --all-groups`)
	return pairs
}

// writeCommandInputs writes the files small, large and orders with lines of JSON. Python is too slow for more than a tenth of size.
func writeCommandInputs(dir string, size int64) error {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, input := range []struct {
		name  string
		bytes int64
		line  func() any
	}{
		{"small", size, func() any { return orders.Random(rng, 1).Lines[0] }},
		{"large", size, func() any { return orders.Random(rng, 100) }},
		{"orders", size / 10, func() any { return orders.Random(rng, 2) }},
	} {
		file, err := os.Create(filepath.Join(dir, input.name))
		if err != nil {
			return err
		}
		out := bufio.NewWriter(file)
		for left := input.bytes; left > 0; {
			line, _ := json.Marshal(input.line())
			n, _ := out.Write(append(line, '\n')) // Flush reports the error
			left -= int64(max(n, 1))
		}
		if err := errors.Join(out.Flush(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}

type shell struct {
	dir       string
	variables []string
}

// cpu runs a line without its output, and returns the CPU time of all its processes.
func (s shell) cpu(line string) (time.Duration, error) {
	var complaints strings.Builder
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", line)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), s.variables...), &complaints
	if err := machine.OnAnyCPU(cmd.Run); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", line, err, &complaints)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// compare runs both lines of a pair in turns.
func (s shell) compare(pair commandPair, reps int) (ours, theirs stats.Spread, _ error) {
	if _, err := s.cpu(pair.prepare); err != nil {
		return ours, theirs, err
	}
	var seconds [2][]float64
	for range reps {
		for i, line := range []string{pair.ours, pair.theirs} {
			cpu, err := s.cpu(line)
			if err != nil {
				return ours, theirs, err
			}
			seconds[i] = append(seconds[i], cpu.Seconds())
		}
	}
	return stats.SpreadOf(seconds[0]), stats.SpreadOf(seconds[1]), nil
}
