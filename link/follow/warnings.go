package follow

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// warnings are what is no reason to refuse a link, but has to be known before the switch.
func (s *Service) warnings(ctx context.Context, img *metadata.Image, from *source.Source, in *inspection, link *metadata.Link) (all []string) {
	if err := from.Unreached(ctx, in.view.Brokers); err != nil {
		all = append(all, fmt.Sprintf("Not all brokers of the source respond at the address that they advertise, and what they lead is not copied: %v. "+
			"Open the way there, or name another listener as the source.", err))
	}
	if link.Topics != "" && len(in.topics) == 0 {
		all = append(all, fmt.Sprintf("No topic of the source matches %q. That is a regular expression for the whole name, such as 'orders|pay.*'.", link.Topics))
	}
	var taken []string
	for _, t := range in.topics {
		if img.Topic(t.Name) != nil && !metadata.IsInternal(t.Name) {
			taken = append(taken, t.Name)
		} else if twin := img.Collision(t.Name); twin != "" {
			taken = append(taken, twin)
		}
	}
	if len(taken) > 0 {
		all = append(all, fmt.Sprintf("This cluster has topics of its own with the source's names: %s. There is no cutover until you delete them here.", some(taken)))
	}
	if denied, err := unreadable(ctx, from, in.topics); len(denied) > 0 {
		all = append(all, fmt.Sprintf("The link may not read %s. There is no cutover until it has READ.", some(denied)))
	} else if err != nil {
		all = append(all, fmt.Sprintf("It is unknown whether the link may read all topics: %v.", err))
	}
	for _, t := range in.obstacles {
		all = append(all, t.String()+" There is no cutover until then.")
	}
	all = append(all, s.accessWarnings(link, in)...)
	all = append(all, s.validationWithoutSchemas(in)...)
	if !s.o.Config.AllowsTieredTopics() {
		all = append(all, tieredTopics(in.configs)...)
	}
	if s.o.Config.HasBucket() {
		all = append(all, copyDisabled(in.configs, s.o.Config.AllowsTieredTopics())...)
	}
	if img.GaveLowProducerIDs() {
		all = append(all, "Producers that have written to this cluster so far may have the ids of the source's. Restart them before the cutover.")
	}
	if distance, err := from.Distance(ctx, in.view.Brokers[0]); err == nil { // the first warning names a broker that does not respond
		all = append(all, slowConnections(distance, s.o.Config.IsSet("num.replica.fetchers"))...)
	}
	return append(all, fewerReplicas(in.topics, len(img.Brokers()))...)
}

// slowConnections warns of a source whose send buffer is too small for its distance.
func slowConnections(d source.Distance, fixedFetchers bool) []string {
	const megabyte, slow = 1e6, 40e6
	rate := d.BytesPerSecond()
	if rate == 0 || rate >= slow {
		return nil
	}
	text := fmt.Sprintf("The source is %v away, and its socket.send.buffer.bytes=%d limits each connection, and so each partition, to about %.1f MB/s. "+
		"To copy faster, set socket.send.buffer.bytes=-1 at the source, and restart its brokers.", d.RoundTrip.Round(time.Millisecond), d.SendBuffer, rate/megabyte)
	if fixedFetchers {
		text += " Without num.replica.fetchers in gregor's configuration, the link would open up to 32 connections to each broker."
	}
	return []string{text}
}

// fewerReplicas warns of topics that would bear fewer failures here. Brokers that come later get no replicas of them.
func fewerReplicas(topics []*source.Topic, brokers int) []string {
	var names []string
	for _, t := range topics {
		if slices.ContainsFunc(t.Partitions, func(p source.Partition) bool { return p.Replicas > brokers }) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("These topics get fewer replicas than they have at the source, only %d: %s. To keep theirs, start more brokers before you add the link.", brokers, some(names))}
}

// tieredTopics warns of the settings of tiered storage that a cluster without a bucket does not copy. Defaults have no effect and do not count.
func tieredTopics(configs map[string]source.Configs) []string {
	topics, keys := map[string]bool{}, map[string]bool{}
	for topic, c := range configs {
		tiered := c.Values[tieredKey].Value == "true"
		for key, value := range c.Values {
			if isTieredKey(key) && (ofTopic(value) || tiered && value.Origin != source.Default) {
				topics[topic], keys[key] = true, true
			}
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("These topics have tiered storage settings, which are not copied: %s (%s). This cluster stores all of their records on its "+
		"local disks, including the records in the source's remote storage. From the cutover on, retention.ms deletes them by their timestamps, even if "+
		"the source keeps them longer. Set remote.storage.url here, check the disk space and retention.ms, or leave the topics out with --topics.",
		some(slices.Collect(maps.Keys(topics))), strings.Join(slices.Sorted(maps.Keys(keys)), ", "))}
}

// copyDisabled warns of remote.log.copy.disable, whose meaning depends on what a cluster's own bucket has already. The key is not copied for
// a topic that is not tiered: in Kafka it has no effect there, and must not take the topic out of this cluster's backup.
func copyDisabled(configs map[string]source.Configs, tiersHere bool) (warnings []string) {
	var copied, dropped []string
	for topic, c := range configs {
		switch {
		case c.Values["remote.log.copy.disable"].Value != "true":
		case tiersHere && c.Values[tieredKey].Value == "true":
			copied = append(copied, topic)
		default:
			dropped = append(dropped, topic)
		}
	}
	if len(copied) > 0 {
		warnings = append(warnings, fmt.Sprintf("These tiered topics have remote.log.copy.disable=true, so all of their records go to this cluster's disks, "+
			"and none to its bucket or its backup: %s. From the cutover on, retention.ms deletes them by their timestamps, even if the source keeps them "+
			"longer. Remove the setting at the source, or check retention.ms and remove the setting here after the cutover.", some(copied)))
	}
	if len(dropped) > 0 {
		warnings = append(warnings, fmt.Sprintf("remote.log.copy.disable=true is not copied for these topics, so a backup of this cluster includes them: %s. "+
			"Set it after the cutover, or leave the topics out with --topics.", some(dropped)))
	}
	return warnings
}
