package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/reset"
	"github.com/gregor-broker/gregor/internal/overlap"
)

// plan is where groups go on from.
type plan map[string]map[cli.TopicPartition]int64

const activeGroup = "Assignments can only be reset if the group '%s' is inactive, but the current state is %s."

// resetOffsets plans for all groups before it commits any offset, so an invalid plan changes nothing.
func resetOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	ids, err := c.chosen(ctx, admin)
	if err != nil {
		return err
	}
	resets, err := c.planResets(ctx, admin, ids)
	if err != nil {
		return err
	}
	if c.has("execute") {
		failed := resets.commit(ctx, admin)
		if len(resets) == 1 && len(failed) == 1 {
			return c.commitError(ids[0], failed[ids[0]])
		}
		for _, id := range slices.Sorted(maps.Keys(failed)) {
			delete(resets, id)
			c.resetFailed(id, failed[id])
		}
	}
	if c.has("export") {
		fmt.Fprintln(c.Out, resets.csv(len(c.values["group"]) == 1))
		return nil
	}
	resets.print(c)
	return nil
}

// planResets has no offsets for a group that is active.
func (c *call) planResets(ctx context.Context, admin *cli.Admin, ids []string) (plan, error) {
	resets, described := plan{}, admin.DescribeConsumerGroups(ctx, ids)
	var inactive []string
	for _, id := range ids {
		switch g, err := described[id].Value, described[id].Err; {
		case errors.Is(err, kerr.GroupIDNotFound) || err == nil && (g.State == "Empty" || g.State == "Dead"):
			inactive = append(inactive, id)
		case err != nil:
			return nil, &exception{"java.lang.RuntimeException", thrown(executionFailed(err))}
		default:
			c.printFailure(fmt.Sprintf(activeGroup, id, g.State))
			resets[id] = nil
		}
	}
	committed := admin.CommittedOfGroups(ctx, inactive)
	var expected []cli.TopicPartition
	for _, id := range inactive {
		switch {
		case c.has("from-file"):
			planned, err := c.planOfFile()
			if err != nil {
				return nil, err
			}
			expected = slices.AppendSeq(expected, maps.Keys(planned[id]))
		case c.has("all-topics"):
			expected = slices.AppendSeq(expected, maps.Keys(committed[id].Value))
		}
	}
	c.warnOfSkippedGroups(ids)
	admin.Remember(expected)
	for _, id := range inactive {
		err := committed[id].Err
		if err == nil {
			resets[id], err = c.newOffsets(ctx, admin, id, committed[id].Value)
		}
		if err != nil {
			return nil, err
		}
	}
	return resets, nil
}

// errNotAttempted is the outcome for the groups that were left after a timeout or an interrupt.
var errNotAttempted = outcome.Refusal(errors.New("The command stopped before it reached this group."))

// commit returns the errors by group. An OffsetCommit request has only one group, so several are sent
// at a time. After a timeout no more are sent, because each could take as long.
func (p plan) commit(ctx context.Context, admin *cli.Admin) map[string]error {
	const inFlight = 16
	ids := slices.Sorted(maps.Keys(p))
	errs := make([]error, len(ids))
	var timedOut atomic.Bool
	overlap.Limited(inFlight, ids, func(i int, id string) {
		if len(p[id]) == 0 {
			return
		}
		if timedOut.Load() || ctx.Err() != nil {
			errs[i] = errNotAttempted
		} else if errs[i] = reset.Commit(ctx, admin, id, p[id]); errors.Is(errs[i], context.DeadlineExceeded) {
			timedOut.Store(true)
		}
	})
	failed := map[string]error{}
	for i, err := range errs {
		if err != nil {
			failed[ids[i]] = err
		}
	}
	return failed
}

// resetFailed names a group that is missing from the printed offsets.
func (c *call) resetFailed(id string, err error) {
	c.complain("Error: Group '%s' %s", id, reset.Explain(err))
}

// commitError is the error with which a tool ends after a commit. Kafka's text reads like a refusal, so any other result is printed first.
func (c *call) commitError(id string, err error) error {
	if err != nil && outcome.Of(err) != outcome.Refused {
		c.resetFailed(id, err)
	}
	return cli.Refused(err)
}

// planOfFile reads --from-file once for all groups.
func (c *call) planOfFile() (plan, error) {
	if c.planned != nil {
		return c.planned, nil
	}
	file, err := c.text("from-file")
	if err == nil {
		c.planned, err = readPlan(file, c.values["group"])
	}
	return c.planned, err
}

// warnOfSkippedGroups names the groups that --from-file has, and that are not among the chosen groups.
func (c *call) warnOfSkippedGroups(chosen []string) {
	skipped := maps.Clone(c.planned)
	for _, id := range chosen {
		delete(skipped, id)
	}
	for _, id := range slices.Sorted(maps.Keys(skipped)) {
		fmt.Fprintf(c.Err, "warning: the rows of the group %q are skipped; to reset that group, name it with --group\n", id)
	}
}

