package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
)

// devCluster is what gregor dev runs: brokers in one process, with metadata in memory
// and logs in a temporary directory.
type devCluster struct {
	nodes                        int
	host                         string
	brokerPorts                  []int
	port, httpPort, registryPort launcher.Port
	verbose                      bool
	json                         bool
	exitOnStdinClose             bool
	ignoreEnv                    bool
	flags                        configFlags
	security                     launcher.Security
	firstID                      int
	// brokerHost is the host that the brokers advertise.
	brokerHost string
	// command runs once the cluster is ready, and the cluster ends with it. It may be nil.
	command *exec.Cmd

	logTo io.Writer
	// stopping mutes the warnings of brokers that lose each other while all of them stop.
	stopping atomic.Bool
	// environ is the part of the environment that configures the brokers.
	environ []string
	dir     *devDir
	cluster *launcher.Cluster
	// caFile and clientCertFile are empty without --tls.
	caFile, clientCertFile string
	// protocol is the security protocol of the first listener.
	protocol string
	// firstConfig reports what the first broker makes of the settings, which is the same for all brokers and starts.
	firstConfig sync.Once
}

func newDevCommand() *cobra.Command {
	var d devCluster
	cmd := &cobra.Command{
		Use:   "dev [flags] [-- COMMAND [ARGUMENT...]]",
		Short: "Start temporary brokers for development and tests, without any configuration",
		Long: `Starts one broker, or several in this process, and prints where they are. Topics
are created automatically, consumer groups rebalance without delay, and all data is
deleted on exit. Tests can inject faults, stop and start brokers, and reset the
cluster over HTTP.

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
	f.IntVarP(&d.port.Number, "port", "p", 9092, "the port of the first broker; the others follow in steps of 100; 0 for free ports")
	f.IntSliceVar(&d.brokerPorts, "broker-ports", nil, "one port for each broker, in place of the steps of 100; 0 for a free port")
	f.IntVar(&d.httpPort.Number, "http-port", 9644, "the port of the console (/ui), /metrics, /readyz and /test")
	f.IntVar(&d.registryPort.Number, "registry-port", 8081, "the port of the schema registry")
	f.BoolVar(&d.json, "json", false, "print the addresses as one line of JSON, and nothing else, on standard output")
	f.BoolVar(&d.exitOnStdinClose, "exit-on-stdin-close", false, "stop when standard input is closed, as it is when the parent process ends")
	f.BoolVar(&d.ignoreEnv, "ignore-env", false, "do not read settings from KAFKA_... and GREGOR_... environment variables")
	f.BoolVarP(&d.verbose, "verbose", "v", false, "log what the brokers do")
	f.Var((*devUsers)(&d.security.Users), "user", "require SASL, and create this user for PLAIN and SCRAM; may be repeated")
	f.BoolVar(&d.security.TLS, "tls", false, "require TLS, with generated certificates")
	f.StringArrayVar(&d.security.SuperUsers, "acls", nil, "deny what no ACL allows, except to the super user with this `NAME`; may be repeated")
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
	if count := len(d.brokerPorts); count > 0 && count != d.nodes {
		return fmt.Errorf("--broker-ports has %d ports, but -n is %d: name one for each broker", count, d.nodes)
	}
	if err := d.takeFirstID(); err != nil {
		return err
	}
	d.security.ACLs = cmd.Flags().Changed("acls")
	freePorts := d.port.Number == 0 || len(command) > 0
	for flag, port := range map[string]*launcher.Port{"port": &d.port, "http-port": &d.httpPort, "registry-port": &d.registryPort} {
		if port.Required = cmd.Flags().Changed(flag); !port.Required && freePorts {
			port.Number = 0
		}
	}
	if (d.json || len(command) > 0) && !cmd.Flags().Changed("host") {
		d.host = "127.0.0.1" // programs need no name, and some are slow to resolve localhost
	}
	d.brokerHost = d.host
	if !cmd.Flags().Changed("host") {
		d.brokerHost = cmp.Or(d.listenerHost(), d.host)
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
	d.cluster = launcher.New(d.nodes, buildVersion())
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
	select {
	case err := <-d.cluster.Failed():
		return err
	case <-ctx.Done():
		return nil
	}
}

func (d *devCluster) close(ctx context.Context) error {
	d.stopping.Store(true)
	return closeInTime(context.WithoutCancel(ctx), d.cluster.Close) // a signal asks for what is happening already
}

// startAll returns when every broker is ready and knows the topics of create.topics.
func (d *devCluster) startAll(ctx context.Context) error {
	if err := d.prepareSecurity(); err != nil {
		return err
	}
	for i := range d.nodes {
		if err := d.start(ctx, i); err != nil {
			return fmt.Errorf("broker %d: %w", d.firstID+i, err)
		}
	}
	return d.cluster.Await(ctx)
}

// start starts the broker with the index i for the first time.
func (d *devCluster) start(ctx context.Context, i int) error {
	b := d.cluster.Add()
	settings, err := d.settings(ctx, &b.Ports, i)
	if err != nil {
		return err
	}
	if i == 0 {
		d.environ = d.environment(os.Environ(), settings)
	}
	users, err := image.FirstUsers(d.environ)
	if err != nil {
		return err
	}
	b.Users = append(users, d.security.Credentials...)
	b.Log = d.logger(d.firstID + i)
	b.Controllable = true
	b.Config = func() (*config.Values, error) {
		values, warnings, err := d.readConfig(settings)
		if err != nil {
			return nil, err
		}
		d.firstConfig.Do(func() {
			listAppliedVariables(d.logTo, values, d.environ)
			logWarnings(b.Log, aboutOverrides(warnings, d.flags.overrides))
			if listeners, _ := values.Listeners(); len(listeners) > 0 { // otherwise the start fails
				d.protocol = listeners[0].Protocol
			}
		})
		return values, nil
	}
	return b.Start(ctx)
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
