package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config/dynamic"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// inspection is what a source has beside records and offsets.
type inspection struct {
	view   *source.View
	topics []*source.Topic
	// hidesNoTopic says that the link has found no sign that view lacks topics.
	hidesNoTopic bool
	// configs lacks the topics of which the source did not tell.
	configs map[string]source.Configs
	access  metadata.SourceAccess
	// failed are the questions that the source has neither answered nor refused for lack of a right.
	failed []error
	parts  []Part
	// acls are all of the source's ACLs, also those that are not copied, or aclsErr says why they are not known.
	acls    []metadata.ACL
	aclsErr error
	// authorizerErr says why this cluster must not get the ACLs.
	authorizerErr error
	// aclsUnknown says that the link is to copy ACLs, and could not learn them in this look. uncopied has the resources whose ACLs could not be
	// stored, or would not be enforced.
	aclsUnknown bool
	uncopied    map[metadata.ACLResource]bool
	// groupSupport is asked for only if the source has ACLs for groups. groupSupportErr says that no broker has responded.
	groupSupport    source.GroupSupport
	groupSupportErr error
	// closed are the mirror topics for which access has denyReading.
	closed []*metadata.Topic
	// obstacles are what the source's access control puts in the way of a switch.
	obstacles []Trouble
}

func (in *inspection) obstacle(format string, args ...any) {
	in.obstacles = append(in.obstacles, Trouble{Partition: -1, What: fmt.Sprintf(format, args...)})
}

// topicsOf lists some of the source's topics by name.
func topicsOf(view *source.View, chosen func(topic string) bool) (topics []*source.Topic) {
	for _, name := range slices.Sorted(maps.Keys(view.Topics)) {
		if t := view.Topics[name]; chosen(name) && len(t.Partitions) > 0 {
			topics = append(topics, t)
		}
	}
	return topics
}

func lacksRight(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed)
}

// inspect asks the source side by side, so that a question which is never answered holds up no other.
func (s *Service) inspect(ctx context.Context, link *metadata.Link, from *source.Source, view *source.View) *inspection {
	follows, _ := link.Matcher() // it was checked before the link was stored
	in := &inspection{view: view, topics: topicsOf(view, follows)}
	queries := []func(context.Context, *metadata.Link, *source.Source, *inspection) (Part, error){s.askSettings, s.askGroupSettings, s.askACLs, s.askQuotas, s.askUsers}
	parts, errs := make([]Part, len(queries)), make([]error, len(queries))
	var asking sync.WaitGroup
	for i, ask := range queries {
		asking.Go(func() { parts[i], errs[i] = ask(ctx, link, from, in) })
	}
	asking.Wait()
	records := Part{Name: recordsPart, Followed: true, Note: s.findHidden(ctx, link, from, in)}
	if problem, certain := s.openCluster(in); certain && link.Access {
		in.obstacle("%s", problem)
	}
	in.parts = slices.Concat([]Part{records}, groupParts(link.Groups), parts)
	in.failed = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	return in
}

func groupParts(how metadata.LinkGroups) []Part {
	groups, transactions := Part{Name: "groups", Followed: how != metadata.GroupsNone}, Part{Name: "transactions", Followed: how == metadata.GroupsByLog}
	if how == metadata.GroupsByOffsets {
		groups.Note = "only offsets, so members join again at the cutover"
	}
	if how == metadata.GroupsNone {
		groups.Note = "this cluster's groups keep running, and the cutover brings the source's offsets in the link's topics"
	}
	if how != metadata.GroupsByLog {
		transactions.Note = "those that are open at the cutover are aborted, and their producers have to start again"
	}
	return []Part{groups, transactions}
}

// unavailablePart returns the Part for a query that the source has rejected or failed. A missing permission is no failure.
func unavailablePart(name, right string, err error) (Part, error) {
	if lacksRight(err) {
		return Part{Name: name, Note: "needs " + right}, nil
	}
	return Part{Name: name, Note: "the source does not tell"}, fmt.Errorf("The source does not tell its %s: %w", name, err)
}

func (s *Service) askSettings(ctx context.Context, _ *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	var names []string
	for _, t := range in.topics {
		names = append(names, t.Name)
	}
	configs, err := from.Configs(ctx, names)
	var denied []string
	for _, name := range names {
		switch c, told := configs[name]; {
		case !told || c.Err == nil:
			continue
		case lacksRight(c.Err):
			denied = append(denied, name)
		case !errors.Is(c.Err, kerr.UnknownTopicOrPartition): // deleted just now
			err = fmt.Errorf("%s: %w", name, c.Err)
		}
		delete(configs, name)
	}
	in.configs = configs
	if denied = slices.DeleteFunc(denied, metadata.IsInternal); err == nil && len(denied) > 0 {
		return Part{Name: "settings", Followed: len(configs) > 0, Note: "needs DESCRIBE_CONFIGS on " + some(denied) + ", whose records are kept for ever here"}, nil
	}
	if err != nil {
		return unavailablePart("settings", "DESCRIBE_CONFIGS on the topics", err)
	}
	return Part{Name: "settings", Followed: true}, nil
}

