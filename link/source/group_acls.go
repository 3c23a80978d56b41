package source

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/usergroup"
)

// kafkasAuthorizers match only users, unless the broker is gregor and has a claim for groups.
var kafkasAuthorizers = []string{"org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer"}

// GroupSupport is what a broker's settings say about ACLs for Group:NAME. The zero value means that they say nothing, as with a custom
// authorizer, or without DESCRIBE_CONFIGS on the cluster.
type GroupSupport struct {
	// Ignored says that such ACLs have no effect.
	Ignored bool
	// Claims are the sorted, distinct claims from which the broker reads groups.
	Claims []string
}

// GroupSupport reads a broker's settings.
func (s *Source) GroupSupport(ctx context.Context, broker int32) (GroupSupport, error) {
	to, err := s.broker(broker)
	if err != nil {
		return GroupSupport{}, err
	}
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	var settings map[string]Config
	err = s.with(ctx, to, func(c *conn) error {
		name := strconv.Itoa(int(broker))
		configs, err := c.configs(ctx, kmsg.ConfigResourceTypeBroker, []string{name})
		settings = configs[name].Values
		return err
	})
	var claims []string
	for key, setting := range settings {
		if claim := strings.TrimSpace(setting.Value); claim != "" && strings.HasSuffix(key, usergroup.ClaimSetting) {
			claims = append(claims, claim)
		}
	}
	slices.Sort(claims)
	ignored := len(claims) == 0 && slices.Contains(kafkasAuthorizers, settings["authorizer.class.name"].Value)
	return GroupSupport{Ignored: ignored, Claims: slices.Compact(claims)}, err
}
