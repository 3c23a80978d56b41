// Package probes starts the program that runs the clients of a library. harness.FailoverProbe describes its commands and events.
package probes

import (
	"context"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/goclients"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
)

// Probe runs the clients of one library.
type Probe interface {
	Do(ctx context.Context, client, command string, args ...string) ([][]string, error)
	Close() error
}

// Start starts the probe of a library, and installs the library if necessary.
func Start(library string) (Probe, error) {
	if library == "kcat" {
		if _, err := harness.Kcat(); err != nil {
			return nil, err
		}
	}
	if p := goclients.New(library); p != nil {
		return p, nil
	}
	p, err := harness.FailoverProbe(library)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// LoginSettings are the settings of a client in a secured run. The other libraries' probes find the login by themselves.
func LoginSettings(library string) (settings []string) {
	if l := login.Current(); l != nil {
		for key, value := range map[string]map[string]string{"java": l.Java(), "librdkafka": l.Librdkafka(), "kcat": l.Librdkafka()}[library] {
			settings = append(settings, key+"="+value)
		}
	}
	return settings
}
