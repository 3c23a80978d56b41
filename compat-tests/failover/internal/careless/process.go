package careless

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
)

// Application names a mistake.
type Application string

const (
	LargeRecords   Application = "large records"
	HandshakeStorm Application = "handshake storm"
	SlowConsumers  Application = "slow consumers"
	NewProducers   Application = "new producers"
	NewGroups      Application = "new groups"
	ManyCommits    Application = "many commits"
)

// play does a fixed amount of work. It returns an error only if it could not begin.
type play func(context.Context, Target, *Tally) error

var plays = map[Application]play{
	LargeRecords:   largeRecords,
	HandshakeStorm: handshakeStorm,
	SlowConsumers:  slowConsumers,
	NewProducers:   newProducers,
	NewGroups:      commits(20_000, 1),
	ManyCommits:    commits(150, 300),
}

// orderVariable passes an order to the child process.
const orderVariable = "FAILOVER_APPLICATION"

type order struct {
	Application Application
	Target      Target
}

// Run plays the application in another process of this program. In one process, its goroutines would delay those of the bystanders.
func (a Application) Run(ctx context.Context, t Target) (*Tally, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(order{a, t})
	if err != nil {
		return nil, err
	}
	child := exec.CommandContext(ctx, program)
	child.Env = append(child.Environ(), orderVariable+"="+string(text))
	child.Stderr = os.Stderr
	result, err := child.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a, err)
	}
	tally := new(Tally)
	return tally, json.Unmarshal(result, tally)
}

// PlayIfChild must come first in main. In a process that Run has started, it plays the application and exits.
func PlayIfChild() {
	text := os.Getenv(orderVariable)
	if text == "" {
		return
	}
	if err := playOrder(text); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func playOrder(text string) error {
	var o order
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	o.Target.tls = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}}
	o.Target.tls.RootCAs.AppendCertsFromPEM(o.Target.Certificate)
	var tally Tally
	if err := plays[o.Application](context.Background(), o.Target, &tally); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(&tally)
}
