package short

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// shownRows bounds the moves and the partitions of one obstacle in the output for people.
const shownRows = 20

// balancing is one command of gregor balance or gregor broker.
type balancing struct {
	*flags
	// usesServers says that the command also sends Kafka requests.
	usesServers bool
}

func (b *balancing) openWeb(ctx context.Context) (*webClient, error) {
	w := &webClient{flags: b.flags, usesServers: b.usesServers, afterSilence: "gregor balance status shows the balancer's state"}
	return w, w.open(ctx)
}

// ask sends one request to a route of the balancer.
func (b *balancing) ask(cmd *cobra.Command, method, path string, response any) error {
	w, err := b.openWeb(cmd.Context())
	if err != nil {
		return err
	}
	return w.ask(cmd.Context(), method, path, nil, response)
}

func newBalance(f *flags) *cobra.Command {
	b := &balancing{flags: f}
	cmd := &cobra.Command{
		Use: "balance", Short: "Show, pause and resume the moves of the balancer", Args: oneOf, RunE: help,
		Long: "The balancer moves replicas to new brokers, and away from brokers that are drained, lost or short of space.",
	}
	b.addHTTPFlag(cmd)
	cmd.AddCommand(b.newStatus(), b.newPlan(), b.newUnpin(),
		b.newSwitch("pause", "Cancel the balancer's moves and start no more, also those of a drain", "the balancer is paused; gregor balance resume continues"),
		b.newSwitch("resume", "Let the balancer move replicas again", "the balancer is no longer paused"))
	return cmd
}

func (b *balancing) newSwitch(verb, short, done string) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := b.ask(cmd, http.MethodPost, "/balance/"+verb, nil); err != nil {
				return err
			}
			return b.print(cmd.OutOrStdout(), map[string]bool{"paused": verb == "pause"}, &table{empty: done})
		},
	}
}

func (b *balancing) newUnpin() *cobra.Command {
	return &cobra.Command{
		Use: "unpin TOPIC", Short: "Let the balancer move the replicas of a topic that were assigned by hand", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := b.ask(cmd, http.MethodPost, "/balance/unpin?topic="+url.QueryEscape(args[0]), nil); err != nil {
				return err
			}
			return b.print(cmd.OutOrStdout(), map[string]string{"unpinned": args[0]}, &table{empty: text.OneLine(args[0]) + " is no longer pinned"})
		},
	}
}

func (b *balancing) newStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the brokers, the running moves, the time left, and what cannot move", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s balance.Status
			if err := b.ask(cmd, http.MethodGet, "/balance", &s); err != nil {
				return err
			}
			if b.output == "json" {
				return printJSON(cmd.OutOrStdout(), s)
			}
			return printBalance(cmd.OutOrStdout(), &s)
		},
	}
}

func printBalance(out io.Writer, s *balance.Status) error {
	w := bufio.NewWriter(out)
	state := text.OneLine(string(s.State))
	if s.State == balance.Idle && s.Blocked > 0 {
		state = "blocked"
	}
	fmt.Fprintf(w, "the balancer is %s (balancer.mode=%s)\n", state, text.OneLine(s.Mode))
	if s.Running+s.Planned > 0 {
		fmt.Fprintf(w, "%s running, %d planned; %s\n", text.Count(s.Running, "move"), s.Planned, progress(s.Progress))
	}
	if s.ThrottleIsTheLimit && s.SecondsLeft > int64(time.Hour.Seconds()) {
		fmt.Fprintf(w, "to move faster, raise balancer.throttle.bytes.per.second, which is %s/s\n", text.Size(s.Throttle))
	}
	if len(s.Factors) > 0 {
		fmt.Fprintf(w, "the replication factor of %s is changing\n", text.Count(len(s.Factors), "topic"))
	}
	if s.Waiting != "" {
		fmt.Fprintln(w, text.OneLine(s.Waiting))
	}
	for _, d := range s.Differences {
		fmt.Fprintln(w, text.OneLine(d.Message))
	}
	brokers := &table{head: []string{"BROKER", "STATE", "MODE", "REPLICAS", "LEADERS", "SIZE", "FREE", "MOVES IN", "MOVES OUT"}}
	for _, b := range s.Brokers {
		free := "?"
		if b.Capacity > 0 {
			free = text.Size(b.Free)
		}
		brokers.add(int64(b.ID), upOrDown(b), text.OneLine(b.Mode), int64(b.Replicas), int64(b.Leaders), text.Size(b.Bytes), free, int64(b.MovesIn), int64(b.MovesOut))
	}
	fmt.Fprintln(w)
	_ = brokers.write(w) // Flush has the error
	moves := &table{head: []string{"PARTITION", "FROM", "TO", "REASON", "PROGRESS"}}
	for _, m := range s.Moves {
		if m.Running && len(moves.rows) < shownRows {
			moves.add(text.OneLine(partitionName(m.Topic, m.Partition)), idList(m.From), idList(m.To), text.OneLine(string(m.Reason)), progress(m.Progress))
		}
	}
	if len(moves.rows) > 0 {
		fmt.Fprintln(w)
		_ = moves.write(w) // Flush has the error
		printMore(w, s.Running-len(moves.rows), "running move")
	}
	fmt.Fprint(w, obstacleText(s.Blocked, s.Obstacles))
	return w.Flush()
}

// upOrDown is the state of a broker, and of the healing of its replicas.
func upOrDown(b balance.BrokerStatus) string {
	state := "up"
	switch condition := metadata.Degradation(b.Condition); {
	case !b.Up:
		state = "down"
	case condition == metadata.DirFailed:
		state = "up, disk failed"
	case b.Full:
		state = "up, disk full"
	case condition != metadata.Healthy && condition != metadata.InMaintenance: // the next column has the mode
		state = "up, " + text.OneLine(b.Condition)
	}
	if healing := b.Healing(roughly); healing != "" {
		state += ", " + healing
	}
	return state
}