// askGroupSettings copies them because of share.auto.offset.reset: with the default, a share group skips records.
func (s *Service) askGroupSettings(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	part := Part{Name: "group settings", Followed: link.Groups != metadata.GroupsNone}
	if !part.Followed {
		return part, nil
	}
	all, err := from.GroupConfigs(ctx)
	groups, rules, img := map[string]map[string]string{}, dynamic.Rules(s.o.Config), s.o.Cluster.Image()
	var rejected []string
	for name, configs := range all {
		err, groups[name] = cmp.Or(err, configs.Err), map[string]string{}
		for key, c := range configs.Values {
			switch r := (metadata.ConfigResource{Type: metadata.ConfigGroup, Name: name}); {
			case c.Origin != source.OfGroup:
			case rules.Validate(r, map[string]string{key: c.Value}, []string{key}) == nil && !img.AwaitsUpgrade(rules, r.Type, key):
				groups[name][key] = c.Value
			default:
				rejected = append(rejected, key+" of "+name)
			}
		}
	}
	if err != nil {
		part, _ = unavailablePart(part.Name, "DESCRIBE_CONFIGS on groups and on the cluster", err)
		return part, nil // no switch is held up for them
	}
	if in.access.Groups = groups; len(rejected) > 0 {
		part.Note = "except those that are not valid here: " + some(rejected)
	}
	return part, nil
}

func (s *Service) askQuotas(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	if !link.Access {
		return Part{Name: quotasPart}, nil
	}
	quotas, err := from.Quotas(ctx)
	if err != nil {
		part, _ := unavailablePart(quotasPart, "DESCRIBE_CONFIGS on the cluster", err)
		return part, nil // no switch is held up for them
	}
	in.access.Quotas = append([]metadata.QuotaAlteration{}, quotas...)
	return Part{Name: quotasPart, Followed: true}, nil
}

const (
	recordsPart   = "records"
	passwordsPart = "passwords"
	aclsPart      = "ACLs"
	quotasPart    = "quotas"
	noACLsNote    = "the source has none"
)

// maxNamedUsers bounds the users that are named for one mechanism. An operator has to see each of them before the cutover.
const maxNamedUsers = 100

// askUsers names the source's SCRAM users who lack a password here for one of their mechanisms. No API tells passwords.
// It also lists the credentials for syncAccess.
func (s *Service) askUsers(ctx context.Context, link *metadata.Link, from *source.Source, in *inspection) (Part, error) {
	part := Part{Name: passwordsPart}
	if link.Switching() {
		return part, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout) // Kafka may never answer who lacks the right
	defer cancel()
	there, err := from.Credentials(ctx)
	if lacksRight(err) {
		part.Note = "it is unknown which users need one, because the link's user lacks DESCRIBE on the cluster"
		return part, nil
	}
	if err == nil {
		in.access.Credentials = append([]metadata.ScramID{}, there...)
	}
	here := map[metadata.ScramID]bool{}
	for _, id := range s.o.Cluster.Image().Scram().IDs() {
		here[id] = true
	}
	var notes []string
	for _, mechanism := range []metadata.ScramMechanism{metadata.ScramSHA256, metadata.ScramSHA512} {
		var users []string
		for _, id := range there {
			if id.Mechanism == mechanism && !here[id] {
				users = append(users, id.User)
			}
		}
		if len(users) > 0 {
			notes = append(notes, fmt.Sprintf("set %s for %s", mechanism, first(maxNamedUsers, users)))
		}
	}
	part.Note = strings.Join(notes, "; ")
	return part, nil
}

// some names the first few of a list, and counts the others.
func some(names []string) string { return first(3, names) }

// first names the first n of a list in alphabetical order, and counts the others.
func first(n int, names []string) string { return text.List(slices.Sorted(slices.Values(names)), n) }

// syncAccess asks the controller only if something differs.
func (d *linkCoordinator) syncAccess(ctx context.Context, link *metadata.Link, in *inspection, f *Findings) {
	outcome, plans := metadata.SyncAccess(d.o.Cluster.Image(), link.ID, in.access)
	var err error
	if len(plans) > 0 {
		outcome, err = d.o.Cluster.SyncAccess(ctx, link.ID, in.access)
	}
	if err := decided(outcome, err); err != nil {
		f.obstacle("", "Not all ACLs and quotas are copied. %v", err)
		in.uncopied = differingResources(d.o.Cluster.Image(), in.access)
	}
	if denials := d.ignoredDenials(in); len(denials) > 0 {
		f.obstacle("", "%s", describeIgnoredDenials(denials))
		unenforced := resourcesWith(denials)
		maps.Copy(unenforced, in.uncopied)
		in.uncopied = unenforced
	}
}
