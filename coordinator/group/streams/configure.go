package streams

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Status is the application's status in a heartbeat response; clients act on
// the status. The numbers are Kafka's.
type Status int8

// What a member is told.
const (
	StaleTopology Status = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
	// Ready is never sent: all topics are there.
	Ready Status = -1
)

// Configured is what a topology comes to with the topics that exist.
type Configured struct {
	// Status is Ready, or the reason why no task can run, which Detail explains.
	Status Status
	Detail string
	// Subtopologies are ordered by id. There are none if source topics are missing
	// or numbers of partitions do not fit.
	Subtopologies []ConfiguredSubtopology
	// Missing are the internal topics to create, by name.
	Missing []InternalTopic
}

// ConfiguredSubtopology is a sub-topology whose internal topics have their
// numbers of partitions.
type ConfiguredSubtopology struct {
	Subtopology
	// Tasks is how many it has: partitions 0 to Tasks-1.
	Tasks int32
}

// Topics tells how many partitions a topic has, and whether it exists.
type Topics = func(name string) (partitions int32, ok bool)

// Configure compares a topology with the topics that exist. Numbers of
// partitions that the application leaves open follow from its source topics.
func Configure(t *Topology, topics Topics) Configured {
	if err := t.check(); err != nil { // one that another broker let through
		return misfit(err)
	}
	if missing := t.missingSources(topics); len(missing) > 0 {
		return Configured{Status: MissingSourceTopics, Detail: "Source topics " + summary(missing) + " are missing."}
	}
	c := configuration{topology: t, exists: topics}
	if err := c.decide(); err != nil {
		return misfit(err)
	}
	out := Configured{Status: Ready, Subtopologies: c.subtopologies()}
	var err error
	if out.Missing, err = c.missing(out.Subtopologies); err != nil {
		return misfit(err)
	}
	if len(out.Missing) > 0 {
		names := make([]string, len(out.Missing))
		for i, topic := range out.Missing {
			names[i] = topic.Name
		}
		out.Status, out.Detail = MissingInternalTopics, "Internal topics are missing: "+summary(names)
	}
	return out
}

// misfit is the answer to numbers of partitions that do not go together. Clients
// end with its text.
func misfit(err error) Configured {
	detail := err.Error()
	if topologyErr := (*InvalidTopology)(nil); errors.As(err, &topologyErr) {
		detail = topologyErr.Message
	}
	return Configured{Status: IncorrectlyPartitionedTopics, Detail: detail}
}

func (t *Topology) missingSources(topics Topics) []string {
	var missing []string
	for i := range t.Subtopologies {
		for _, name := range t.Subtopologies[i].SourceTopics {
			if _, ok := topics(name); !ok {
				missing = append(missing, name)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// summary names three topics and counts the others.
func summary(names []string) string {
	const show = 3
	if len(names) <= show {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(names[:show], ", "), len(names)-show)
}

// configuration is a topology on the way to its numbers of partitions.
type configuration struct {
	topology *Topology
	exists   Topics
	// decided has the numbers of the internal topics. Those that exist may have
	// another one, which then counts for what depends on them.
	decided map[string]int32
}

func (c *configuration) partitions(name string) int32 {
	if n, ok := c.exists(name); ok {
		return n
	}
	return c.decided[name]
}

func (c *configuration) decide() error {
	var err error
	if c.decided, err = c.topology.repartition(c.exists); err != nil {
		return err
	}
	for _, s := range c.topology.inKafkasOrder() {
		for _, g := range s.CopartitionGroups {
			if err := c.copartition(s, g); err != nil {
				return err
			}
		}
	}
	for _, s := range c.topology.inOrder() {
		n := c.tasks(s)
		for _, topic := range s.ChangelogTopics {
			c.decided[topic.Name] = n
		}
	}
	return nil
}

// copartition gives the topics of a group one number of partitions. What exists
// or is fixed decides, else the largest of them.
func (c *configuration) copartition(s *Subtopology, g CopartitionGroup) error {
	external, fixed, internal := make(map[string]int32), make(map[string]int32), make(map[string]int32)
	for _, i := range g.SourceTopics {
		name := s.SourceTopics[i]
		external[name] = c.partitions(name)
	}
	for _, i := range g.RepartitionSources {
		topic := s.RepartitionSources[i]
		delete(external, topic.Name)
		internal[topic.Name] = c.partitions(topic.Name)
		if topic.Partitions > 0 {
			fixed[topic.Name] = internal[topic.Name]
		}
	}
	deciding := external
	if len(deciding) == 0 {
		deciding = fixed
	}
	var n int32
	if len(deciding) == 0 {
		for _, p := range internal {
			n = max(n, p)
		}
	} else {
		var same bool
		if n, same = common(deciding); !same {
			return fmt.Errorf("Following topics do not have the same number of partitions: [%s]", list(deciding))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(internal)) {
		if p, ok := fixed[name]; ok && p != n {
			return fmt.Errorf("Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions [%d] of the source topic.", p, name, n)
		}
		c.decided[name] = n
	}
	return nil
}

func common(counts map[string]int32) (n int32, same bool) {
	for _, p := range counts {
		if n != 0 && p != n {
			return 0, false
		}
		n = p
	}
	return n, true
}

func list(counts map[string]int32) string {
	parts := make([]string, 0, len(counts))
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s=%d", name, counts[name]))
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// tasks is the number of tasks: one for each partition of the largest input.
func (c *configuration) tasks(s *Subtopology) int32 {
	var n int32
	for _, name := range s.SourceTopics {
		n = max(n, c.partitions(name))
	}
	for _, topic := range s.RepartitionSources {
		n = max(n, c.partitions(topic.Name))
	}
	return n
}

func (c *configuration) subtopologies() []ConfiguredSubtopology {
	out := make([]ConfiguredSubtopology, 0, len(c.topology.Subtopologies))
	for _, s := range c.topology.inOrder() {
		configured := ConfiguredSubtopology{Subtopology: *s, Tasks: c.tasks(s)}
		configured.RepartitionSources = c.sized(s.RepartitionSources)
		configured.ChangelogTopics = c.sized(s.ChangelogTopics)
		out = append(out, configured)
	}
	return out
}

// sized returns the topics with their numbers of partitions.
func (c *configuration) sized(topics []InternalTopic) []InternalTopic {
	out := slices.Clone(topics)
	for i := range out {
		if out[i].Partitions == 0 {
			out[i].Partitions = c.decided[out[i].Name]
		}
	}
	return out
}

// missing finds the internal topics to create. Those that exist must have the
// number of partitions that the application needs.
func (c *configuration) missing(subtopologies []ConfiguredSubtopology) ([]InternalTopic, error) {
	wanted := make(map[string]InternalTopic)
	for _, s := range subtopologies {
		for _, topic := range slices.Concat(s.RepartitionSources, s.ChangelogTopics) {
			wanted[topic.Name] = topic
		}
	}
	var missing []InternalTopic
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		topic := wanted[name]
		n, ok := c.exists(name)
		switch {
		case !ok:
			if topic.ReplicationFactor == 0 {
				topic.ReplicationFactor = -1 // the broker's default
			}
			missing = append(missing, topic)
		case n != topic.Partitions:
			return nil, fmt.Errorf("Existing topic %s has different number of partitions: expected %d, found %d", name, topic.Partitions, n)
		}
	}
	return missing, nil
}
