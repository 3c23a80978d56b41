package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// SetForwarding switches the link's forwarding on or off. Batches in flight get their outcomes as usual.
func (s *Service) SetForwarding(ctx context.Context, name string, r ForwardingRequest) (*ForwardingResult, error) {
	if err := checkRiskNames(r.Forward, r.AcceptedRisks); err != nil {
		return nil, err
	}
	_, link, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	set := func(_ *metadata.Image, l *metadata.Link) error {
		l.Forward, l.AcceptedRisks = r.Forward, r.AcceptedRisks
		if r.Forward {
			l.Switch.Failure = "" // the migration continues in steps, so clients are no longer sent back to the source
		}
		return checkBeforeCutover(l)
	}
	next, result := *link, &ForwardingResult{}
	if err := set(nil, &next); err != nil {
		return nil, err
	}
	if r.Forward {
		from, view, err := s.reach(ctx, &next)
		if err != nil {
			return nil, err
		}
		defer from.Close()
		if result.Warnings, err = s.checkForwarding(ctx, &next, from, s.inspect(ctx, &next, from, view), r.DryRun); err != nil {
			return nil, err
		}
	}
	if !r.DryRun {
		_, err = s.amend(ctx, link.ID, nil, set)
	}
	return result, err
}

func checkBeforeCutover(l *metadata.Link) error {
	switch {
	case l.State == metadata.LinkOwn:
		return reject(kerr.PolicyViolation, "The link has cut over, so all topics and groups belong to this cluster.")
	case l.Switching():
		return reject(kerr.PolicyViolation, "A cutover is in progress. Wait for its end, or cancel it with `gregor follow switch %s --cancel`.", l.Name)
	}
	return nil
}

func checkRiskNames(forward bool, accepted []string) error {
	if !forward && len(accepted) > 0 {
		return reject(kerr.InvalidRequest, "--accept-risks needs --forward.")
	}
	for _, name := range accepted {
		if !slices.Contains(riskNames, name) {
			return reject(kerr.InvalidRequest, "%.64q is not the name of a risk. The names are %s.", name, strings.Join(riskNames, ", "))
		}
	}
	return nil
}

// checkForwarding fails if the link must not forward. A dry run gets the risks as a warning instead, so that it shows everything at once.
func (s *Service) checkForwarding(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection, dryRun bool) (warnings []string, _ error) {
	img := s.o.Cluster.Image()
	risks, err := s.risksOfBrokers(ctx, img, link)
	if err != nil {
		return nil, fmt.Errorf("the security settings of all brokers must be checked first: %w", err)
	}
	if s.enforcesSourceACLs(link) {
		added, kept, _ := aclChanges(img, in.access)
		acls := compareACLs(img, link, in, slices.Concat(added, kept))
		if acls == nil {
			return nil, reject(kerr.InvalidRequest, "The source's ACLs cannot be read: %v", cmp.Or(in.aclsErr, in.groupSupportErr))
		}
		if acls.NotCopied != "" {
			risks = append(risks, risk{riskDifferentACLs, acls.NotCopied})
		}
		if r, found := s.groupsRisk(acls, func(a metadata.ACL) bool { return coversSomeTopic(a, in.topics) }); found && !accepts(link, r.Name) {
			risks = append(risks, r)
		}
		warnings = differenceWarnings(acls.AllowedOnlyHere, in.topics)
	}
	if link.LowProducerIDs && !accepts(link, riskOldProducerIDs) {
		risks = append(risks, risk{riskOldProducerIDs, "Producers that used this cluster before it had a link may have the ids of the source's producers, so restart them first"})
	}
	if len(risks) > 0 && !dryRun {
		return nil, reject(kerr.PolicyViolation, "--forward is rejected, and nothing was changed. %s", explainRisks(link, risks))
	}
	if len(risks) > 0 {
		warnings = append(warnings, "--forward would be rejected. "+explainRisks(link, risks))
	}
	if link.Groups == metadata.GroupsByLog {
		warnings = append(warnings, "The link has --groups log, so only producers can move before the cutover. Moving consumer groups needs a link with --groups offsets.")
	}
	return append(warnings, writeWarnings(ctx, from, in)...), nil
}

