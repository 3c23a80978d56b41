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

// IgnoresGroupACLs reports whether a broker's settings show that ACLs for Group:NAME have no effect there. Without DESCRIBE_CONFIGS on
// the cluster, the result is false.
func (s *Source) IgnoresGroupACLs(ctx context.Context, broker int32) (bool, error) {
	to, err := s.broker(broker)
	if err != nil {
		return false, err
	}
	ctx, cancel := s.limit(ctx, questionTime)
	defer cancel()
	var settings map[string]Config
	err = s.with(ctx, to, func(c *conn) error {
		name := strconv.Itoa(int(broker))
		configs, err := c.configs(ctx, kmsg.ConfigResourceTypeBroker, []string{name})
		settings = configs[name].Values
		return err
	})
	for key, setting := range settings {
		if strings.HasSuffix(key, usergroup.ClaimSetting) && setting.Value != "" {
			return false, err
		}
	}
	return slices.Contains(kafkasAuthorizers, settings["authorizer.class.name"].Value), err
}
