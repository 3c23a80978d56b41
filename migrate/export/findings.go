package export

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
)

// findings are what the operator has to know about an export.
type findings struct {
	obstacles []obstacle
	warnings  []string
	// leftOut are the settings and features that Kafka does not get.
	leftOut []string
}

type obstacle struct {
	text string
	// risk is what --force accepts, or "" if the obstacle cannot be forced.
	risk string
}

func (f *findings) reject(format string, args ...any) {
	f.obstacles = append(f.obstacles, obstacle{text: fmt.Sprintf(format, args...)})
}

func (f *findings) needForce(risk, cure string) {
	f.obstacles = append(f.obstacles, obstacle{text: risk + " " + cure + " If that is impossible, use --force.", risk: risk})
}

func (f *findings) warn(format string, args ...any) {
	f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
}

func (f *findings) check(force bool) error {
	var texts []string
	for _, o := range f.obstacles {
		if !force || o.risk == "" {
			texts = append(texts, o.text)
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return fmt.Errorf("the export has %s (see docs/export.md):\n- %s", text.Count(len(texts), "obstacle"), strings.Join(texts, "\n- "))
}

func (f *findings) print(w io.Writer) {
	fmt.Fprintln(w, "Kafka has no console, schema registry, HTTP metrics, balancer or backups.")
	fmt.Fprintln(w, "Kafka does not sync records before it acknowledges them, unless you set log.flush.interval.messages=1.")
	if len(f.leftOut) > 0 {
		fmt.Fprintf(w, "settings and features that are left out:\n  %s\n", strings.Join(slices.Sorted(slices.Values(f.leftOut)), "\n  "))
	}
	for _, warning := range slices.Compact(slices.Sorted(slices.Values(f.warnings))) {
		fmt.Fprintln(w, "warning:", warning)
	}
	for _, o := range f.obstacles {
		if o.risk != "" {
			fmt.Fprintln(w, "warning:", o.risk)
		}
	}
}