func (p plan) print(c *call) {
	group, topic := 15, 15
	for id, offsets := range p {
		group = max(group, len([]rune(id)))
		for s := range offsets {
			topic = max(topic, len(s.Topic))
		}
	}
	if len(p) > 0 {
		fmt.Fprintf(c.Out, "\n%-*s %-*s %-10s %s", group, "GROUP", topic, "TOPIC", "PARTITION", "NEW-OFFSET")
	}
	for _, id := range slices.Sorted(maps.Keys(p)) {
		for _, s := range slices.SortedFunc(maps.Keys(p[id]), cli.TopicPartition.Compare) {
			fmt.Fprintf(c.Out, "\n%-*s %-*s %-10d %d", group, id, topic, s.Topic, s.Partition, p[id][s])
		}
	}
	fmt.Fprintln(c.Out)
}

func (p plan) csv(oneGroup bool) string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(p)) {
		for _, s := range slices.SortedFunc(maps.Keys(p[id]), cli.TopicPartition.Compare) {
			if !oneGroup {
				b.WriteString(quoted(id) + ",")
			}
			fmt.Fprintf(&b, "%s,%d,%d\n", quoted(s.Topic), s.Partition, p[id][s])
		}
	}
	return b.String()
}

// quoted quotes a field of CSV where Kafka's tool does: it does not look into long ones.
func quoted(field string) string {
	const looksInto = 24
	if len([]rune(field)) <= looksInto && !strings.ContainsFunc(field, func(r rune) bool { return r <= ',' }) {
		return field
	}
	return `"` + strings.ReplaceAll(field, `"`, `""`) + `"`
}

// newOffsets finds where a group goes on from.
func (c *call) newOffsets(ctx context.Context, admin *cli.Admin, id string, committed map[cli.TopicPartition]requests.Committed) (map[cli.TopicPartition]int64, error) {
	targets, err := c.resetTargets(ctx, admin, id, committed)
	if err != nil || targets == nil {
		return nil, err
	}
	changes, err := reset.Plan(ctx, admin, targets, committed)
	if shift, ok := errors.AsType[*offsetreset.ShiftError](err); ok {
		return nil, wrongArgument("%s", shift)
	} else if err != nil {
		return nil, err
	}
	for _, change := range changes {
		c.warnOfAdjustment(change, targets[change.Partition].Kind)
	}
	return offsetreset.NewOffsets(changes), nil
}

