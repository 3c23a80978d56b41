package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/text"
)

// conditions has the changes of 0.10.0 that a running cluster of 0.9.0 shows. Replace all of this file for the next release. COMPAT(0.9)
var conditions = []condition{
	{"release", "the brokers' release", (*survey).checkRelease},
	{"container", "the containers", (*survey).checkContainers},
	{"acks", "the applications with acks=1", (*survey).checkAcks},
	{"bucket-acks", "the topics that replicate through the bucket", (*survey).checkBucketTopics},
	{"share-defaults", "the share groups", (*survey).checkShareGroups},
	{"mirrormaker", "the topics that MirrorMaker copies", (*survey).checkMirrorMaker},
	{"journal", "the room for the journal", (*survey).checkJournal},
	{"memory", "the brokers' memory", (*survey).checkMemory},
	{"changelog", "the changelog", (*survey).nameTheRest},
}

// mostNames bounds a list in a finding.
const mostNames = 200

func do(cure string) diagnosis.Step { return diagnosis.Step{Text: cure} }

func quoted(name string) string { return text.ShellWord(text.Clip(name)) }

func (s *survey) brokersWhere(matches func(oldBroker) bool) (ids []int32) {
	for _, b := range s.old {
		if matches(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (s *survey) topicsWhere(matches func(settings) bool) (names []string, _ error) {
	topics, err := s.topics()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if matches(topics[name]) {
			names = append(names, name)
		}
	}
	return names, err
}

// checkRelease looks for a setting that came with 0.9.0, because only later releases name their number.
func (s *survey) checkRelease(context.Context) error {
	if ids := s.brokersWhere(func(b oldBroker) bool { return b.settings.value("log.write.caching") == "" }); ids != nil {
		s.add("Brokers run 0.8.0 or earlier, from which there is no rolling upgrade", fmt.Sprintf("Brokers: %s.", text.Few(ids)),
			do("Upgrade to 0.9.0 first, or stop all nodes. See docs/upgrading.md#upgrade-from-an-older-release"))
	}
	return nil
}

func (s *survey) checkContainers(context.Context) error {
	inImage := func(b oldBroker) bool { return b.settings.value("listeners.default.host") == "0.0.0.0" }
	var dirs []string
	for _, b := range s.old {
		if inImage(b) {
			dirs = append(dirs, quoted(cmp.Or(b.settings.value("log.dirs"), b.settings.value("log.dir"))))
		}
	}
	if dirs != nil {
		s.add("Check that the data of each container is on a volume before you replace the container",
			fmt.Sprintf("The data is in %s, and 0.9.0 cannot tell what is mounted there. With a volume at /var/lib/kafka and none at /var/lib/kafka/data, "+
				"0.9.0 has written to an anonymous volume, which the next container does not get. A new container now fails to start if its data would "+
				"lie beside its volume, or if its user cannot write to that volume.", text.Few(dirs)),
			do("Look at the mounts with docker inspect. The Helm chart's volumes are right. See docs/reference/images.md#move-the-data-to-the-volume"))
	}
	if ids := s.brokersWhere(func(b oldBroker) bool {
		return inImage(b) && b.Host == "localhost" && !b.settings.isSet("listeners") && !b.settings.isSet("advertised.listeners")
	}); ids != nil {
		s.add("A container without listener settings will advertise 127.0.0.1 instead of localhost", fmt.Sprintf("Brokers: %s.", text.Few(ids)),
			do("If you publish its port only on ::1, publish the port on 127.0.0.1."))
	}
	return nil
}

func (s *survey) applications(ctx context.Context) ([]clients.Application, clients.Coverage, error) {
	var report clients.Report
	err := s.anyConn().Get(ctx, clients.Path, &report)
	return clients.Applications(report.Rows), report.Coverage, err
}

// checkAcks must guess, because 0.9.0 does not record acks. An idempotent producer has acks=all, and asks for a producer id.
func (s *survey) checkAcks(ctx context.Context) error {
	all, coverage, err := s.applications(ctx)
	topics, _ := s.topics() // a topic whose settings are unknown counts as one without write caching
	clients.SortByLoad(all)
	var likely, possible []string
	for _, a := range all {
		slower := slices.DeleteFunc(a.Objects(clients.Writes), func(topic string) bool { return topics[topic].isTrue("write.caching") })
		libraries := a.Objects(clients.Runs)
		// Several applications may share an address.
		idempotent := !a.Unnamed() && slices.Contains(a.Objects(clients.Requests), "InitProducerId")
		switch entry := fmt.Sprintf("%s (%s; to %s)", quoted(a.Name), text.Few(libraries), text.Few(slower)); {
		case len(slower) == 0 || idempotent:
		case slices.ContainsFunc(libraries, hasAcksOneByDefault):
			likely = append(likely, entry)
		default:
			possible = append(possible, entry)
		}
	}
	const cure = "With acks=1, a producer will wait for the disk and the replicas, as with acks=all. Let it batch, or set write.caching=true on topics " +
		"that may lose their newest records. After the upgrade, the doctor names the applications that are slowed down. " +
		"See docs/guarantees.md#what-an-acknowledgement-means"
	if likely != nil {
		s.add(text.Count(len(likely), "application")+" probably with acks=1 will be slower",
			"0.9.0 does not record acks, but acks=1 is the default of their libraries: "+text.List(likely, mostNames)+".", do(cure))
	}
	if possible != nil {
		s.add(text.Count(len(possible), "application")+" may write with acks=1",
			"0.9.0 does not record acks, so look at the settings of these producers, which may lack idempotence: "+text.List(possible, mostNames)+".", do(cure))
	}
	if gaps := coverage.Gaps(); gaps != nil {
		return errors.New(strings.TrimSuffix(strings.Join(gaps, " "), "."))
	}
	return err
}

func hasAcksOneByDefault(library string) bool {
	return slices.ContainsFunc([]string{"sarama", "aiokafka", "kafka-python 1.", "kafka-python 2."}, func(name string) bool { return strings.HasPrefix(library, name) })
}

func (s *survey) checkBucketTopics(context.Context) error {
	names, err := s.topicsWhere(func(t settings) bool { return t.isTrue("bucket.replication.enable") })
	if names != nil {
		s.add("With bucket.replication.enable, acks=1 will no longer mean acks=all",
			"Such a write will skip late followers, and succeed below min.insync.replicas. Topics: "+text.List(names, mostNames)+".",
			do("Set acks=all in the producers that rely on min.insync.replicas."))
	}
	return err
}

// queueDefaults are the defaults that change for a share group, each with its value in 0.9.0.
var queueDefaults = []struct{ key, former, change string }{
	{config.DeliveryLimitKey, "5", "A failing job will be retried until it succeeds, and not dropped after five deliveries."},
	{config.ShareResetKey, "latest", "In a topic without offsets, the group will start at the earliest record."},
	{config.LockDurationKey, "30000", "A lock will last while its member lives, up to 30 minutes instead of 30 seconds."},
	{config.RecordLocksKey, "2000", "A partition will have up to 20,000 unfinished jobs instead of 2,000."},
	{"share.release.backoff.max.ms", "60000", "The wait between two deliveries will grow to 15 minutes instead of one."},
}

// changesOf returns the changes of a share group, and the options that prevent them. broker is nil if its settings are unknown.
func changesOf(group, broker settings) (changes, options []string) {
	mode := cmp.Or(group.value("share.release.backoff.mode"), broker.value("group.share.release.backoff.mode"))
	if mode == "off" {
		return nil, nil
	}
	for _, d := range queueDefaults {
		if d.key == config.DeliveryLimitKey && group.value(config.DeadLetterTopicKey) != "" {
			d.change = "A failing job will go to the dead-letter queue after ten deliveries instead of five, which take about 17 minutes."
		}
		stays := d.key == "share.release.backoff.max.ms" && (mode == "fixed" || broker.isSet("group.share.max.release.backoff.ms"))
		if !stays && !group.isSet(d.key) {
			changes, options = append(changes, d.change), append(options, "-c "+d.key+"="+d.former)
		}
	}
	return append(changes, "A poll will get about a second of work."), options
}

// checkShareGroups has one finding for all groups with the same changes.
func (s *survey) checkShareGroups(ctx context.Context) error {
	names, listErr := groupsOfType(ctx, s.brokers, "share")
	groups, err := describe(ctx, s.anyConn(), kmsg.ConfigResourceTypeGroupConfig, names, nil)
	var broker settings
	if len(s.old) > 0 {
		broker = s.old[0].settings
	}
	alike := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if changes, _ := changesOf(groups[name], broker); changes != nil {
			key := strings.Join(changes, " ")
			alike[key] = append(alike[key], name)
		}
	}
	for _, changes := range slices.Sorted(maps.Keys(alike)) {
		first, shown := alike[changes][0], []string{}
		for _, name := range alike[changes] {
			shown = append(shown, quoted(name))
		}
		cure := []diagnosis.Step{do("If a thread pool runs the jobs of a poll, set max.poll.records below 500. See docs/share-groups.md")}
		if _, options := changesOf(groups[first], broker); options != nil {
			cure = append(cure, diagnosis.Step{
				Text: "To keep a former default, set it for each group, as in:", Command: &diagnosis.Command{Name: "group alter", Options: strings.Join(options, " "), Operand: first},
			})
		}
		s.add("New defaults for "+text.Count(len(shown), "share group")+" begin with the last node's upgrade",
			"Groups: "+text.List(shown, mostNames)+". They keep their offsets. "+changes, cure...)
	}
	return cmp.Or(listErr, err)
}

func (s *survey) checkMirrorMaker(ctx context.Context) error {
	names, err := s.topicsWhere(func(t settings) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(t)), func(key string) bool { return t[key].Source == kmsg.ConfigSourceDynamicTopicConfig })
	})
	if names == nil {
		return err
	}
	all, _, clientsErr := s.applications(ctx)
	if slices.ContainsFunc(all, func(a clients.Application) bool {
		return slices.ContainsFunc(a.Objects(clients.UsesClientID), func(id string) bool { return strings.HasSuffix(id, "|replication-source-admin") })
	}) {
		s.add("MirrorMaker 2 will no longer copy the topic settings that Apache Kafka lacks", "Topics with such settings: "+text.List(names, mostNames)+".",
			do("If the target is gregor too, set them there from now on. See docs/mirrormaker.md"))
	}
	return cmp.Or(err, clientsErr)
}

