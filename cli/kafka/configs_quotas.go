package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/metadata"
)

// quotaKinds are what the protocol calls users, clients and addresses.
var quotaKinds = map[string]string{"users": "user", "clients": "client-id", "ips": "ip"}

// alterQuotas changes the quotas of users, clients and addresses, or users' passwords.
func alterQuotas(ctx context.Context, admin *cli.Admin, t *target, add map[string]string, remove []string) error {
	ofUser := len(t.kinds) == 1 && t.kinds[0] == "users"
	known := requests.ClientQuotas
	if t.kinds[0] == "ips" {
		known = requests.IPQuotas
	}
	quota, password := false, false
	for verb, keys := range map[string][]string{"added": slices.Sorted(maps.Keys(add)), "deleted": remove} {
		var unknown []string
		for _, key := range keys {
			switch _, scram := requests.Mechanisms[key]; {
			case slices.Contains(known, key):
				quota = true
			case scram && ofUser:
				password = true
			default:
				unknown = append(unknown, key)
			}
		}
		if len(unknown) == 0 {
			continue
		}
		what, of, separator := "quota configs", "clients", ","
		switch {
		case ofUser:
			what, of = "quota and SCRAM credential configs", "users"
		case t.kinds[0] == "ips":
			what, of, verb, separator = "connection quota configs", "ips", "added", ", "
		}
		return wrongArgument("Only %s can be %s for '%s' using --bootstrap-server. Unexpected config names: %s", what, verb, of, strings.Join(unknown, separator))
	}
	if !password {
		return setQuotas(ctx, admin, t, add, remove)
	}
	if t.names[0] == "" {
		return wrongArgument("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.")
	}
	if quota {
		return wrongArgument("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.")
	}
	return setPasswords(ctx, admin, t.names[0], add, remove)
}

func setQuotas(ctx context.Context, admin *cli.Admin, t *target, add map[string]string, remove []string) error {
	old, err := quotasOf(ctx, admin, t)
	if err != nil {
		return err
	}
	var absent []string
	var changes []requests.QuotaChange
	for _, key := range remove {
		if len(old) == 0 || !slices.ContainsFunc(old[0].Values, func(v kadm.ClientQuotaValue) bool { return v.Key == key }) {
			absent = append(absent, key)
		}
		changes = append(changes, requests.QuotaChange{Key: key, Remove: true})
	}
	if len(absent) > 0 {
		return &exception{invalidConfiguration, "Invalid config(s): " + strings.Join(absent, ",")}
	}
	for _, key := range slices.Sorted(maps.Keys(add)) {
		value, err := strconv.ParseFloat(add[key], 64)
		if err != nil {
			return wrongArgument("Cannot parse quota configuration value for %s: %s", key, add[key])
		}
		changes = append(changes, requests.QuotaChange{Key: key, Value: value})
	}
	var entity requests.Entity
	for i, kind := range t.kinds {
		part := requests.EntityPart{Type: quotaKinds[kind]}
		if t.names[i] != "" {
			part.Name = &t.names[i]
		}
		entity = append(entity, part)
	}
	return requests.AlterQuotas(ctx, admin, entity, changes...)
}

// warnOfUserMistakes names input that Kafka accepts, but with another meaning than its author is likely to have in mind.
func (c *call) warnOfUserMistakes(t *target, add map[string]string) {
	if i := slices.Index(t.kinds, "users"); len(add) > 0 && i >= 0 && i < len(t.names) && strings.HasPrefix(t.names[i], "User:") {
		fmt.Fprintf(c.Err, "warning: %q probably matches no client: quotas and passwords take the name without User:\n", t.names[i])
	}
	for name, value := range add {
		if m := credential.FindStringSubmatch(value); m != nil && strings.Contains(m[2], "iterations=") {
			fmt.Fprintf(c.Err, "warning: as in Kafka, all text after password= is the password for %s; put iterations= first\n", name)
		}
	}
}

var credential = regexp.MustCompile(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)

