package kraft

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const metadataVersion = "metadata.version"

// knownLevels are the highest feature levels whose meaning is known. A higher level may change what the logs contain.
var knownLevels = map[string]int16{
	metadataVersion: 34, // 4.5-IV0, which adds no record to Kafka 4.4

	"eligible.leader.replicas.version": 1,
	"group.version":                    1,
	"kraft.version":                    1,
	"share.version":                    2,
	"streams.version":                  1,
	"transaction.version":              2,
}

// CheckFeatures returns an error if the cluster uses a feature level of a newer Kafka.
func (s *State) CheckFeatures() error {
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(s.Features)) {
		if level := s.Features[name]; level > knownLevels[name] {
			unknown = append(unknown, fmt.Sprintf("%s=%d (known up to %d)", name, level, knownLevels[name]))
		}
	}
	if len(unknown) > 0 {
		return fmt.Errorf("the metadata is from a newer version of Kafka: %s. Use a newer version of gregor", strings.Join(unknown, ", "))
	}
	return nil
}
