package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/usergroup"
)

func newACL(f *flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "acl",
		Short: "Create, list and delete ACLs",
		Long:  "Creates, lists and deletes ACLs. A principal is User:NAME or Group:NAME, and a name alone is a user.",
		Args:  oneOf,
		RunE:  help,
	}
	cmd.AddCommand(newACLCreate(f), newACLList(f), newACLDelete(f))
	return cmd
}

func newACLCreate(f *flags) *cobra.Command {
	var a aclFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:        "create PRINCIPAL",
		SuggestFor: []string{"add", "grant", "allow", "deny"},
		Short:      "Allow or deny operations on resources",
		Example: `  gregor acl create shop --producer --topic orders
  gregor acl create billing --consumer --topic 'orders-*' --group billing
  gregor acl create Group:interns --deny --operation read --topic salaries`,
		Args: func(_ *cobra.Command, args []string) error {
			if strings.HasPrefix(f.clusterName, "-") {
				return errors.New("--cluster takes a name from gregor cluster list; the cluster as a resource is --on-cluster")
			}
			if len(args) != 1 { // further names may be files that the shell has put in place of a *
				return errors.New("name one principal, such as alice; repeat --topic for each topic, and put a * in quotes")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, principals []string) error {
			if err := a.parse(cmd, principals); err != nil {
				return err
			}
			if err := a.checkCreation(); err != nil {
				return err
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) (err error) {
				acls := a.creations()
				for _, problem := range admin.ACLProblems(ctx, acls) {
					// Whether the brokers read groups is unknown without DESCRIBE_CONFIGS, and ACLs may be prepared beforehand.
					if problem.Certain && !strings.HasPrefix(a.principals[0], usergroup.Prefix) {
						return errors.New(problem.Text)
					}
					fmt.Fprintln(f.session.Err, "warning:", problem.Text)
				}
				if a.role.Consumer && len(a.groups) == 0 {
					fmt.Fprintln(f.session.Err, "warning: a consumer in a consumer group also needs an ACL for that group (--group)")
				}
				if dryRun {
					defer f.noteDryRun()
				} else {
					acls, err = addACLs(ctx, admin, acls)
				}
				return f.printACLs(cmd.OutOrStdout(), acls, err)
			})
		},
	}
	a.addAllFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the ACLs")
	return cmd
}

func newACLList(f *flags) *cobra.Command {
	var a aclFlags
	cmd := &cobra.Command{
		Use:        "list [PRINCIPAL...]",
		SuggestFor: []string{"ls", "describe"},
		Short:      "List the ACLs that apply to principals or resources, including wildcards and prefixes",
		Example:    "  gregor acl list\n  gregor acl list billing\n  gregor acl list --topic orders-eu",
		RunE: func(cmd *cobra.Command, principals []string) error {
			if err := a.parse(cmd, principals); err != nil {
				return err
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				acls, err := requests.AllACLs(ctx, admin)
				acls = slices.DeleteFunc(acls, func(acl requests.ACL) bool { return !a.concerns(acl) })
				return f.printACLs(cmd.OutOrStdout(), acls, err)
			})
		},
	}
	a.addResourceFlags(cmd)
	return cmd
}

func newACLDelete(f *flags) *cobra.Command {
	var a aclFlags
	var dryRun, confirmed bool
	cmd := &cobra.Command{
		Use:        "delete [PRINCIPAL]",
		SuggestFor: []string{"remove", "rm", "revoke"},
		Short:      "Delete the ACLs that have exactly the given principal, resources, operations and hosts",
		Example: `  gregor acl delete billing                       # all ACLs that allow billing something
  gregor acl delete shop --producer --topic orders
  gregor acl delete --deny --topic salaries --yes`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, principals []string) error {
			if err := a.parse(cmd, principals); err != nil {
				return err
			}
			if len(a.principals) == 0 && len(a.resources) == 0 {
				return errors.New("name a principal or a resource")
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				acls, err := f.aclsToDelete(ctx, admin, &a)
				if dryRun {
					defer f.noteDryRun()
				}
				if err != nil || dryRun {
					return f.printACLs(cmd.OutOrStdout(), acls, err)
				}
				if !confirmed {
					if err := f.confirmChange(ctx, "Delete", text.Count(len(acls), "ACL"), aclTable(aclRows(acls))); err != nil {
						return err
					}
				}
				acls, err = requests.RemoveACLs(ctx, admin, acls)
				defer fmt.Fprintln(f.session.Err, text.Count(len(acls), "ACL"), "deleted")
				if err == nil && !confirmed && f.output != "json" { // the user has just seen the table
					return nil
				}
				return f.printACLs(cmd.OutOrStdout(), acls, err)
			})
		},
	}
	a.addAllFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the ACLs")
	cmd.Flags().BoolVar(&a.literal, "literal", false, "a * at the end is part of the name, as in the ACLs that the list marks as literal")
	addYesFlag(cmd, &confirmed)
	return cmd
}

