package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// devCluster is what gregor dev runs: brokers in one process, with metadata in memory
// and logs in a temporary directory.
type devCluster struct {
	nodes                        int
	host                         string
	port, httpPort, registryPort devPort
	verbose                      bool
	json                         bool
	exitOnStdinClose             bool
	ignoreEnv                    bool
	flags                        configFlags
	users                        devUsers
	// command runs once the cluster is ready, and the cluster ends with it. It may be nil.
	command *exec.Cmd

	logTo io.Writer
	// stopping mutes the warnings of brokers that lose each other while all of them stop.
	stopping atomic.Bool
	// environ is the part of the environment that configures the brokers.
	environ []string
	dir     *devDir
	store   *memstore.Store
	faults  *faults.Set
	up      []*node.Node
}

func newDevCommand() *cobra.Command {
	var d devCluster
	cmd := &cobra.Command{
		Use:   "dev [flags] [-- COMMAND [ARGUMENT...]]",
		Short: "Start temporary brokers for development and tests, without any configuration",
		Long: `Starts one broker, or several in this process, and prints where they are. Topics
are created automatically, consumer groups rebalance without delay, and all data is
deleted on exit. Tests can inject faults and reset the cluster over HTTP.

If a default port is in use, a free port is chosen. --port 0 chooses free ports for
all listeners.

A command after -- runs with KAFKA_BOOTSTRAP_SERVERS, SCHEMA_REGISTRY_URL,
GREGOR_HTTP_URL and GREGOR_BROKERS in its environment. The brokers listen on free
ports, stop when the command ends, and gregor exits with the command's status.`,
		Example: "  gregor dev\n  gregor dev -n 3 --override min.insync.replicas=2\n  gregor dev -- pytest\n  gregor dev --port 0 --json --exit-on-stdin-close",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && cmd.ArgsLenAtDash() != 0 {
				return fmt.Errorf("unknown command %q for %q; to run a command with the brokers, put -- before it", args[0], cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := d.configure(cmd, args); err != nil {
				return err
			}
			return d.run(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // so that "gregor dev pytest -x" gets the hint about --, and not an error about -x
	f.IntVarP(&d.nodes, "nodes", "n", 1, "how many brokers")
	f.StringVar(&d.host, "host", "localhost", "the advertised host name; set it for clients on other machines")
	f.IntVarP(&d.port.number, "port", "p", 9092, "the port of the first broker; the others follow in steps of 100; 0 for free ports")
	f.IntVar(&d.httpPort.number, "http-port", 9644, "the port of the console (/ui), /metrics, /readyz and /test")
	f.IntVar(&d.registryPort.number, "registry-port", 8081, "the port of the schema registry")
	f.BoolVar(&d.json, "json", false, "print the addresses as one line of JSON, and nothing else, on standard output")
	f.BoolVar(&d.exitOnStdinClose, "exit-on-stdin-close", false, "stop when standard input is closed, as it is when the parent process ends")
	f.BoolVar(&d.ignoreEnv, "ignore-env", false, "do not read settings from KAFKA_... and GREGOR_... environment variables")
	f.BoolVarP(&d.verbose, "verbose", "v", false, "log what the brokers do")
	f.Var(&d.users, "user", "require SASL_PLAINTEXT, and create this user for PLAIN and SCRAM; may be repeated")
	d.flags.register(cmd)
	return cmd
}

// mostDevNodes is enough for any test, and few enough for any machine.
const mostDevNodes = 20

// configure checks the command line, and fills in the defaults that depend on other flags.
func (d *devCluster) configure(cmd *cobra.Command, command []string) (err error) {
	d.logTo = cmd.ErrOrStderr()
	if d.nodes < 1 || d.nodes > mostDevNodes {
		return fmt.Errorf("-n %d: from 1 to %d brokers", d.nodes, mostDevNodes)
	}
	freePorts := d.port.number == 0 || len(command) > 0
	for flag, port := range map[string]*devPort{"port": &d.port, "http-port": &d.httpPort, "registry-port": &d.registryPort} {
		if port.required = cmd.Flags().Changed(flag); !port.required && freePorts {
			port.number = 0
		}
	}
	if (d.json || len(command) > 0) && !cmd.Flags().Changed("host") {
		d.host = "127.0.0.1" // programs need no name, and some are slow to resolve localhost
	}
	if len(command) == 0 {
		return nil
	}
	if d.json || d.exitOnStdinClose {
		return errors.New("--json and --exit-on-stdin-close cannot be used with a command, which gets standard input and output")
	}
	d.command, err = findCommand(command, d.logTo)
	return err
}

func (d *devCluster) run(ctx context.Context, in io.Reader, out io.Writer) (err error) {
	began := time.Now()
	stop := newDevStop()
	defer stop.release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if d.exitOnStdinClose {
		go func() {
			_, _ = io.Copy(io.Discard, in) // a broken pipe means the same as its end
			cancel()
		}()
	}
	if d.dir, err = makeDevDir(os.TempDir()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.dir.remove()) }()
	d.store, d.faults = memstore.New(), &faults.Set{}
	defer func() {
		if !stop.abandoned {
			err = errors.Join(err, stop.run(context.WithoutCancel(ctx), d.close))
		}
	}()

	switch err := stop.run(ctx, d.startAll); {
	case stop.first != nil && d.command != nil:
		return signalStatus(stop.first)
	case stop.abandoned:
		return err
	case stop.first != nil || ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	}
	switch addresses := d.addresses(); {
	case d.command != nil:
		if d.verbose {
			addresses.greet(d.logTo, time.Since(began))
		}
		return d.runCommand(in, out, addresses, stop.signals)
	case d.json:
		addresses.printJSON(out)
	default:
		addresses.greet(out, time.Since(began))
	}
	return stop.run(ctx, d.awaitFailure)
}

// awaitFailure returns the error of the first broker that fails, or nil when ctx ends.
func (d *devCluster) awaitFailure(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(d.up))
	var wg sync.WaitGroup
	for i, n := range d.up {
		wg.Go(func() {
			select {
			case <-n.Failed():
				errs[i] = fmt.Errorf("broker %d: %w", n.ID(), n.Err())
				cancel()
			case <-ctx.Done():
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// close stops all brokers at once.
func (d *devCluster) close(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx) // a signal asks for what is happening already
	d.stopping.Store(true)
	errs := make([]error, len(d.up))
	var wg sync.WaitGroup
	for i, n := range d.up {
		wg.Go(func() { errs[i] = closeInTime(ctx, n.Close) })
	}
	wg.Wait()
	return errors.Join(append(errs, d.store.Close())...)
}

// startAll returns when every broker is ready and knows the topics of create.topics.
func (d *devCluster) startAll(ctx context.Context) error {
	for i := range d.nodes {
		if err := d.start(ctx, i); err != nil {
			return fmt.Errorf("broker %d: %w", i+1, err)
		}
	}
	for _, n := range d.up {
		if err := n.AwaitCluster(ctx); err != nil {
			return err
		}
	}
	return nil
}

// start starts broker i+1.
func (d *devCluster) start(ctx context.Context, i int) error {
	sockets := &boundSockets{}
	defer sockets.closeUnused()
	addresses, err := d.bind(ctx, sockets, i)
	if err != nil {
		return err
	}
	replicas := strconv.Itoa(min(d.nodes, 3))
	settings := []string{
		"node.id=" + strconv.Itoa(i+1),
		"log.dirs=" + filepath.Join(d.dir.path, strconv.Itoa(i+1)),
		"testing.enable=true", "metadata.store=memory", "controlled.shutdown.enable=false",
		"log.dir.min.free.bytes=0", "log.dir.high.percent=100",
		"failure.detector.timeout.ms=0", // brokers in one process lose no machine
		"log.dir.stall.timeout.ms=0",    // a busy laptop must not move leaders
		"default.replication.factor=" + replicas, "offsets.topic.replication.factor=" + replicas, "transaction.state.log.replication.factor=" + replicas,
		"share.coordinator.state.topic.replication.factor=" + replicas,
		"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4",
		"group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0",
		"group.streams.initial.rebalance.delay.ms=0", "group.streams.assignment.interval.ms=0",
	}
	settings = slices.Concat(settings, d.flags.overrides, addresses)
	if settings, err = d.users.withLogins(settings); err != nil {
		return err
	}
	log := d.logger(i + 1)
	if i == 0 {
		d.environ = d.environment(os.Environ(), settings)
	}
	users, err := firstUsers(d.environ, d.users...)
	if err != nil {
		return err
	}
	values, warnings, err := readConfig("", settings, d.environ)
	if err == nil && !values.IsSet("log.retention.hours") {
		// Tests use fixed timestamps. Every other retention setting overrides this one.
		values, warnings, err = readConfig("", append(settings, "log.retention.hours=-1"), d.environ)
	}
	if err != nil {
		return err
	}
	if i == 0 {
		listAppliedVariables(d.logTo, values, d.environ)
		logWarnings(log, aboutOverrides(warnings, d.flags.overrides))
	}
	n, err := node.Start(ctx, node.Options{
		Config: values, Log: log, Version: buildVersion(), Store: d.store, Shared: d.nodes > 1, Faults: d.faults,
		FS: vfs.Volatile{FS: vfs.OS{}}, FirstUsers: users, Network: sockets, ListenHTTP: sockets.Listen,
	})
	if err != nil {
		return err
	}
	d.up = append(d.up, n)
	return nil
}

func (d *devCluster) logger(id int) zerolog.Logger {
	level := zerolog.WarnLevel
	if d.verbose {
		level = zerolog.InfoLevel
	}
	out := zerolog.ConsoleWriter{Out: d.logTo, TimeFormat: "15:04:05.000", NoColor: !isTerminal(d.logTo) || os.Getenv("NO_COLOR") != ""}
	log := zerolog.New(out).Level(level).With().Timestamp()
	if d.nodes > 1 {
		log = log.Int("broker", id)
	}
	return log.Logger().Hook(zerolog.HookFunc(func(e *zerolog.Event, _ zerolog.Level, _ string) {
		if d.stopping.Load() && !d.verbose {
			e.Discard()
		}
	}))
}
