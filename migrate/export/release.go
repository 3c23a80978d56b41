package export

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

const (
	featureMetadata    = "metadata.version"
	featureGroup       = "group.version"
	featureTransaction = "transaction.version"
	featureShare       = "share.version"
	featureStreams     = "streams.version"
	featureELR         = "eligible.leader.replicas.version"
)

// Release is a release of Apache Kafka, with the highest feature levels that are fit for production.
type Release struct {
	Name     string
	Features map[string]int16
}

// NewestRelease is the default.
const NewestRelease = "4.4"

var releases = map[string]map[string]int16{
	"3.9": {featureMetadata: 21},
	"4.0": {featureMetadata: 25, featureGroup: 1, featureTransaction: 2},
	"4.1": {featureMetadata: 27, featureGroup: 1, featureTransaction: 2, featureELR: 1},
	"4.2": {featureMetadata: 29, featureGroup: 1, featureTransaction: 2, featureELR: 1, featureShare: 1, featureStreams: 1},
	"4.3": {featureMetadata: 30, featureGroup: 1, featureTransaction: 2, featureELR: 1, featureShare: 1, featureStreams: 1},
	"4.4": {featureMetadata: 33, featureGroup: 1, featureTransaction: 2, featureELR: 1, featureShare: 2, featureStreams: 1},
}

// FindRelease accepts a version such as 3.9 or 3.9.1.
func FindRelease(version string) (Release, error) {
	for name, features := range releases {
		if strings.HasPrefix(version+".", name+".") {
			return Release{name, features}, nil
		}
	}
	return Release{}, fmt.Errorf("%q is not one of %s. A newer Kafka starts from an export for %s", version, transfer.List(slices.Sorted(maps.Keys(releases))), NewestRelease)
}