// aclsToDelete takes ACLs that deny only with --deny, because their deletion grants access.
func (f *flags) aclsToDelete(ctx context.Context, admin *cli.Admin, a *aclFlags) ([]requests.ACL, error) {
	acls, err := requests.AllACLs(ctx, admin)
	if err != nil {
		return nil, err
	}
	acls = slices.DeleteFunc(acls, func(acl requests.ACL) bool { return !a.names(acl) })
	named := len(acls)
	acls = slices.DeleteFunc(acls, func(acl requests.ACL) bool { return acl.PermissionType != a.permission() })
	if kept := named - len(acls); kept > 0 && !a.deny {
		fmt.Fprintf(f.session.Err, "keeping %s; --deny selects such ACLs\n", text.Count(kept, "DENY ACL"))
	}
	if len(acls) == 0 {
		return nil, errors.New("no ACL has exactly these values; gregor acl list shows the ACLs, and a name marked as literal needs --literal")
	}
	return acls, nil
}

// addACLs returns the ACLs that the broker has accepted, and the first error.
func addACLs(ctx context.Context, admin *cli.Admin, acls []requests.ACL) (created []requests.ACL, _ error) {
	results, err := requests.AddACLs(ctx, admin, acls)
	for i, result := range results {
		if result == nil {
			created = append(created, acls[i])
		}
	}
	return created, err
}

type aclRow struct {
	Principal    string `json:"principal"`
	Permission   string `json:"permission"`
	ResourceType string `json:"resourceType"`
	Name         string `json:"name"`
	PatternType  string `json:"patternType"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
}

// line has the fields that ACLs in one line of the table have in common.
func (r aclRow) line() []string {
	return []string{r.Principal, r.Permission, r.ResourceType, r.Name, r.PatternType, r.Host}
}

func aclRows(acls []requests.ACL) []aclRow {
	rows := []aclRow{}
	for _, a := range acls {
		rows = append(rows, aclRow{
			a.Principal, a.PermissionType.String(), a.ResourceType.String(), a.ResourceName, a.ResourcePatternType.String(),
			a.Host, aclcheck.OperationName(a.Operation),
		})
	}
	slices.SortFunc(rows, func(a, b aclRow) int {
		return cmp.Or(slices.Compare(a.line(), b.line()), cmp.Compare(a.Operation, b.Operation))
	})
	return slices.Compact(rows)
}

func aclTable(rows []aclRow) *table {
	lines := &table{head: []string{"PRINCIPAL", "PERMISSION", "RESOURCE", "NAME", "HOST", "OPERATIONS"}, empty: "no ACLs"}
	var operations []string
	for i, r := range rows {
		operations = append(operations, r.Operation)
		if i+1 < len(rows) && slices.Equal(r.line(), rows[i+1].line()) {
			continue
		}
		switch {
		case r.PatternType == kmsg.ACLResourcePatternTypePrefixed.String():
			r.Name += "*"
		case r.Name != "*" && strings.HasSuffix(r.Name, "*"):
			r.Name += " (literal)"
		}
		lines.add(r.Principal, strings.ToLower(r.Permission), strings.ToLower(r.ResourceType), r.Name, r.Host, strings.ToLower(strings.Join(operations, ",")))
		operations = nil
	}
	return lines
}

// printACLs prints the result of a request, which may have failed for some or all ACLs.
func (f *flags) printACLs(out io.Writer, acls []requests.ACL, failure error) error {
	if errors.Is(failure, kerr.SecurityDisabled) {
		return errors.New("the cluster has no authorizer, so every client may do everything; ACLs need authorizer.class.name on every node")
	}
	if failure != nil && len(acls) == 0 {
		return failure
	}
	rows := aclRows(acls)
	return errors.Join(f.print(out, rows, aclTable(rows)), failure)
}