// reassignmentFile is the input of kafka-reassign-partitions --reassignment-json-file.
type reassignmentFile struct {
	Version    int            `json:"version"`
	Partitions []reassignment `json:"partitions"`
}

type reassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
}

func (b *balancing) newPlan() *cobra.Command {
	return &cobra.Command{
		Use: "plan", Short: "Show the moves that would balance the cluster now, and change nothing", Args: cobra.NoArgs,
		Long:    "Shows what balancer.mode=full would do now, whatever the mode is. -o json prints all moves as a file for kafka-reassign-partitions.",
		Example: "  gregor balance plan\n  gregor balance plan -o json > plan.json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var p balance.Proposal
			if err := b.ask(cmd, http.MethodGet, "/balance/plan", &p); err != nil {
				return err
			}
			if b.output != "json" {
				return printPlan(cmd.OutOrStdout(), &p)
			}
			file := reassignmentFile{Version: 1, Partitions: make([]reassignment, len(p.Moves))}
			for i, m := range p.Moves {
				file.Partitions[i] = reassignment{m.Topic, m.Partition, m.To}
			}
			fmt.Fprint(b.session.Err, obstacleText(p.Blocked, p.Obstacles))
			return printJSON(cmd.OutOrStdout(), file)
		},
	}
}

func printPlan(out io.Writer, p *balance.Proposal) error {
	w := bufio.NewWriter(out)
	moves := &table{head: []string{"PARTITION", "FROM", "TO", "REASON", "SIZE"}, empty: "no moves are planned"}
	for _, m := range p.Moves[:min(len(p.Moves), shownRows)] {
		moves.add(text.OneLine(partitionName(m.Topic, m.Partition)), idList(m.From), idList(m.To), text.OneLine(string(m.Reason)), text.Size(m.Bytes))
	}
	_ = moves.write(w) // Flush has the error
	printMore(w, len(p.Moves)-shownRows, "move")
	if len(p.Moves) > 0 {
		fmt.Fprintf(w, "%s would copy %s%s\n", text.Count(len(p.Moves), "move"), text.Size(p.Bytes), within(p.SecondsLeft))
	}
	fmt.Fprint(w, obstacleText(p.Blocked, p.Obstacles))
	return w.Flush()
}

func printMore(w io.Writer, n int, noun string) {
	if n > 0 {
		fmt.Fprintf(w, "and %s\n", text.Count(n, "more "+noun))
	}
}

// obstacleText has a line for each reason why replicas cannot move, with their topics. It is empty if there is none.
func obstacleText(blocked int, listed []balance.Obstacle) string {
	if blocked == 0 {
		return ""
	}
	return text.Count(blocked, "replica") + " cannot move:\n" + obstacleLines(blocked, listed)
}

func obstacleLines(blocked int, listed []balance.Obstacle) string {
	var reasons []string
	topics := map[string][]string{}
	seen := map[[2]string]bool{}
	for _, o := range listed {
		if topics[o.Message] == nil {
			reasons = append(reasons, o.Message)
		}
		if key := [2]string{o.Message, o.Topic}; !seen[key] {
			seen[key] = true
			topics[o.Message] = append(topics[o.Message], o.Topic)
		}
	}
	var lines strings.Builder
	for _, reason := range reasons {
		names := topics[reason]
		list := strings.Join(names[:min(len(names), shownRows)], ", ")
		if len(names) > shownRows || blocked > len(listed) {
			list += ", ..."
		}
		fmt.Fprintf(&lines, "  %s: %s\n", text.OneLine(list), text.OneLine(reason))
	}
	return lines.String()
}

func progress(p balance.Progress) string {
	return timeleft.Describe(p.BytesDone, p.BytesLeft, p.SecondsLeft)
}

func within(seconds int64) string {
	if seconds <= 0 {
		return ""
	}
	return " in about " + roughly(seconds)
}

func roughly(seconds int64) string { return timeleft.Roughly(seconds) }

// idList writes ids as a command takes them.
func idList(ids []int32) string { return text.Join(ids, ",") }

// poller paces a command that waits: quickly at first, because small drains end at once.
type poller struct{ polls int }

// wait is false if the command was interrupted.
func (p *poller) wait(cmd *cobra.Command) bool {
	p.polls++
	return cli.Pause(cmd.Context(), backoff.Doubled(50*time.Millisecond, 2*time.Second, p.polls-1))
}

// watchBalancer prints what look makes of the balancer's status, until look returns no line of progress. continues tells the user what
// goes on if the wait ends early.
func (f *webClient) watchBalancer(cmd *cobra.Command, out io.Writer, continues string, look func(*balance.Status) (line, notes string, _ error)) error {
	var reported time.Time
	var lastLine, lastNotes string
	for p, heard := new(poller), time.Now(); p.wait(cmd); {
		var s balance.Status
		if err := f.ask(cmd.Context(), http.MethodGet, "/balance", nil, &s); err != nil {
			if rejection, ok := errors.AsType[*cli.WebError](err); ok && rejection.Status < 500 || time.Since(heard) > outlasted {
				return fmt.Errorf("%w\n%s", err, continues)
			}
			continue
		}
		heard = time.Now()
		line, notes, err := look(&s)
		if line == "" {
			return err
		}
		if line != lastLine && time.Since(reported) >= betweenReports {
			lastLine, reported = line, time.Now()
			fmt.Fprintln(out, line)
		}
		if notes != lastNotes {
			lastNotes = notes
			fmt.Fprint(out, notes)
		}
	}
	return errors.New("interrupted. " + continues)
}
