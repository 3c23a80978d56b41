package follow

import (
	"context"
	"errors"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// A source lists only the topics and groups that the link's user may describe, and does not say that there are
// others. But it rejects a request for a name that it hides, whether or not the name exists. So the link
// asks for each name that it finds in an ACL or a committed offset.

const maxTopicName = 249

// probes maps the names to ask for to the names that operators see. A prefix is shown as in "pay.*".
type probes map[string]string

// findHidden adds an obstacle for the names in the source's ACLs that the link cannot see. It returns why further topics may be hidden.
func (s *Service) findHidden(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (note string) {
	if errors.Is(in.aclsErr, source.ErrNoAuthorizer) {
		in.hidesNoTopic = true
		return ""
	}
	topics, groups := probesIn(in.acls, link, in.view)
	topics[anyName] = ""
	hidden, err := from.Hidden(ctx, slices.Sorted(maps.Keys(topics)))
	in.hidesNoTopic = in.aclsErr == nil && err == nil && len(hidden) == 0
	in.obstacles = append(in.obstacles, hiddenObstacles(link, "topics", "READ", topics, hidden, err)...)
	if len(groups) > 0 {
		hidden, err := from.HiddenGroups(ctx, slices.Sorted(maps.Keys(groups)))
		in.obstacles = append(in.obstacles, hiddenObstacles(link, "consumer groups", "DESCRIBE", groups, hidden, err)...)
	}
	switch {
	case in.aclsErr != nil:
		return "it is unknown whether ACLs hide topics from the link's user, which needs DESCRIBE on the cluster to find out"
	case slices.Contains(hidden, anyName) && link.Topics == "":
		return "the link's user may not see all topics, and it is unknown whether the source has others"
	}
	return ""
}

// probesIn lists what ACLs name, the link is meant to follow, and the source does not show.
func probesIn(acls []metadata.ACL, link *metadata.Link, view *source.View) (topics, groups probes) {
	topics, groups = probes{}, probes{}
	follows, _ := link.Matcher() // it was checked before the link was stored
	mayFollow := prefixMatcher(link.Topics)
	for i, a := range acls {
		if i > 0 && a.ACLResource == acls[i-1].ACLResource {
			continue
		}
		name, shown, followed := a.Name, a.Name, follows
		if a.Pattern == metadata.ACLPatternPrefixed {
			name, shown, followed = a.Name+anyName[:max(0, min(len(anyName), maxTopicName-len(a.Name)))], a.Name+"*", mayFollow
		}
		switch {
		case a.Type == metadata.ACLTopic && metadata.ValidTopicName(name) && !metadata.IsInternal(name) && view.Topics[name] == nil && followed(a.Name):
			topics[name] = shown
		case a.Type == metadata.ACLGroup && link.Groups == metadata.GroupsByOffsets && name != "*" && !strings.HasPrefix(name, metadata.TrialPrefix):
			groups[name] = shown
		}
	}
	return topics, groups
}

// findHiddenByOffsets finds hidden topics by the copied offsets, which works also if the link cannot list ACLs.
func (d *linkCoordinator) findHiddenByOffsets(ctx context.Context, link *metadata.Link, in *inspection, r *reports) {
	if errors.Is(in.aclsErr, source.ErrNoAuthorizer) {
		return
	}
	topics := probes{}
	for _, s := range r.standbyShards {
		for _, name := range s.AbsentTopics {
			if in.view.Topics[name] == nil && d.follows(name) {
				topics[name] = name
			}
		}
	}
	if len(topics) > 0 {
		hidden, err := d.source.Hidden(ctx, slices.Sorted(maps.Keys(topics)))
		in.obstacles = append(in.obstacles, hiddenObstacles(link, "topics", "READ", topics, hidden, err)...)
	}
}

func hiddenObstacles(link *metadata.Link, kind, permission string, asked probes, hidden []string, err error) []Trouble {
	var f Findings
	if err != nil {
		f.obstacle("", "The source does not say which %s it hides: %v", kind, err)
	}
	accepted, _ := metadata.WholeNames(link.AcceptedHidden) // it was checked before the link was stored
	var names []string
	for _, name := range hidden {
		if shown := asked[name]; shown != "" && !accepted.MatchString(shown) {
			names = append(names, shown)
		}
	}
	if len(names) > 0 {
		f.obstacle("", "The source hides these %s from the link's user, so they are not copied if they exist: %s. Grant that user %s on them, "+
			"or leave them behind with `gregor follow acknowledge %s --hidden REGEX`.", kind, some(names), permission, link.Name)
	}
	return f.Obstacles
}

// prefixMatcher returns a function that says whether a name that begins with a prefix can match a regular
// expression. It takes anchors and word boundaries as met, so it errs only towards yes. An empty expression matches all names.
func prefixMatcher(pattern string) func(prefix string) bool {
	var prog *syntax.Prog
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err == nil {
		prog, err = syntax.Compile(re.Simplify())
	}
	if pattern == "" || err != nil {
		return func(string) bool { return true }
	}
	var reach func(states map[uint32]bool, pc uint32)
	reach = func(states map[uint32]bool, pc uint32) {
		if states[pc] {
			return
		}
		states[pc] = true
		switch inst := &prog.Inst[pc]; inst.Op {
		case syntax.InstAlt, syntax.InstAltMatch:
			reach(states, inst.Out)
			reach(states, inst.Arg)
		case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
			reach(states, inst.Out)
		default:
		}
	}
	consuming := []syntax.InstOp{syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL}
	return func(prefix string) bool {
		states := map[uint32]bool{}
		reach(states, uint32(prog.Start))
		for _, r := range prefix {
			next := map[uint32]bool{}
			for pc := range states {
				if inst := &prog.Inst[pc]; slices.Contains(consuming, inst.Op) && inst.MatchRune(r) {
					reach(next, inst.Out)
				}
			}
			states = next
		}
		return len(states) > 0
	}
}
