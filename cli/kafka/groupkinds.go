package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// groupKind has what the tools for consumer groups, share groups and Streams groups do alike.
type groupKind struct {
	name   string
	states []string
	// wrongKindError returns the reason why a group of another kind cannot be deleted.
	wrongKindError func(id string) error
}

type groupAction = func(context.Context, *call, *cli.Admin) error

// optionsExcept are the options of another tool without some of them.
func optionsExcept(options []option, names ...string) []option {
	return slices.DeleteFunc(slices.Clone(options), func(o option) bool { return slices.Contains(names, o.name) })
}

// runGroupAction connects and does the one action that the options name.
func (c *call) runGroupAction(ctx context.Context, actions map[string]groupAction) error {
	a := c.arguments()
	wait := a.millis("timeout")
	if a.err != nil {
		return a.err
	}
	for _, name := range []string{"to-offset", "shift-by"} { // Kafka's tools read these for every action.
		if !c.has(name) {
			continue
		}
		if _, err := c.number(name, 64); err != nil {
			return err
		}
	}
	admin, end, err := c.admin(ctx, wait)
	if err != nil {
		return err
	}
	defer end()
	admin.AwaitCoordinators(ctx, c.values["group"])
	return actions[groupActions[slices.IndexFunc(groupActions, c.has)]](ctx, c, admin)
}

// failed prints an error as the tools for groups do.
func (k groupKind) failed(c *call, err error) int {
	if class(err) == illegalArgument || strings.HasPrefix(class(err), "joptsimple.") {
		return brieflyFailed(c, err)
	}
	c.printError("Executing " + k.name + " group command failed due to " + message(err))
	fmt.Fprintln(c.Err, thrown(err))
	return 1
}

// checkGroupOptions has the rules of share groups and Streams groups. views are the options of --describe.
func (c *call) checkGroupOptions(views ...string) error {
	switch err := c.required("bootstrap-server"); {
	case err != nil:
		return err
	case c.has("describe") && c.given("group", "all-groups") == 0:
		return misused("Option [describe] takes one of these options: [all-groups], [group]")
	case c.has("describe") && c.given(views...) > 1:
		return misused("Option [describe] takes at most one of these options: [%s]", strings.Join(views, "], ["))
	case c.has("describe") && len(c.values["state"]) > 0:
		return misused("Option [describe] does not take a value for [state]")
	case c.has("reset-offsets") && c.given("dry-run", "execute") == 2:
		return misused("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
	case c.has("reset-offsets") && c.given("dry-run", "execute") == 0:
		return misused("Option [reset-offsets] takes the option: [execute] or [dry-run]")
	case c.has("dry-run") && !c.has("reset-offsets"):
		return misused("Only Option [reset-offsets] accepts [execute] or [dry-run]")
	}
	return cmp.Or(c.atMostOne(groupPlaces...), c.excluded("group", "all-groups", "list"))
}

// atMostOne checks options that exclude each other.
func (c *call) atMostOne(names ...string) (err error) {
	for _, name := range names {
		err = cmp.Or(err, c.excluded(name, names...))
	}
	return err
}

func (k groupKind) list(ctx context.Context, c *call, admin *cli.Admin) error {
	states, err := c.oneOf("state", "state", k.states...)
	if err != nil {
		return err
	}
	groups, err := admin.Groups(ctx, []string{k.name}, states)
	if !c.has("state") {
		for _, g := range groups {
			fmt.Fprintln(c.Out, g.Group)
		}
		return err
	}
	t := newGrid(plainColumn("GROUP", 15), plainColumn("STATE", 0))
	for _, g := range groups {
		t.add(g.Group, g.GroupState)
	}
	t.print(c)
	return err
}

// chosen are the groups of --group or --all-groups.
func (k groupKind) chosen(ctx context.Context, c *call, admin *cli.Admin) (ids []string) {
	if !c.has("all-groups") {
		return distinct(c.values["group"])
	}
	groups, err := admin.Groups(ctx, []string{k.name}, nil)
	k.report(c, err)
	for _, g := range groups {
		ids = append(ids, g.Group)
	}
	return ids
}

// report prints an error, if there is one, and lets the tool go on with the next group.
func (k groupKind) report(c *call, err error) {
	if err != nil {
		k.failed(c, executionFailed(err))
		c.failUnlessGone(err)
	}
}

// undeletable says why groups may not be deleted. The request itself takes groups of any kind.
func (k groupKind) undeletable(ctx context.Context, admin *cli.Admin, ids []string) (map[string]error, error) {
	groups, err := admin.Groups(ctx, nil, nil)
	listed, rejected := map[string]kmsg.ListGroupsResponseGroup{}, map[string]error{}
	for _, g := range groups {
		listed[g.Group] = g
	}
	var unlisted []string
	for _, id := range ids {
		switch g, ok := listed[id]; {
		case !ok:
			rejected[id], unlisted = k.wrongKindError(id), append(unlisted, id)
		case !strings.EqualFold(g.GroupType, k.name): // Kafka's text, but the group does not count as gone
			rejected[id] = &exception{class(k.wrongKindError(id)), message(k.wrongKindError(id))}
		case g.GroupState != "Empty":
			rejected[id] = cli.WithMessage(kerr.NonEmptyGroup, fmt.Sprintf("%s group '%s' is not EMPTY.", capitalized(k.name), id))
		}
	}
	// The list lacks the groups that the user may not describe.
	for id, g := range admin.DescribeConsumerGroups(ctx, unlisted) {
		if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) {
			rejected[id] = g.Err
		}
	}
	return rejected, err
}

// delete deletes the groups that have not failed yet, adds its own failures, and prints the outcome.
func (k groupKind) delete(ctx context.Context, c *call, admin *cli.Admin, ids []string, failed map[string]error) {
	// The coordinator writes records for each group, so a request has fewer groups than one that only reads.
	const groupsPerRequest = 100
	var done []string
	wanted := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return failed[id] != nil })
	for chunk := range slices.Chunk(wanted, groupsPerRequest) {
		deleted := requests.DeleteGroups(ctx, admin, distinct(chunk)...)
		for _, id := range chunk {
			if err := deleted[id].Err; err != nil {
				failed[id] = err
			} else {
				done = append(done, "'"+id+"'")
			}
		}
	}
	if len(failed) == 0 {
		fmt.Fprintf(c.Out, "Deletion of requested %s groups (%s) was successful.\n", k.name, strings.Join(done, ", "))
		return
	}
	c.printError("Deletion of some " + k.name + " groups failed:")
	for _, id := range slices.Sorted(maps.Keys(failed)) {
		fmt.Fprintf(c.Out, "* Group '%s' could not be deleted due to: %s\n", id, thrown(failed[id]))
		c.failUnlessGone(failed[id])
	}
	if len(done) > 0 {
		fmt.Fprintf(c.Out, "\nThese %s groups were deleted successfully: %s\n", k.name, strings.Join(done, ", "))
	}
}

// failUnlessGone lets the tool end with 1 after an error. A group that does not exist is no
// failure: scripts that clean up or wait for a group rely on Kafka's 0 there.
func (c *call) failUnlessGone(err error) {
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		c.incomplete.Store(true)
	}
}

// coordinators are those of the groups, if the command prints them.
func (c *call) coordinators(ctx context.Context, admin *cli.Admin, ids []string) kadm.FindCoordinatorResponses {
	if !c.has("state") {
		return nil
	}
	return admin.Coordinators(ctx, ids)
}
