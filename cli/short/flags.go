package short

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/clusters"
	"github.com/gregor-broker/gregor/cli/tunnel/forward"
)

// BrokersVariable is the environment variable that replaces the default of --brokers.
const BrokersVariable = "GREGOR_BROKERS"

// flags are those that all commands have.
type flags struct {
	session     *cli.Session
	brokers     string
	config      string
	output      string
	timeout     time.Duration
	set         []string
	httpAddress string
	// loaded has the properties once they are read, because --config may be a pipe.
	loaded        cli.Properties
	serversSource serversSource
	// clusterName and cluster are the named cluster that properties has chosen. They are empty if it has chosen none.
	clusterName string
	cluster     clusters.Cluster
	// forwarders carry the connections of session, if the cluster needs a forwarding command. direct is the session without them.
	forwarders *forward.Forwarders
	direct     *cli.Session
	// completes says that a shell asks for completions.
	completes bool
	// needsOnlyRegistry says that --registry alone names the target of the command.
	needsOnlyRegistry bool
	// optionPrefix begins the options of a second cluster, for which neither the environment nor the current cluster counts.
	optionPrefix string
	// given says whether a flag is on the command line.
	given func(name string) bool
	// httpGiven says the same of --http, which may belong to a subcommand.
	httpGiven func() bool
	// owner is the command that has the connection flags.
	owner *cobra.Command
}

// Commands are topic, produce, consume, copy, group, client, top, user, acl, quota, schema, broker, defaults, balance, doctor, follow, cluster and tunnel.
func Commands(s *cli.Session) []*cobra.Command {
	var warned sync.Map // a command may have several clients
	s.Unreachable = func(node int32, address string) {
		if node < 0 {
			return
		}
		if _, again := warned.LoadOrStore(address, true); !again {
			fmt.Fprintf(s.Err, "warning: broker %d advertises %s, which is unreachable; see its advertised.listeners, or use gregor tunnel from outside its network\n", node, address)
		}
	}
	s.Lost = func(_ int32, address string) {
		fmt.Fprintf(s.Err, "warning: the broker at %s stopped responding; retrying\n", address)
	}
	var all []*cobra.Command
	for _, make := range []func(*flags) *cobra.Command{newTopic, newProduce, newConsume, newCopy, newGroup, newClient, newTop, newUser, newACL, newQuota, newSchema, newBroker, newDefaults, newBalance, newDoctor} {
		f := &flags{session: s}
		cmd := make(f)
		p := cmd.PersistentFlags()
		f.addConnectionFlags(cmd)
		p.StringVarP(&f.output, "output", "o", "table", "table or json")
		p.Var(cli.DurationFlag(&f.timeout, 10*time.Second), "timeout", "how long to wait for each response")
		cmd.SetOut(s.Out)
		cmd.SetFlagErrorFunc(withHint)
		f.addCompletions(cmd)
		all = append(all, cmd)
	}
	return append(all, newFollow(s), newCluster(s), newTunnel(s))
}

func (f *flags) addConnectionFlags(cmd *cobra.Command) {
	p := cmd.PersistentFlags()
	f.owner, f.given = cmd, p.Changed
	p.StringVarP(&f.brokers, "brokers", "b", defaultServers, "the bootstrap servers, host:port,...; $"+BrokersVariable+" replaces the default")
	p.StringVar(&f.config, "config", "", "a file with Kafka client properties, for TLS and SASL")
	p.StringVar(&f.clusterName, "cluster", "", "a name from gregor cluster list, in place of -b and --config; $"+clusters.NameVariable+" sets the default")
	_ = cmd.RegisterFlagCompletionFunc("cluster", nameSource(clusterNames).complete) // the option exists
	p.StringArrayVarP(&f.set, "set", "X", nil, "a Kafka client property, as key=value; may be repeated")
}

func (f *flags) addHTTPFlag(cmd *cobra.Command) {
	f.httpGiven = func() bool { return cmd.PersistentFlags().Changed("http") }
	cmd.PersistentFlags().StringVar(&f.httpAddress, "http", "", "use this http.address of a broker, as host:port or URL, instead of the Kafka connection")
}

// withHint tells people who type an option of Kafka's tools what it is called here.
func withHint(_ *cobra.Command, err error) error {
	hint := map[string]string{
		"--bootstrap-server": "-b", "--bootstrap-servers": "-b", "--broker-list": "-b", "--command-config": "--config",
		"--from-beginning": "--from start", "--max-messages": "-n", "--replication-factor": "-r",
		"--allow-principal": "an argument", "--deny-principal": "an argument, with --deny", "--allow-host": "--host",
		"--resource-pattern-type": "a * at the end of a prefix", "--entity-name": "--user, --client-id or --ip",
	}[strings.TrimPrefix(err.Error(), "unknown flag: ")]
	if hint == "" {
		return err
	}
	return fmt.Errorf("%w; here it is %s", err, hint)
}

func (f *flags) checkOutput() error {
	if f.output != "table" && f.output != "json" {
		return fmt.Errorf("-o %s: it is table or json", f.output)
	}
	return nil
}

// connect waits for a broker no longer than --timeout.
func (f *flags) connect(ctx context.Context, props cli.Properties, opts ...kgo.Opt) (*kgo.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	client, err := f.session.Connect(ctx, props, opts...)
	switch {
	case errors.Is(err, cli.ErrNoAnswer) && f.clusterName != "":
		return nil, fmt.Errorf("no broker of the cluster %s responds at %s (gregor cluster list shows its options)", f.clusterName, props["bootstrap.servers"])
	case errors.Is(err, cli.ErrNoAnswer) && f.optionPrefix != "":
		return nil, fmt.Errorf("no broker responds at %s (--%sconfig says whether it needs TLS or SASL)", props["bootstrap.servers"], f.optionPrefix)
	case errors.Is(err, cli.ErrNoAnswer):
		return nil, fmt.Errorf("no broker responds at %s (-b says where it is, and --config whether it needs TLS or SASL)", props["bootstrap.servers"])
	}
	return client, err
}

// admin runs do with a client that waits for each response no longer than --timeout.
func (f *flags) admin(cmd *cobra.Command, do func(context.Context, *cli.Admin) error) error {
	props, err := f.properties()
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	client, err := f.connect(ctx, props)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := cli.NewAdmin(client)
	admin.SetRequestTimeout(f.timeout)
	return errors.Join(cli.Refused(do(ctx, admin)), admin.Omissions())
}

// print writes rows as a table, or the values behind them as JSON.
func (f *flags) print(out io.Writer, value any, t *table) error {
	if f.output == "json" {
		enc := json.NewEncoder(out)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(value)
	}
	return t.write(out)
}

// of names the topic that an error is about.
func of(topic string, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("there is no topic %s", topic)
	}
	return fmt.Errorf("%s: %w", topic, cli.Refused(err))
}

// oneOf refuses a word that is none of a command's own commands.
func oneOf(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2
	message := fmt.Sprintf("there is no command %q", cmd.CommandPath()+" "+args[0])
	near := cmd.SuggestionsFor(args[0])
	for _, sub := range cmd.Commands() {
		if slices.Contains(sub.SuggestFor, args[0]) { // a synonym beats a similar spelling
			near = []string{sub.Name()}
		}
	}
	if len(near) > 0 {
		message += "; did you mean " + near[0] + "?"
	}
	return errors.New(message)
}

func help(cmd *cobra.Command, _ []string) error { return cmd.Help() }
