// Package cluster has the tests of features that need running nodes. A file's name begins with its subject. They are one package,
// because each package with nodes takes seconds to link.
package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"go.uber.org/goleak"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
)

func TestMain(m *testing.M) {
	if settings := os.Getenv(nodeSettings); settings != "" {
		if err := runNode(settings); err != nil {
			panic(err)
		}
		return
	}
	// The resolver makes its channels at the first lookup. Made in a bubble, they would crash the next test that uses them.
	_, _ = net.LookupHost("localhost")
	goleak.VerifyTestMain(m)
}

const (
	processLimit = 256 << 20
	// collectorLimit is what gregor start derives from a container with processLimit.
	collectorLimit = "GOMEMLIMIT=208MiB"
	// nodeSettings is the variable that makes the test binary run a node. The gregor binary takes its hard limit only from the kernel.
	nodeSettings = "GREGOR_TEST_NODE"
)

// runNode returns when the test's process has ended.
func runNode(settings string) error {
	source := config.Source{Name: nodeSettings}
	for line := range strings.SplitSeq(settings, "\n") {
		key, value, _ := strings.Cut(line, "=")
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
	}
	values, _, err := config.Build(source)
	if err != nil {
		return err
	}
	log := zerolog.New(os.Stderr).Level(zerolog.ErrorLevel)
	if _, err := node.Start(context.Background(), node.Options{Config: values, Log: log, MemoryLimit: processLimit, HardMemoryLimit: processLimit}); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
