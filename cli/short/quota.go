package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/text"
)

// The protocol's types of entities are also the names of the options.
const userEntity, clientEntity, ipEntity = "user", "client-id", "ip"

var entityTypes = []string{userEntity, clientEntity, ipEntity}

// quotaEntity has a name for each of its types. A nil name stands for the default.
type quotaEntity map[string]*string

type quotaRow struct {
	Entity quotaEntity `json:"entity"`
	Quota  string      `json:"quota"`
	Value  float64     `json:"value"`
}

func newQuota(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "quota", Short: "Set, list and delete the rate limits of users, client ids and addresses", Args: oneOf, RunE: help}
	cmd.AddCommand(newQuotaSet(f), newQuotaList(f), newQuotaDelete(f))
	for _, sub := range cmd.Commands() {
		for kind, noun := range map[string]string{userEntity: "user", clientEntity: "client id", ipEntity: "IP address"} {
			sub.Flags().StringArray(kind, nil, "the "+noun)
			sub.Flags().Bool("default-"+kind, false, "each "+noun+" that has no quota of its own")
			sub.MarkFlagsMutuallyExclusive(kind, "default-"+kind)
		}
		sub.ValidArgsFunction = cobra.NoFileCompletions
	}
	return cmd
}

func entityOf(cmd *cobra.Command) (quotaEntity, error) {
	entity := quotaEntity{}
	for _, kind := range entityTypes {
		names, _ := cmd.Flags().GetStringArray(kind) // both options exist
		isDefault, _ := cmd.Flags().GetBool("default-" + kind)
		switch {
		case isDefault:
			entity[kind] = nil
		case len(names) == 1 && names[0] != "":
			entity[kind] = &names[0]
		case cmd.Flags().Changed(kind):
			return nil, fmt.Errorf("--%s takes one name; --default-%[1]s stands for all", kind)
		}
	}
	if len(entity) == 0 && cmd.Name() != "list" {
		return nil, errors.New("say whose quota you mean, with --user, --client-id, --ip or a default such as --default-user")
	}
	return entity, nil
}

func (e quotaEntity) cells() (cells []string) {
	for _, kind := range entityTypes {
		switch name, ok := e[kind]; {
		case !ok:
			cells = append(cells, "-")
		case name == nil:
			cells = append(cells, "(default)")
		default:
			cells = append(cells, *name)
		}
	}
	return cells
}

func (e quotaEntity) parts() (parts requests.Entity) {
	for kind, name := range e {
		parts = append(parts, requests.EntityPart{Type: kind, Name: name})
	}
	return parts
}

// quotas returns the entity's quotas. Unless strict is set, it includes those of entities with further types.
func (e quotaEntity) quotas(ctx context.Context, admin *cli.Admin, strict bool) ([]quotaRow, error) {
	found, err := requests.FindQuotas(ctx, admin, e.parts(), strict)
	rows := []quotaRow{}
	for _, q := range found {
		entity := quotaEntity{}
		for _, part := range q.Entity {
			entity[part.Type] = part.Name
		}
		rows = append(rows, quotaRow{entity, q.Key, q.Value})
	}
	return rows, err
}

func (e quotaEntity) parseQuota(pair string) (quotaRow, error) {
	known := requests.ClientQuotas
	if _, ok := e[ipEntity]; ok {
		known = requests.IPQuotas
	}
	key, text, err := parseSetting(strings.TrimSuffix(pair, "/s"))
	if err != nil {
		return quotaRow{}, err
	}
	if !slices.Contains(known, key) {
		return quotaRow{}, fmt.Errorf("there is no quota %s for this type of entity; choose from %s", key, strings.Join(known, ", "))
	}
	value, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || math.IsNaN(value) || math.IsInf(value, 0) || value <= 0 {
		return quotaRow{}, fmt.Errorf("%s: a quota is a number above 0; gregor quota delete removes a limit", pair)
	}
	return quotaRow{e, key, value}, nil
}

// splitQuotas also accepts Kafka's form, a=1,b=2. The commas in 1,000 stay.
func splitQuotas(arguments []string) (pairs []string) {
	for _, argument := range arguments {
		if strings.Count(argument, "=") > 1 {
			pairs = append(pairs, strings.Split(argument, ",")...)
		} else {
			pairs = append(pairs, argument)
		}
	}
	return pairs
}

