package records

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TaskInputs returns the partitions of each topic that some tasks of a Streams group read. The topology may be nil.
func TaskInputs(topology *kmsg.StreamsGroupDescribeResponseGroupTopology, tasks []kmsg.TaskIDs) map[string][]int32 {
	if topology == nil {
		return nil
	}
	inputs := map[string][]int32{}
	for _, ids := range tasks {
		for _, sub := range topology.Subtopologies {
			if sub.SubtopologyID != ids.SubtopologyID {
				continue
			}
			topics := slices.Clone(sub.SourceTopics)
			for _, repartition := range sub.RepartitionSourceTopics {
				topics = append(topics, repartition.Topic)
			}
			for _, topic := range topics {
				inputs[topic] = append(inputs[topic], ids.Partitions...)
			}
		}
	}
	return inputs
}