func setPasswords(ctx context.Context, admin *cli.Admin, user string, add map[string]string, remove []string) error {
	var gone []metadata.ScramMechanism
	for _, name := range remove {
		gone = append(gone, requests.Mechanisms[name])
	}
	var set []requests.Password
	for _, name := range slices.Sorted(maps.Keys(add)) {
		m := credential.FindStringSubmatch(add[name])
		if m == nil {
			return wrongArgument("Invalid credential property %s=[hidden]; the form is [iterations=4096,password=...]", strings.ReplaceAll(name, "-", "_"))
		}
		iterations := int64(requests.MinIterations)
		if m[1] != "" && m[1] != "-1" {
			var err error
			if iterations, err = strconv.ParseInt(m[1], 10, 32); err != nil {
				return wrongArgument("For input string: \"%s\"", m[1])
			}
		}
		if iterations < requests.MinIterations {
			return wrongArgument("Iterations %d is less than the minimum 4096 required for %s", iterations, name)
		}
		set = append(set, requests.Password{Credential: requests.Credential{Mechanism: requests.Mechanisms[name], Iterations: int32(iterations)}, Text: m[2]})
	}
	return requests.AlterCredentials(ctx, admin, user, gone, set)
}

// quotasOf are the quotas of exactly these entities; of all of the kinds where none is
// named.
func quotasOf(ctx context.Context, admin *cli.Admin, t *target) (kadm.DescribedClientQuotas, error) {
	if len(t.names) > len(t.kinds) {
		return nil, wrongArgument("More entity names specified than entity types")
	}
	const exact, byDefault, specified = 0, 1, 2
	var parts []kadm.DescribeClientQuotaComponent
	for i, kind := range t.kinds {
		part := kadm.DescribeClientQuotaComponent{Type: quotaKinds[kind], MatchType: specified}
		if i < len(t.names) {
			part.MatchType = byDefault
			if t.names[i] != "" {
				part.MatchType, part.MatchName = exact, &t.names[i]
			}
		}
		parts = append(parts, part)
	}
	found, err := admin.DescribeClientQuotas(ctx, true, parts)
	return found, cli.Refused(err)
}

func describeQuotas(ctx context.Context, c *call, admin *cli.Admin, t *target) error {
	found, err := quotasOf(ctx, admin, t)
	if err != nil {
		return err
	}
	var lines []string
	for _, q := range found {
		var who []string
		for _, kind := range []string{"user", "client-id", "ip"} {
			i := slices.IndexFunc(q.Entity, func(p kadm.ClientQuotaEntityComponent) bool { return p.Type == kind })
			if i < 0 {
				continue
			}
			if kind == "user" {
				kind = "user-principal"
			}
			if name := q.Entity[i].Name; name == nil || *name == "" {
				who = append(who, "the default "+kind)
			} else {
				who = append(who, kind+" '"+*name+"'")
			}
		}
		slices.SortFunc(q.Values, func(a, b kadm.ClientQuotaValue) int { return strings.Compare(a.Key, b.Key) })
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+javaFloat(v.Value, 64))
		}
		lines = append(lines, "Quota configs for "+strings.Join(who, ", ")+" are "+strings.Join(values, ", "))
	}
	for _, line := range slices.Sorted(slices.Values(lines)) {
		fmt.Fprintln(c.Out, line)
	}
	if slices.Contains(t.kinds, "clients") || t.kinds[0] == "ips" || slices.Contains(t.names, "") {
		return nil
	}
	users, err := admin.DescribeUserSCRAMs(ctx, t.names...)
	if err != nil {
		return cli.Refused(err)
	}
	for _, u := range users.Sorted() {
		if errors.Is(u.Err, kerr.ResourceNotFound) {
			continue
		}
		if u.Err != nil {
			err := cli.WithMessage(u.Err, u.ErrMessage)
			fmt.Fprintf(c.Out, "Error retrieving SCRAM credential configs for user-principal '%s': ExecutionException: %s\n", u.User, thrown(err))
			continue
		}
		var infos []string
		slices.SortFunc(u.CredInfos, func(a, b kadm.CredInfo) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
		for _, i := range u.CredInfos {
			infos = append(infos, fmt.Sprintf("%s=iterations=%d", i.Mechanism, i.Iterations))
		}
		fmt.Fprintf(c.Out, "SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(infos, ", "))
	}
	return nil
}
