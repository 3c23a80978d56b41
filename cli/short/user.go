package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/metadata"
)

const userPrefix = "User:"

func newUser(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "user", Short: "Create, list and delete SCRAM users, and change their passwords", Args: oneOf, RunE: help}
	cmd.AddCommand(newUserCreate(f), newUserList(f), newUserAlter(f), newUserDelete(f))
	return cmd
}

type userRow struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

func (f *flags) printUsers(out io.Writer, users ...requests.User) error {
	rows, lines := []userRow{}, &table{head: []string{"USER", "MECHANISMS"}, empty: "no SCRAM users"}
	for _, user := range users {
		row := userRow{User: user.Name}
		for _, credential := range user.Credentials {
			row.Mechanisms = append(row.Mechanisms, credential.Mechanism.String())
		}
		slices.Sort(row.Mechanisms)
		rows = append(rows, row)
		lines.add(row.User, strings.Join(row.Mechanisms, ","))
	}
	return f.print(out, rows, lines)
}

func existingUser(ctx context.Context, admin *cli.Admin, name string) (requests.User, error) {
	user, err := requests.FindUser(ctx, admin, name)
	if err == nil && len(user.Credentials) == 0 {
		err = fmt.Errorf("there is no SCRAM user %s; gregor user list shows the names", name)
	}
	return user, err
}

func newUserList(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls", "describe"},
		Short:      "List SCRAM users with their mechanisms",
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				users, err := requests.AllUsers(ctx, admin)
				if err != nil {
					return err
				}
				return f.printUsers(cmd.OutOrStdout(), users...)
			})
		},
	}
}

const passwordHelp = "the command asks for the password, or reads it from standard input"

// takesPassword makes a command for one user explain where the password goes.
func takesPassword(cmd *cobra.Command) *cobra.Command {
	cmd.Long = cmd.Short + "; " + passwordHelp + "."
	cmd.Example = fmt.Sprintf("  gregor user %s alice\n  gregor user %[1]s alice < password.txt", cmd.Name())
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 || args[0] == "" {
			return errors.New("name one user; " + passwordHelp)
		}
		return nil
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w (%s)", withHint(cmd, err), passwordHelp)
	})
	return cmd
}

func newUserCreate(f *flags) *cobra.Command {
	var mechanisms []string
	var mayExist bool
	cmd := takesPassword(&cobra.Command{
		Use:        "create USER",
		SuggestFor: []string{"add"},
		Short:      "Create a SCRAM user",
		RunE: func(cmd *cobra.Command, names []string) error {
			if strings.HasPrefix(names[0], userPrefix) {
				return fmt.Errorf("%s is a principal; write the name that the client sends, without %s", names[0], userPrefix)
			}
			if len(mechanisms) == 0 {
				mechanisms = sortedKeys(requests.Mechanisms)
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				user, err := requests.FindUser(ctx, admin, names[0])
				switch exists := len(user.Credentials) > 0; {
				case err != nil:
					return err
				case exists && mayExist:
					return f.printUsers(cmd.OutOrStdout(), user)
				case exists:
					return fmt.Errorf("the user %s exists; gregor user alter changes the password", user.Name)
				}
				return f.setPassword(ctx, admin, user, mechanisms, cmd.OutOrStdout())
			})
		},
	})
	cmd.Flags().StringSliceVar(&mechanisms, "mechanism", nil, "SCRAM-SHA-256 or SCRAM-SHA-512; by default both")
	cmd.Flags().BoolVar(&mayExist, "if-not-exists", false, "do not fail if the user exists, and keep the user's password")
	return cmd
}

func newUserAlter(f *flags) *cobra.Command {
	var mechanisms []string
	cmd := takesPassword(&cobra.Command{
		Use:        "alter USER",
		SuggestFor: []string{"update", "passwd", "password", "set"},
		Short:      "Change a user's password, for all mechanisms of the user",
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				user, err := existingUser(ctx, admin, names[0])
				if err != nil {
					return err
				}
				return f.setPassword(ctx, admin, user, mechanisms, cmd.OutOrStdout())
			})
		},
	})
	cmd.Flags().StringSliceVar(&mechanisms, "add-mechanism", nil, "also set the password for SCRAM-SHA-256 or SCRAM-SHA-512")
	return cmd
}

// setPassword replaces all credentials of a user, so that no old password stays valid, and adds credentials for further mechanisms.
func (f *flags) setPassword(ctx context.Context, admin *cli.Admin, user requests.User, added []string, out io.Writer) error {
	for _, name := range added {
		mechanism, ok := requests.Mechanisms[strings.ToUpper(name)]
		if !ok {
			return fmt.Errorf("the mechanism is SCRAM-SHA-256 or SCRAM-SHA-512, not %q", name)
		}
		if !slices.ContainsFunc(user.Credentials, func(c requests.Credential) bool { return c.Mechanism == mechanism }) {
			user.Credentials = append(user.Credentials, requests.Credential{Mechanism: mechanism, Iterations: requests.MinIterations})
		}
	}
	password, err := f.readPassword(ctx, user.Name)
	if err != nil {
		return err
	}
	for i, c := range user.Credentials {
		err := requests.AlterCredentials(ctx, admin, user.Name, nil, []requests.Password{{Credential: c, Text: password}})
		if err != nil && i > 0 {
			return fmt.Errorf("the password is set for %s, but not for %s; run gregor user alter with --add-mechanism %[2]s: %w", user.Credentials[0].Mechanism, c.Mechanism, err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", user.Name, err)
		}
	}
	return f.printUsers(out, user)
}

func newUserDelete(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:               "delete USER...",
		SuggestFor:        []string{"remove", "rm"},
		Short:             "Delete the SCRAM credentials of users; their ACLs, quotas and open connections stay",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) (failed error) {
				acls, _ := requests.AllACLs(ctx, admin) // only for a note, and the cluster may have no authorizer
				for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
					if err := deleteUser(ctx, admin, name); err != nil {
						failed = errors.Join(failed, err)
					} else if slices.ContainsFunc(acls, func(acl requests.ACL) bool { return acl.Principal == userPrefix+name }) {
						fmt.Fprintf(f.session.Err, "%s still has ACLs, which gregor acl delete removes\n", name)
					}
				}
				return failed
			})
		},
	}
}

func deleteUser(ctx context.Context, admin *cli.Admin, name string) error {
	user, err := existingUser(ctx, admin, name)
	if err != nil {
		return err
	}
	for _, c := range user.Credentials {
		if err := requests.AlterCredentials(ctx, admin, name, []metadata.ScramMechanism{c.Mechanism}, nil); err != nil {
			return fmt.Errorf("%s: the credential for %s: %w", name, c.Mechanism, err)
		}
	}
	return nil
}
