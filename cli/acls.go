package cli

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/usergroup"
)

// ACLProblems says why some of the ACLs may match no request. Each problem appears once.
func (a *Admin) ACLProblems(ctx context.Context, acls []requests.ACL) (problems []aclcheck.Problem) {
	namesGroup := slices.ContainsFunc(acls, func(acl requests.ACL) bool { return strings.HasPrefix(acl.Principal, usergroup.Prefix) })
	groupsApply := namesGroup && a.readsGroups(ctx)
	for _, acl := range acls {
		if p := aclcheck.Check(acl, auth.MisspeltName, groupsApply); p.Text != "" && !slices.Contains(problems, p) {
			problems = append(problems, p)
		}
	}
	return problems
}

// readsGroups asks a broker whether it reads groups from tokens. The result only decides on a warning, so an error counts as no.
func (a *Admin) readsGroups(ctx context.Context) bool {
	cluster, err := a.BrokerMetadata(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return false
	}
	id := cluster.Brokers[0].NodeID
	settings, _ := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeBroker}.Of(ctx, a.Broker(id), strconv.Itoa(int(id)))
	return slices.ContainsFunc(settings, func(c requests.Setting) bool {
		return strings.HasSuffix(c.Name, usergroup.ClaimSetting) && c.Value != nil && *c.Value != ""
	})
}