func newQuotaSet(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "set QUOTA=VALUE...",
		SuggestFor: []string{"create", "add", "alter", "update"},
		Short:      "Set quotas, which apply on each broker separately",
		Long: "Sets quotas, which apply on each broker separately.\n\nFor users and client ids: " + strings.Join(requests.ClientQuotas, ", ") +
			"\nFor IP addresses: " + strings.Join(requests.IPQuotas, ", "),
		Example: `  gregor quota set --user alice producer_byte_rate=1MB consumer_byte_rate=2MB
  gregor quota set --default-client-id request_percentage=50`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, pairs []string) error {
			entity, err := entityOf(cmd)
			if err != nil {
				return err
			}
			var rows []quotaRow
			var changes []requests.QuotaChange
			for _, pair := range splitQuotas(pairs) {
				row, err := entity.parseQuota(pair)
				if err != nil {
					return err
				}
				rows = append(rows, row)
				changes = append(changes, requests.QuotaChange{Key: row.Quota, Value: row.Value})
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				if err := requests.AlterQuotas(ctx, admin, entity.parts(), changes...); err != nil {
					return err
				}
				f.warnOfUnusedEntity(ctx, entity)
				return f.printQuotas(cmd.OutOrStdout(), rows)
			})
		},
	}
}

// warnOfUnusedEntity names the usual reasons why a quota limits no client.
func (f *flags) warnOfUnusedEntity(ctx context.Context, entity quotaEntity) {
	for kind, name := range entity {
		var why string
		switch {
		case name == nil:
		case strings.HasSuffix(*name, "*"):
			why = "quotas have no wildcards, but --default-" + kind + " stands for all"
		case kind == userEntity && strings.HasPrefix(*name, userPrefix):
			why = "quotas take the name without " + userPrefix
		case kind == clientEntity:
			if ids := f.clientIDsOf(ctx, *name); len(ids) > 0 && !slices.Contains(ids, *name) {
				why = "a quota needs the whole client id, and this application uses " + text.OneLine(text.Few(ids))
			}
		}
		if why != "" {
			fmt.Fprintf(f.session.Err, "warning: %q probably matches no client: %s\n", *name, why)
		}
	}
}

func (f *flags) clientIDsOf(ctx context.Context, application string) []string {
	var report clients.Report
	_ = f.askBroker(ctx, clients.Path, url.Values{"application": {application}}, &report) // only for a warning, and Kafka has no such route
	return clients.Application{Rows: report.Rows}.Objects(clients.UsesClientID)
}

func newQuotaList(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls", "describe"},
		Short:      "List all quotas, or those that name a user, a client id or an address",
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			entity, err := entityOf(cmd)
			if err != nil {
				return err
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				rows, err := entity.quotas(ctx, admin, false)
				if err != nil {
					return err
				}
				return f.printQuotas(cmd.OutOrStdout(), rows)
			})
		},
	}
}

func newQuotaDelete(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "delete [QUOTA...]",
		SuggestFor: []string{"remove", "rm", "unset"},
		Short:      "Delete some or all quotas of a user, a client id or an address, and print their values",
		Example:    "  gregor quota delete --user alice producer_byte_rate\n  gregor quota delete --client-id backfill",
		RunE: func(cmd *cobra.Command, keys []string) error {
			entity, err := entityOf(cmd)
			if err != nil {
				return err
			}
			keys = slices.Compact(slices.Sorted(slices.Values(keys)))
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				rows, err := entity.quotas(ctx, admin, true)
				if err != nil {
					return err
				}
				rows = slices.DeleteFunc(rows, func(r quotaRow) bool { return len(keys) > 0 && !slices.Contains(keys, r.Quota) })
				if len(rows) == 0 || len(rows) < len(keys) {
					return errors.New("no such quota is set, and nothing was changed; gregor quota list shows all quotas")
				}
				var changes []requests.QuotaChange
				for _, r := range rows {
					changes = append(changes, requests.QuotaChange{Key: r.Quota, Remove: true})
				}
				if err := requests.AlterQuotas(ctx, admin, entity.parts(), changes...); err != nil {
					return err
				}
				defer fmt.Fprintln(f.session.Err, text.Count(len(rows), "quota"), "deleted")
				return f.printQuotas(cmd.OutOrStdout(), rows)
			})
		},
	}
}

func (f *flags) printQuotas(out io.Writer, rows []quotaRow) error {
	slices.SortFunc(rows, func(a, b quotaRow) int {
		return cmp.Or(slices.Compare(a.Entity.cells(), b.Entity.cells()), cmp.Compare(a.Quota, b.Quota))
	})
	lines := &table{head: []string{"USER", "CLIENT ID", "IP", "QUOTA", "VALUE"}, empty: "no quotas"}
	for _, r := range rows {
		value := strconv.FormatFloat(r.Value, 'f', -1, 64)
		if text.IsSize(r.Quota) && r.Value < math.MaxInt64 {
			size := text.Size(int64(r.Value))
			if text.PlainValue(r.Quota, size) != value { // a rounded value could not be set again
				size = value + " B"
			}
			value = size + "/s"
		}
		names := r.Entity.cells()
		lines.add(names[0], names[1], names[2], r.Quota, value)
	}
	return f.print(out, rows, lines)
}