// checkJournal names the volumes that the larger journal can take above the level of the disk warning.
func (s *survey) checkJournal(ctx context.Context) (failed error) {
	const largest = 512 << 20
	for _, b := range s.old {
		dirs, err := logDirs(ctx, b.Conn)
		failed = cmp.Or(failed, err)
		high, _ := text.IntValue(b.settings.value("log.dir.high.percent"))
		for _, d := range dirs {
			used, journal, level := d.TotalBytes-d.UsableBytes, min(largest, d.TotalBytes/10), d.TotalBytes/100*int64(high)
			if d.TotalBytes > 0 && used <= level && used+journal > level {
				s.add(fmt.Sprintf("The journal can fill the volume of broker %d with %s above %d%%", b.ID, quoted(d.Dir), high),
					fmt.Sprintf("Under load it will grow to %d MiB, and keep that size. The volume is %d%% full.", journal>>20, used*100/d.TotalBytes),
					do("Allow for that in alerts on disk usage, or enlarge the volume. See docs/reference/files.md#the-journal"))
			}
		}
	}
	return failed
}

// checkMemory needs /metrics, because 0.9.0 tells its memory limit nowhere else. The new gate also counts the groups that a broker would
// take over, which can be twice its own, so it can close from about a quarter of the limit on.
func (s *survey) checkMemory(ctx context.Context) error {
	const nearPercent = 20
	all, errs := make([]map[string]float64, len(s.old)), make([]error, len(s.old))
	var reading sync.WaitGroup
	for i, b := range s.old {
		reading.Go(func() { all[i], errs[i] = gauges(ctx, b) })
	}
	reading.Wait()
	for i, b := range s.old {
		g := all[i]
		// 0.9.0 does not report its live heap, but the goal of the next collection follows from it. A memory limit only lowers that goal.
		limit, live := g["gregor_state_limit_bytes"], g["go_memstats_next_gc_bytes"]/(1+max(g["go_gc_gogc_percent"], 0)/100)
		if errs[i] != nil {
			s.unchecked("the memory of broker %d, which 0.9.0 tells only at its http.address: %v. Run the doctor on that machine, "+
				"or check that the broker uses less than half of its memory", b.ID, errs[i])
		} else if limit > 0 && max(live, g["gregor_state_weight_bytes"])*100/limit >= nearPercent {
			s.add(fmt.Sprintf("Broker %d may be near the memory at which it will reject new state", b.ID),
				fmt.Sprintf("Of its limit of %.0f MiB, state and buffers take %.0f%% or more, and the state that 0.9.0 weighs has %.0f%%. From 50%% on, "+
					"or sooner if it lacks room for the groups of failed brokers, it will reject more of the largest families of producers, groups, members, "+
					"transactional ids, topics, ACLs and schemas.", limit/(1<<20), live*100/limit, g["gregor_state_weight_bytes"]*100/limit),
				do("Run the doctor after the first broker's upgrade, and add memory if it warns. See docs/emergencies/memory.md"))
		}
	}
	return nil
}

func (s *survey) nameTheRest(context.Context) error {
	s.add("0.9.0 cannot tell whether the other changes concern you",
		"They affect consumers with auto.offset.reset=latest, share groups that do not exist yet, producers that have not written since the "+
			"brokers started or that share their name with an idempotent producer, scripts, and alerts. Topics and groups that you may not describe are left out.",
		do(`Read "Changes that no check finds" in CHANGELOG.md. For the steps, see docs/upgrading.md`))
	return nil
}
