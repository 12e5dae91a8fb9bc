package manage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/service/loss"
)

type applyFlags struct {
	sectionFlags
	options apply.Options
	files   []string
	guard
}

// Apply returns the command "gregor apply".
func Apply() *cobra.Command {
	f := &applyFlags{}
	cmd := &cobra.Command{
		Use:   "apply -f FILE|DIR",
		Short: "Make a cluster match YAML and SQL files",
		Long: `YAML files have the form that "gregor export" prints. The command checks the files, shows its plan, and asks before it
changes anything. It marks each change that loses records. If it stops halfway, run it again.

A .sql file has continuous queries, as for "gregor sql". They come after the sources and the queries whose topics they
read. If a changed query must be rebuilt, the plan says so, and the command waits for that.

--prune deletes what the files do not name, but only in the sections that they have.

With --dry-run, the exit status is 0 if the cluster matches, 3 if it differs, and 1 for an error.

JSON fields: cluster, notes, changes (action, kind, name, source, details, loses_records, warnings, rebuilds, done).`,
		Example: `  gregor apply -f cluster.yaml
  gregor apply -f source.yaml -f views.sql
  gregor apply -f kafka/ --prune --dry-run
  gregor apply -f kafka/ --prune --yes`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	flags, o := cmd.Flags(), &f.options
	flags.StringArrayVarP(&f.files, "file", "f", nil, "`PATH` of a file or directory, or - for standard input; can be repeated")
	flags.BoolVar(&f.yes, "yes", false, "do not ask")
	flags.BoolVar(&o.DryRun, "dry-run", false, "only show the plan")
	flags.BoolVar(&o.Prune, "prune", false, "delete what the files do not name")
	flags.BoolVar(&o.Force, "force", false, "allow pruning a whole section or with another cluster's export,\nand changes that may lock you out")
	flags.BoolVar(&o.SetSecrets, "set-secrets", false, "also set the passwords of existing users")
	flags.BoolVar(&o.KeepTopics, "keep-topics", false, "leave existing topics as they are")
	f.sectionFlags.flags(cmd)
	f.OutputFlag(cmd)
	return cmd
}

func (f *applyFlags) run(cmd *cobra.Command) error {
	switch err := f.CheckOutput(); {
	case err != nil:
		return err
	case len(f.files) == 0:
		return command.WrongUsage("missing files: give -f FILE or -f DIR")
	case slices.Contains(f.files, "-") && !f.yes && !f.options.DryRun:
		return command.WrongUsage("with -f -, the command cannot ask: add --yes or --dry-run")
	}
	spec, err := apply.Load(f.files, cmd.InOrStdin(), f.Environment().Get)
	if err != nil {
		return err
	}
	f.options.Only = f.only
	return f.withCluster(cmd, func(s *command.Session, cluster *apply.Cluster) error {
		bar := command.NewBar(cmd.ErrOrStderr())
		bar.Say("comparing the files with the cluster")
		plan, err := cluster.Plan(s.Ctx, spec, f.options)
		bar.End()
		if err != nil {
			return err
		}
		f.dryRun = f.options.DryRun
		report := plan.Survey(s.Ctx, f.surveyor(s))
		if f.options.DryRun || len(plan.Changes) == 0 {
			defer f.show(cmd, report, loss.Would)
			return printDrift(s, plan)
		}
		if err := f.approvePlan(s, plan, report); err != nil {
			return err
		}
		if err := runApplyPlan(s, plan); err != nil {
			return err
		}
		f.conclude(s, report)
		return nil
	})
}

func printDrift(s *command.Session, plan *apply.Plan) error {
	err := s.Print(plan, func(w *strings.Builder) error {
		_, err := w.WriteString(applyPlanText(plan))
		return err
	})
	if len(plan.Changes) > 0 && (err == nil || command.IsReaderGone(err)) {
		return command.ExitError{Status: command.StatusDrift}
	}
	return err
}

// approvePlan shows the plan, and asks unless the command has --yes.
func (f *applyFlags) approvePlan(s *command.Session, plan *apply.Plan, report loss.Report) error {
	if !f.yes {
		question := fmt.Sprintf("%s%sThis changes the cluster %s at %s.",
			applyPlanText(plan), lossText(report, loss.Will, ""), command.Cell(plan.Cluster), f.Address)
		if err := f.insist(s.Cmd, nil, question); err != nil {
			return err
		}
		return plan.CheckCurrent(s.Ctx)
	}
	if f.Output == "json" {
		return nil
	}
	if _, err := fmt.Fprint(s.Cmd.OutOrStdout(), applyPlanText(plan)); err != nil {
		return fmt.Errorf("nothing was changed: print the plan: %w", err)
	}
	return nil
}

func runApplyPlan(s *command.Session, plan *apply.Plan) error {
	bar := command.NewBar(s.Cmd.ErrOrStderr())
	failure := plan.Run(s.Ctx, func(progress string) { bar.Say(command.Cell(progress)) })
	bar.End()
	err := s.Print(plan, func(w *strings.Builder) error {
		if failure == nil {
			fmt.Fprintln(w, "applied", command.Plural(len(plan.Changes), "change"))
		}
		return nil
	})
	return cmp.Or(failure, err)
}

func applyPlanText(plan *apply.Plan) string {
	var w strings.Builder
	lines := func(prefix string, texts ...string) {
		for _, text := range texts {
			fmt.Fprintln(&w, prefix+command.Cell(text))
		}
	}
	signs := map[apply.Action]string{apply.Create: "+ ", apply.Update: "~ ", apply.Delete: "- "}
	counts, losing, rebuilt := map[apply.Action]int{}, 0, []string(nil)
	for _, c := range plan.Changes {
		lines(signs[c.Action], c.String())
		lines("    ", c.Details...)
		lines("    warning: ", c.Warnings...)
		lines("    LOSES RECORDS: ", c.Losses...)
		counts[c.Action]++
		if c.Rebuilds {
			rebuilt = append(rebuilt, command.Cell(c.Name))
		}
		losing += min(len(c.Losses), 1)
	}
	lines("note: ", plan.Notes...)
	if len(plan.Changes) == 0 {
		return w.String() + "no changes\n"
	}
	fmt.Fprintf(&w, "%d to create, %d to update, %d to delete", counts[apply.Create], counts[apply.Update], counts[apply.Delete])
	if rebuilt != nil {
		fmt.Fprintf(&w, "; to rebuild: %s", strings.Join(rebuilt, ", "))
	}
	if losing > 0 {
		fmt.Fprintf(&w, "; %s will LOSE RECORDS", command.Plural(losing, "change"))
	}
	return w.String() + "\n"
}
