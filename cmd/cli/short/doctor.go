package short

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/internal/diagnosis"
)

func newDoctor(f *flags) *cobra.Command {
	var scope string
	cmd := &cobra.Command{
		Use:        "doctor",
		SuggestFor: []string{"diagnose", "status", "check"},
		Short:      "Find the problems of a cluster and its applications, and say how to cure them",
		Long: "Checks the connection from this machine, the nodes, the topics, the groups and the clients, and lists causes before symptoms.\n" +
			"The command changes nothing, and ends within --timeout. It exits with 1 if it finds a problem. Notes are no problems.",
		Example: "  gregor doctor -b kafka1:9092,kafka2:9092 --config admin.properties",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if scope != "all" && scope != string(diagnosis.OfCluster) {
				return fmt.Errorf("--scope %s: it is all or cluster", scope)
			}
			props, err := f.properties()
			if err != nil {
				return err
			}
			report, err := f.session.Diagnose(cmd.Context(), props, f.timeout)
			if err != nil {
				return err
			}
			if scope != "all" {
				report = report.Only(diagnosis.OfCluster)
			}
			for _, findings := range [][]diagnosis.Finding{report.Problems, report.Notes} {
				for i := range findings {
					findings[i].Cure = f.aimCure(findings[i].Cure)
				}
			}
			if f.output == "json" {
				err = f.print(cmd.OutOrStdout(), report, nil)
			} else {
				err = writeReport(cmd.OutOrStdout(), report)
			}
			if len(report.Problems) > 0 {
				return fmt.Errorf("found %s", diagnosis.Count(len(report.Problems), "problem"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&scope, "scope", "all", "all, or cluster to leave out the findings about clients, groups and transactions")
	return cmd
}

func writeReport(out io.Writer, r *diagnosis.Report) error {
	var blocks []string
	cluster, applications := r.Only(diagnosis.OfCluster), r.Only(diagnosis.OfApplications)
	if len(r.Problems) == 0 {
		blocks = append(blocks, "No problems found.\n")
	} else if len(cluster.Problems) == 0 {
		blocks = append(blocks, "The checks of the cluster itself found no problem.\n")
	}
	line := func(label, text string) string {
		if text == "" {
			return ""
		}
		return fmt.Sprintf("%-8s %s\n", label, access.OneLine(text))
	}
	for i, f := range append(cluster.Findings(), applications.Findings()...) {
		if i == len(cluster.Problems)+len(cluster.Notes) {
			blocks = append(blocks, "Applications:\n")
		}
		blocks = append(blocks, line(strings.ToUpper(string(f.Severity)), f.Summary)+line("", f.Detail)+line("", "-> "+f.Cure))
	}
	w := bufio.NewWriter(out)
	fmt.Fprint(w, strings.Join(blocks, "\n"))
	if len(r.Unchecked) > 0 {
		fmt.Fprintln(w, "\nNot checked:")
	}
	for _, text := range r.Unchecked {
		fmt.Fprintln(w, " ", access.OneLine(text))
	}
	return w.Flush()
}
