package short

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/reason"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/tokensource"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// following is one command of gregor follow, with the flags that all of them have.
type following struct{ webClient }

func newFollow(s *cli.Session) *cobra.Command {
	f := &following{webClient{
		flags: &flags{session: s, output: "table"}, root: "/follow", afterSilence: "gregor follow status shows the link's state",
	}}
	cmd := &cobra.Command{
		Use: "follow", Short: "Mirror a running Kafka cluster, then cut over to gregor", Args: oneOf, RunE: help,
		Long: "A link mirrors another cluster, its source, at the same offsets. At the cutover (gregor follow switch), the mirror\n" +
			"topics become ordinary topics of this cluster. -b and --config are for gregor, not for the source.",
	}
	f.addConnectionFlags(cmd)
	f.addHTTPFlag(cmd)
	cmd.PersistentFlags().Var(cli.DurationFlag(&f.timeout, 2*time.Minute), "timeout", "how long to wait for a response; a cutover adds its --patience")
	cmd.AddCommand(f.newAdd(), f.newStatus(), f.newPause("pause", true), f.newPause("resume", false), f.newRate(), f.newUpdate(), f.newMoveGroup(),
		f.newAcknowledge(), f.newSwitch(), f.newLateWrites(), f.newRemove())
	for _, sub := range cmd.Commands() {
		sub.PreRunE = func(cmd *cobra.Command, _ []string) error { return f.open(cmd.Context()) }
	}
	cmd.SetOut(s.Out)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if strings.HasPrefix(err.Error(), "unknown flag: --bootstrap-server") {
			return fmt.Errorf("%w; -b says where gregor is, and --source where the other cluster is", err)
		}
		return err
	})
	return cmd
}

// linkName is the argument of most commands. Nothing in a name that it takes has a meaning in a URL or a shell.
func linkName(more int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1+more {
			return fmt.Errorf("usage: %s", cmd.UseLine())
		}
		if metadata.NameProblem(args[0]) != "" {
			return fmt.Errorf("%q is no name of a link: that has letters, digits, '.', '_' and '-'", args[0])
		}
		return nil
	}
}

func linkPath(name string) string { return "/" + url.PathEscape(name) }

// sourceFlags say where the source is, and how to log in there.
type sourceFlags struct {
	servers []string
	config  string
}

func (s *sourceFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&s.servers, "source", nil, "brokers of the source as gregor's brokers reach them, host:port,...")
	cmd.Flags().StringVar(&s.config, "source-config", "", "a file with Kafka client properties, for TLS and SASL at the source")
}

// readSource returns the properties as text: a broker opens no file that a request names.
func (f *following) readSource(s sourceFlags) (servers []string, inline map[string]string, err error) {
	for _, server := range s.servers {
		server = strings.TrimSpace(server)
		if _, port, err := net.SplitHostPort(server); err != nil || port == "" || strings.Contains(server, "/") {
			return nil, nil, fmt.Errorf("--source %q is not of the form host:port", server)
		}
		servers = append(servers, server)
	}
	if s.config == "" {
		return servers, nil, nil
	}
	props, err := f.session.LoadWithLogin(s.config)
	if err == nil {
		inline, err = source.Inline(props)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("--source-config: %w", err)
	}
	hasClientSecret := inline[tokensource.ClientSecretKey] != ""
	if hasClientSecret && f.web.Exposed() && !f.web.OverKafka() {
		return nil, nil, fmt.Errorf("the client secret of --source-config would go to %s without TLS: use https, or -b instead of --http", f.web.Host())
	}
	if hasClientSecret || inline["sasl.jaas.config"] != "" || inline["ssl.keystore.key"] != "" {
		f.warnOfExposure("the secrets of --source-config go")
	}
	return servers, inline, nil
}