// risksOfBrokers names one broker for each risk. A broker that is down makes the same checks before it forwards.
func (s *Service) risksOfBrokers(ctx context.Context, img *metadata.Image, link *metadata.Link) (risks []risk, _ error) {
	for _, b := range img.Brokers() {
		if b.Fenced {
			continue
		}
		response, err := s.ask(ctx, b.ID, Question{Risks: true})
		if err != nil {
			return nil, err
		}
		for _, r := range response.Risks {
			if !accepts(link, r.Name) && !slices.ContainsFunc(risks, func(known risk) bool { return known.Name == r.Name }) {
				risks = append(risks, r)
			}
		}
	}
	return risks, nil
}

func explainRisks(link *metadata.Link, risks []risk) string {
	var causes []string
	names := slices.Clone(link.AcceptedRisks)
	for _, r := range risks {
		causes, names = append(causes, r.String()), append(names, r.Name)
	}
	return fmt.Sprintf("The source sees only the link's user, so it accepts every write that this cluster admits. %s "+
		"Remove these risks, or confirm them with --accept-risks %s", strings.Join(causes, " "), strings.Join(names, ","))
}

func coversSomeTopic(a metadata.ACL, topics []*source.Topic) bool {
	return slices.ContainsFunc(topics, func(t *source.Topic) bool { return coversTopic(a, t.Name) })
}

func differenceWarnings(differences []metadata.ACL, topics []*source.Topic) []string {
	relevant := slices.DeleteFunc(slices.Clone(differences), func(a metadata.ACL) bool { return !coversSomeTopic(a, topics) })
	if len(relevant) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("The ACLs here allow writes to mirror topics that the source's ACLs may not allow, for %s. "+
		"These writes are not forwarded until both clusters have the same ACLs for them.", principalsOf(relevant))}
}

// writeWarnings does not reject a link, because an operator may grant WRITE team by team.
func writeWarnings(ctx context.Context, from *source.Source, in *inspection) []string {
	if errors.Is(in.aclsErr, source.ErrNoAuthorizer) {
		return nil
	}
	denied, err := from.Unwritable(ctx)
	if err != nil {
		return []string{fmt.Sprintf("It is unknown whether the link's user has WRITE on the source's topics: %v.", err)}
	}
	forwarded := map[string]bool{}
	for _, t := range in.topics {
		forwarded[t.Name] = metadata.IsForwardable(t.Name)
	}
	if denied = slices.DeleteFunc(denied, func(name string) bool { return !forwarded[name] }); len(denied) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("The link's user lacks WRITE at the source on %s, so their producers cannot move yet. Before you add an ACL, look up the source's %s. "+
		"If it is true, an ACL for --topic '*' locks your applications out of every topic that had no ACL.", first(maxNamedTopics, denied), allowEveryoneKey)}
}

const maxNamedTopics = 20

// checkNoApplicationMoved keeps a link from being removed under the applications that depend on it.
func checkNoApplicationMoved(link *metadata.Link) error {
	var groups []string
	for _, g := range link.MovedGroups {
		groups = append(groups, g.Name)
	}
	switch {
	case len(groups) > 0:
		return reject(kerr.PolicyViolation, "Removing the link would delete the offsets of the moved groups %s. "+
			"First run `gregor follow move-group %s GROUP --back` for each of them, or add --force.", some(groups), link.Name)
	case link.Forward:
		return reject(kerr.PolicyViolation, "The link forwards writes. Without the link, the moved producers would create topics and write here. "+
			"Point them to the source and run `gregor follow update %s --forward=false`, or add --force.", link.Name)
	}
	return nil
}
