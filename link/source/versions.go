package source

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/internal/apiname"
)

type versionRange struct{ min, max int16 }

// versions are those of each API that one side speaks.
type versions map[kmsg.Key]versionRange

// spoken are the versions whose answers this package reads. All of them are flexible. A new API also needs its key in
// protocol/internal/gen.
var spoken = versions{
	kmsg.Produce:                      {9, producesByID},
	kmsg.FindCoordinator:              {4, 4},
	kmsg.OffsetCommit:                 {8, 9},
	kmsg.Fetch:                        {13, peer.FetchVersion},
	kmsg.ListOffsets:                  {6, 9},
	kmsg.Metadata:                     {12, 12},
	kmsg.OffsetFetch:                  {8, 9},
	kmsg.OffsetForLeaderEpoch:         {4, 4},
	kmsg.ListGroups:                   {4, 5},
	kmsg.DescribeACLs:                 {2, 3},
	kmsg.DescribeConfigs:              {4, 4},
	kmsg.ListConfigResources:          {1, 1},
	kmsg.DescribeClientQuotas:         {1, 1},
	kmsg.DescribeUserSCRAMCredentials: {0, 0},
	kmsg.DescribeShareGroupOffsets:    {0, 1},
}

// common is the newest version that a broker with v and this package speak.
func (v versions) common(key kmsg.Key) (int16, error) {
	theirs, ok := v[key]
	ours := spoken[key]
	if version := min(theirs.max, ours.max); ok && version >= max(theirs.min, ours.min) {
		return version, nil
	}
	return 0, fmt.Errorf("%w: the source does not serve %s in versions %d to %d", kerr.UnsupportedVersion, apiname.Of(key.Int16()), ours.min, ours.max)
}

// askVersions asks in version 0, which every release answers.
func (c *conn) askVersions(ctx context.Context) (versions, error) {
	resp, err := exchange[*kmsg.ApiVersionsResponse](ctx, c, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, err
	}
	v := versions{}
	for _, api := range resp.ApiKeys {
		v[kmsg.Key(api.ApiKey)] = versionRange{api.MinVersion, api.MaxVersion}
	}
	return v, kerr.ErrorForCode(resp.ErrorCode)
}

// releases has, newest first, a version that came with each release of Kafka that can be told by one.
var releases = []struct {
	name    string
	key     kmsg.Key
	version int16
}{
	{"4.4", kmsg.ApiVersions, 5},
	{"4.2", kmsg.ListOffsets, 11},
	{"4.1", kmsg.Fetch, 18},
	{"4.0", kmsg.Metadata, 13},
	{"3.9", kmsg.Fetch, 17},
	{"3.8", kmsg.Produce, 11},
	{"3.7", kmsg.Fetch, 16},
	{"3.5", kmsg.Fetch, 15},
	{"3.3", kmsg.DescribeACLs, 3},
	{"3.2", kmsg.JoinGroup, 9},
}

// Release guesses from the versions of a broker what it is, such as "Kafka 3.9 or alike".
func (s *Source) Release(ctx context.Context) (string, error) {
	return askAny(ctx, s, func(_ context.Context, c *conn) (string, error) {
		for _, r := range releases {
			if c.versions[r.key].max >= r.version {
				return "Kafka " + r.name + " or alike", nil
			}
		}
		return "Kafka 3.1 or alike", nil
	})
}