func (f *following) newAdd() *cobra.Command {
	var from sourceFlags
	var req follow.AddRequest
	var groups, rate string
	cmd := &cobra.Command{
		Use:        "add NAME --source HOST:PORT",
		SuggestFor: []string{"create", "start"},
		Short:      "Create a link and start to mirror a source cluster",
		Example:    "  gregor follow add old --source kafka1:9092 --source-config source.properties",
		Args:       linkName(0),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req.Name, req.Groups = args[0], metadata.LinkGroups(groups)
			if len(from.servers) == 0 {
				return errors.New("--source is needed: a broker of the cluster to follow, as host:port")
			}
			if req.Rate, err = parseRate(rate); err != nil {
				return err
			}
			if req.Servers, req.Properties, err = f.readSource(from); err != nil {
				return err
			}
			var inspection follow.Survey
			err = f.ask(cmd.Context(), http.MethodPost, "", req, &inspection)
			if err != nil && from.config == "" && reason.SourceUnreachable.In(err.Error()) {
				return fmt.Errorf("%w\nIf the source requires TLS or SASL, name a client's properties with --source-config", err)
			} else if err != nil {
				return err
			}
			return printInspection(cmd.OutOrStdout(), &inspection, req.DryRun)
		},
	}
	from.register(cmd)
	addForwardFlags(cmd, &req.Forward, &req.AcceptedRisks)
	p := cmd.Flags()
	p.StringVar(&req.Topics, "topics", "", "follow only topics whose whole name matches this regular expression")
	p.StringVar(&groups, "groups", "", "how groups and transactions are followed: log, offsets or none (default: offsets with --forward, else the best that the source allows)")
	p.BoolVar(&req.ReplaceGroups, "replace-groups", false, "delete the groups and transactional ids that this cluster has")
	p.BoolVar(&req.Deletes, "deletes", false, "delete topics here that are deleted at the source")
	p.BoolVar(&req.NoAccess, "no-access", false, "copy neither ACLs nor quotas")
	p.StringVar(&rate, "rate", "0", "what each broker may copy in a second, such as 200MB; 0 is no limit")
	p.BoolVar(&req.DryRun, "dry-run", false, "only show what would be mirrored")
	return cmd
}

// change alters a link, and says so.
func (f *following) change(cmd *cobra.Command, name string, change follow.Change, done string) error {
	if err := f.ask(cmd.Context(), http.MethodPatch, linkPath(name), change, nil); err != nil {
		return err
	}
	if change.Paused != nil || change.Rate != nil {
		switch after := f.statusAfterChange(cmd.Context()); {
		case after.State == metadata.LinkOwn:
			done = "has cut over and copies nothing more. Pausing and resuming affect only the search for late writes"
		case after.AcceptsLoss && change.Paused != nil && !after.Paused:
			done = "copies again, and discards the records and offsets that the source has lost. The brokers keep these records as stray logs"
		}
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), name, done)
	return err
}

// statusAfterChange is empty if the status is unknown, because the change has succeeded all the same.
func (f *following) statusAfterChange(ctx context.Context) follow.Status {
	var all links
	if f.ask(ctx, http.MethodGet, "", nil, &all) != nil || len(all.Links) == 0 {
		return follow.Status{}
	}
	return all.Links[0]
}

func (f *following) newPause(verb string, paused bool) *cobra.Command {
	short, done := "Resume mirroring; a link or partition that has stopped itself discards what the source has lost", "is no longer paused"
	if paused {
		short, done = "Pause mirroring", "is paused"
	}
	return &cobra.Command{
		Use: verb + " NAME", Short: short, Args: linkName(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.change(cmd, args[0], follow.Change{Paused: &paused}, done)
		},
	}
}

func (f *following) newRate() *cobra.Command {
	return &cobra.Command{
		Use: "rate NAME BYTES", Short: "Limit the bytes per second that each broker mirrors; 0 means no limit", Example: "  gregor follow rate old 200MB", Args: linkName(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			rate, err := parseRate(args[1])
			if err != nil {
				return err
			}
			done := "copies without a limit"
			if rate > 0 {
				done = "copies up to " + perSecond(rate) + " on each broker"
			}
			return f.change(cmd, args[0], follow.Change{Rate: &rate}, done)
		},
	}
}