// warnOfAdjustment says why a partition does not get the offset that was asked for.
func (c *call) warnOfAdjustment(change offsetreset.Change, kind offsetreset.Kind) {
	switch tp := change.Partition; {
	case kind == offsetreset.Time && change.Wanted == offsetreset.None:
		out := c.Out
		if c.has("export") { // --from-file must be able to read the output
			out = c.Err
		}
		fmt.Fprintf(out, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", tp.Partition, tp.Topic)
	case (kind == offsetreset.Offset || kind == offsetreset.Shift) && change.Wanted != change.New:
		comparison := "higher than latest"
		if change.Wanted < change.New {
			comparison = "lower than earliest"
		}
		c.log("WARN", "org.apache.kafka.tools.GroupOffsetsResetter",
			fmt.Sprintf("New offset (%d) is %s offset for topic partition %s. Value will be set to %d.", change.Wanted, comparison, tp, change.New))
	}
}

type resetTargets = map[cli.TopicPartition]offsetreset.Target

// checkScopesAgree fails if --all-topics means other partitions than those of --topic, which are sorted.
func (c *call) checkScopesAgree(id string, named []cli.TopicPartition, committed map[cli.TopicPartition]requests.Committed) error {
	if c.given("all-topics", "topic") == 2 && !slices.Equal(partitionsIn(committed), named) {
		return misused("The named topics differ from all topics of the group '%s'. Leave out one of the two options.", id)
	}
	return nil
}

// checkDeletionScopes ignores the named partitions without an offset, in which a deletion changes nothing.
func (c *call) checkDeletionScopes(ctx context.Context, admin *cli.Admin, committed map[cli.TopicPartition]requests.Committed) error {
	named, _, err := c.spots(ctx, admin)
	if err != nil {
		return err
	}
	return c.checkScopesAgree(c.values["group"][0], slices.DeleteFunc(named, func(tp cli.TopicPartition) bool {
		_, ok := committed[tp]
		return !ok
	}), committed)
}

// resetTargets is nil for a group that --from-file does not have.
func (c *call) resetTargets(ctx context.Context, admin *cli.Admin, id string, committed map[cli.TopicPartition]requests.Committed) (_ resetTargets, err error) {
	var spots []cli.TopicPartition
	switch {
	case c.has("all-topics") && !c.has("topic"):
		spots = slices.Collect(maps.Keys(committed))
		if len(spots) == 0 && c.given("all-groups", "from-file") == 0 {
			fmt.Fprintf(c.Err, "warning: nothing to reset: the group %q has no offsets, or is of a type that needs another tool\n", id)
		}
	case c.has("topic"):
		var missing []absent
		if spots, missing, err = c.spots(ctx, admin); err != nil {
			return nil, err
		}
		if len(missing) > 0 {
			return nil, missing[0].err
		}
		if err := c.checkScopesAgree(id, spots, committed); err != nil {
			return nil, err
		}
	case !c.has("from-file"):
		return nil, misused("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	if err := mustLead(ctx, admin, spots); err != nil {
		return nil, err
	}
	if !c.has("from-file") {
		to, err := c.resetTarget()
		return offsetreset.All(spots, to), err
	}
	planned, err := c.planOfFile()
	if err != nil {
		return nil, err
	}
	if planned[id] == nil {
		c.printFailure("No reset plan for group " + id + " found.")
		return nil, nil
	}
	targets := resetTargets{}
	for tp, offset := range planned[id] {
		targets[tp] = offsetreset.Target{Kind: offsetreset.Offset, N: offset}
	}
	if c.has("topic") && slices.ContainsFunc(partitionsIn(planned[id]), func(tp cli.TopicPartition) bool { return !slices.Contains(spots, tp) }) {
		return nil, wrongArgument("--topic does not limit --from-file, which has other partitions for the group '%s'. Remove these rows, or leave out --topic.", id)
	}
	return targets, mustLead(ctx, admin, partitionsIn(planned[id]))
}

// resetTarget reads the option that has the same target for all partitions.
func (c *call) resetTarget() (to offsetreset.Target, err error) {
	switch {
	case c.has("to-offset"):
		to.Kind = offsetreset.Offset
		to.N, err = c.number("to-offset", 64)
	case c.has("to-earliest"):
		to.Kind = offsetreset.Earliest
	case c.has("to-latest"):
		to.Kind = offsetreset.Latest
	case c.has("shift-by"):
		to.Kind = offsetreset.Shift
		to.N, err = c.number("shift-by", 64)
	case c.has("to-datetime"):
		text, err := c.text("to-datetime")
		if err != nil {
			return to, err
		}
		at, err := datetime(text)
		return offsetreset.Target{Kind: offsetreset.Time, At: at}, err
	case c.has("by-duration"):
		text, err := c.text("by-duration")
		if err != nil {
			return to, err
		}
		ago, err := cli.ParseDuration(text)
		if err != nil {
			return to, &exception{"java.time.format.DateTimeParseException", err.Error()}
		}
		to.Kind, to.At = offsetreset.Time, c.began.Add(-ago)
	case c.has("to-current"):
		to.Kind = offsetreset.Current
	default:
		err = misused("Option '[reset-offsets]' requires one of the following scenarios: [[%s]]", strings.Join(groupPlaces, "], ["))
	}
	return to, err
}

// mustLead refuses partitions that do not exist or have no leader.
func mustLead(ctx context.Context, admin *cli.Admin, spots []cli.TopicPartition) error {
	var topics []string
	for _, s := range spots {
		topics = append(topics, s.Topic)
	}
	if len(topics) == 0 {
		return nil
	}
	found, err := admin.Topics(ctx, slices.Compact(slices.Sorted(slices.Values(topics)))...)
	if err != nil {
		return err
	}
	var gone, leaderless []string
	for _, s := range slices.SortedFunc(slices.Values(spots), cli.TopicPartition.Compare) {
		name := fmt.Sprintf("%s-%d", s.Topic, s.Partition)
		if p, ok := found[s.Topic].Partitions[s.Partition]; !ok {
			gone = append(gone, name)
		} else if p.Leader < 0 {
			leaderless = append(leaderless, name)
		}
	}
	text := ""
	switch {
	case len(gone) > 0:
		text = fmt.Sprintf("The partitions \"%s\" do not exist", strings.Join(gone, ","))
		return cli.Refusal(kerr.UnknownTopicOrPartition.Code, &text)
	case len(leaderless) > 0:
		text = fmt.Sprintf("The partitions \"%s\" have no leader", strings.Join(leaderless, ","))
		return cli.Refusal(kerr.LeaderNotAvailable.Code, &text)
	}
	return nil
}

// datetime reads a time of ISO 8601, which is UTC where it names no zone.
func datetime(text string) (time.Time, error) {
	for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
		if t, err := time.Parse("2006-1-2T15:4:5"+zone, text); err == nil { // leading zeros are optional
			return t, nil
		}
	}
	return time.Time{}, &exception{"java.lang.RuntimeException", fmt.Sprintf("java.text.ParseException: Unparseable date: \"%s\"", text)}
}
