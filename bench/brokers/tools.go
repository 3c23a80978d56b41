package brokers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// NewCluster starts a cluster on both CPUs, with its data below dir. The setups run before the nodes start.
func (t Tools) NewCluster(name, dir string, setups ...func(*Cluster) error) (*Cluster, error) {
	dir, err := os.MkdirTemp(dir, "cluster-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{Name: name, dir: dir, HTTP: make([]string, ClusterNodes)}
	err = machine.OnAnyCPU(func() error {
		if err := c.prepare(t.of(name)); err != nil {
			return err
		}
		for _, setup := range setups {
			if err := setup(c); err != nil {
				return err
			}
		}
		return harness.StartAll(c.Nodes)
	})
	if err == nil {
		c.Cl, err = kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(100*time.Millisecond))
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// Tools are the programs that are measured, built from this tree.
type Tools struct {
	Gregor, Floor string
	// Baseline is another binary of gregor, such as the last release, or "".
	Baseline string
	// Both are settings beyond the common ones.
	Both []string
	// Settings are for gregor only.
	Settings []string
	Profiler *Profiler
	// ServesHTTP has gregor serve its metrics, also without a profiler.
	ServesHTTP bool
	// AnyCPU is passed on to the subjects.
	anyCPU bool
	// Durable leaves equalWork out.
	Durable bool
}

// of returns the tools that start the subject with a name.
func (t Tools) of(name string) Tools {
	if name == "baseline" {
		t.Gregor, t.Profiler = t.Baseline, nil
	}
	return t
}

func (t Tools) OnBothCPUs() Tools {
	t.anyCPU = true
	return t
}

func (t Tools) WithDefaultDurability() Tools {
	t.Durable = true
	return t
}

func (t Tools) WithWriteCaching() Tools {
	t.Durable = false
	return t
}

// Mode returns the settings that decide whether gregor syncs.
func (t Tools) Mode() []string {
	if t.Durable {
		return nil
	}
	return equalWork
}

// httpAddress returns an address at which a broker shall serve profiles and metrics, or "" if nobody asks for them.
func (t Tools) httpAddress() (string, error) {
	if t.Profiler == nil && !t.ServesHTTP {
		return "", nil
	}
	port, err := harness.FreePort()
	return fmt.Sprintf("127.0.0.1:%d", port), err
}

// Build builds the programs as they are released: static and stripped. $GREGOR_BIN names a
// binary of gregor to use instead.
func (t *Tools) Build(dir string) error {
	root := filepath.Dir(harness.Root())
	t.Gregor, t.Floor = filepath.Join(dir, "gregor"), filepath.Join(dir, "floor")
	if bin := os.Getenv("GREGOR_BIN"); bin != "" {
		t.Gregor = bin
	} else if err := BuildOne(root, "./cmd/gregor", t.Gregor); err != nil {
		return err
	}
	return BuildOne(filepath.Join(root, "bench"), "./floor", t.Floor)
}

func BuildOne(dir, pkg, out string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", out, pkg)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	return machine.OnAnyCPU(func() error {
		if text, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", pkg, err, text)
		}
		return nil
	})
}

// Prepare makes a subject ready to start in a new directory below dir.
func (t Tools) Prepare(name, dir string) (*Subject, error) {
	dir, err := os.MkdirTemp(dir, name+"-")
	if err != nil {
		return nil, err
	}
	s := &Subject{Name: name, Dir: dir, AnyCPU: t.anyCPU}
	switch name {
	case "gregor", "baseline":
		t = t.of(name)
		s.Profiler = t.Profiler
		settings := slices.Concat(Common, t.Mode(), t.Both, t.Settings)
		if s.HTTP, err = t.httpAddress(); s.HTTP != "" {
			settings = append(settings, "http.address="+s.HTTP)
		}
		if err == nil {
			s.Broker, err = harness.NewGregor(t.Gregor, dir, settings...)
		}
	case "kafka":
		err = machine.OnAnyCPU(func() (err error) {
			s.Broker, err = harness.NewKafka(dir, KafkaJVM, slices.Concat(Common, t.Both)...)
			return err
		})
	case "floor":
		var port int
		if port, err = harness.FreePort(); err == nil {
			s.Addr = fmt.Sprintf("127.0.0.1:%d", port)
			s.Floor = exec.Command(t.Floor, s.Addr)
			s.Floor.Stderr = os.Stderr
		}
	default:
		err = fmt.Errorf("no subject %q", name)
	}
	if err != nil {
		return nil, fmt.Errorf("prepare %s: %w", name, err)
	}
	if s.Broker != nil {
		s.Addr = s.Broker.Addr
	}
	return s, nil
}

// With returns the tools with more settings of gregor. Those of the flag -gregor come last.
func (t Tools) With(settings ...string) Tools {
	t.Settings = slices.Concat(settings, t.Settings)
	return t
}

// StartGregor starts a broker of a scenario's own.
func (t Tools) StartGregor(dir string) (*Subject, error) { return t.Start("gregor", dir) }

func (t Tools) Start(name, dir string) (*Subject, error) {
	s, err := t.Prepare(name, dir)
	if err != nil {
		return nil, err
	}
	if err := s.Start(); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}