func parseRate(typed string) (int64, error) {
	const highest = 1 << 50
	if rate, ok := text.ParseRate(typed); ok && rate <= highest {
		return rate, nil
	}
	return 0, fmt.Errorf("%q is no rate: write bytes a second as 500kB, 200MB or 1GiB, or 0 for no limit", typed)
}

func (f *following) newUpdate() *cobra.Command {
	var from sourceFlags
	var forwarding follow.ForwardingRequest
	cmd := &cobra.Command{
		Use: "update NAME", Short: "Change a link's addresses or credentials for the same source, or switch forwarding on or off", Args: linkName(0),
		Example: "  gregor follow update old --source-config new.properties\n  gregor follow update old --forward --dry-run\n  gregor follow update old --forward=false",
		RunE: func(cmd *cobra.Command, args []string) error {
			setsSource, setsForwarding := len(from.servers) > 0 || from.config != "", cmd.Flags().Changed("forward")
			switch {
			case len(forwarding.AcceptedRisks) > 0 && !forwarding.Forward:
				return errors.New("--accept-risks needs --forward")
			case !setsSource && !setsForwarding:
				return errors.New("--forward, --source or --source-config is needed")
			case setsSource && forwarding.DryRun:
				return errors.New("--dry-run is only for --forward, so change the source with a separate command")
			}
			if setsSource {
				if err := f.updateSource(cmd, args[0], from); err != nil || !setsForwarding {
					return err
				}
			}
			return f.setForwarding(cmd, args[0], forwarding)
		},
	}
	from.register(cmd)
	addForwardFlags(cmd, &forwarding.Forward, &forwarding.AcceptedRisks)
	cmd.Flags().BoolVar(&forwarding.DryRun, "dry-run", false, "only show the risks of --forward, and the permissions that it lacks")
	return cmd
}

func (f *following) updateSource(cmd *cobra.Command, name string, from sourceFlags) error {
	servers, inline, err := f.readSource(from)
	if err != nil {
		return err
	}
	change := follow.Change{Servers: servers}
	if from.config != "" {
		change.Properties = &inline
	}
	return f.change(cmd, name, change, "is updated")
}

func (f *following) newAcknowledge() *cobra.Command {
	var hidden string
	cmd := &cobra.Command{
		Use: "acknowledge NAME", SuggestFor: []string{"ack", "accept"}, Args: linkName(0),
		Short:   "Clear the reports of missed, truncated and returned records, and accept hidden topics",
		Example: "  gregor follow acknowledge old\n  gregor follow acknowledge old --hidden 'salaries|audit.*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			change, done := follow.Change{Acknowledge: true}, "no longer reports the records that were missed or truncated so far"
			if cmd.Flags().Changed("hidden") {
				change.AcceptedHidden = &hidden
				done += fmt.Sprintf(", and leaves the hidden topics and groups behind that match %q", hidden)
			}
			return f.change(cmd, args[0], change, done)
		},
	}
	cmd.Flags().StringVar(&hidden, "hidden", "", "cut over without the topics and groups that the source hides and whose whole name matches this regular expression")
	return cmd
}

func (f *following) newRemove() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:        "remove NAME",
		SuggestFor: []string{"delete", "rm", "stop"},
		Short:      "Remove a link. Before the cutover this deletes the mirror topics, and all consumer groups unless --groups was none",
		Args:       linkName(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.ask(cmd.Context(), http.MethodDelete, linkPath(args[0])+"?force="+strconv.FormatBool(force), nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), args[0], "is removed")
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete the mirror topics even if they may be the last copies, or applications still use them here")
	return cmd
}
