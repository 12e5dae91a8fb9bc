package manage

// This file is the path that every destroying command takes. Package loss says what a change destroys. A dry run prints
// that. A real run asks on a terminal if it cannot be undone, and afterwards prints how to undo it. All of this goes to
// standard error, so that programs can go on parsing standard output.

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// confirm says what a command is about to do, and returns an error unless the user types yes.
func confirm(cmd *cobra.Command, summary string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s\nType yes to continue: ", summary)
	if answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n'); strings.TrimSpace(answer) != "yes" {
		fmt.Fprintln(cmd.ErrOrStderr())
		return errors.New("nothing was changed: type yes, or add --yes")
	}
	return nil
}

// guard is one run of a command that may destroy something.
type guard struct {
	dryRun, yes bool
	shown       bool // the user has seen the report
}

// flags adds --dry-run, with its help, and --yes.
func (g *guard) flags(cmd *cobra.Command, dryRun string) *cobra.Command {
	cmd.Flags().BoolVar(&g.dryRun, "dry-run", false, dryRun)
	return g.yesFlag(cmd)
}

func (g *guard) yesFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&g.yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// showLoss is the help of --dry-run for the commands that use guard.stops.
const showLoss = "only show what would be lost"

// mayAsk reports whether a person can see a question and answer it.
func (g *guard) mayAsk(cmd *cobra.Command) bool {
	return !g.yes && !g.dryRun && command.IsTerminal(cmd.InOrStdin()) && command.IsTerminal(cmd.ErrOrStderr())
}

// unattendedPatience limits how long a survey delays a script, such as when a node is down.
const unattendedPatience = 5 * time.Second

func (g *guard) surveyor(s *command.Session) loss.Surveyor {
	patience := s.Flags.Timeout / 2
	if !g.dryRun && !g.mayAsk(s.Cmd) {
		patience = min(patience, unattendedPatience)
	}
	return loss.Surveyor{Admin: s.Admin, Patience: patience, Needs: topicNeeds(s.Client)}
}

// ask prints the report of a dry run. Otherwise, it asks before a loss that cannot be undone.
func (g *guard) ask(cmd *cobra.Command, report loss.Report) error {
	switch {
	case g.dryRun:
		g.show(cmd, report, loss.Would)
	case report.NeedsConsent() && g.mayAsk(cmd):
		return g.insist(cmd, report, "")
	}
	return nil
}

// insist asks even without a terminal, for the commands that need --yes in a script.
func (g *guard) insist(cmd *cobra.Command, report loss.Report, summary string) error {
	g.shown = true
	return confirm(cmd, strings.TrimSuffix(lossText(report, loss.Will, "")+summary, "\n"))
}

// approve is like ask, for a session. Neither the survey nor the question counts against --timeout.
func (g *guard) approve(s *command.Session, report loss.Report) error {
	err := g.ask(s.Cmd, report)
	s.RestartTimeout()
	if err == nil && g.shown && !g.dryRun {
		err = g.surveyor(s).CheckCurrent(s.Ctx, report)
	}
	return err
}

// stops is approve for a command whose dry run has nothing else to print. It reports whether the command must end here.
func (g *guard) stops(s *command.Session, report loss.Report) (bool, error) {
	if err := g.approve(s, report); err != nil || !g.dryRun {
		return err != nil, err
	}
	return true, endDryRun(s.Cmd, s.Flags.Output, report)
}

func endDryRun(cmd *cobra.Command, format string, report loss.Report) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "gregor: dry run: nothing was changed")
	return command.PrintResult(cmd, format, append(loss.Report{}, report...), func(*strings.Builder) error { return nil })
}

// conclude says what a change has destroyed, unless the user has seen that, and how to undo it.
func (g *guard) conclude(s *command.Session, report loss.Report) {
	if g.dryRun || len(report) == 0 {
		return
	}
	s.RestartTimeout()
	undo := awaitUndo(s, report)
	g.show(s.Cmd, undo.Losses, loss.Did)
	if len(undo.Commands) > 0 {
		s.Notice("to undo: %s", undo.Line(s.Flags.Given()...))
	}
	for _, note := range undo.Notes {
		s.Notice("if you undo this: %s", note)
	}
}

// awaitUndo finds the way back from a change. Unlike a survey, that is worth the whole timeout even in a script.
func awaitUndo(s *command.Session, report loss.Report) loss.Undo {
	surveyor := loss.Surveyor{Admin: s.Admin, Patience: s.Flags.Timeout}
	found := make(chan loss.Undo)
	go func() { found <- surveyor.Undo(s.Ctx, report) }()
	select {
	case undo := <-found:
		return undo
	case <-time.After(unattendedPatience):
		s.Notice("waiting for the trash to list the records")
		return <-found
	}
}

func (g *guard) show(cmd *cobra.Command, report loss.Report, tense loss.Tense) {
	if !g.shown {
		fmt.Fprint(cmd.ErrOrStderr(), lossText(report, tense, "gregor: "))
	}
	g.shown = true
}

// lossText has a line for each loss, and its details below it.
func lossText(report loss.Report, tense loss.Tense, prefix string) string {
	var b strings.Builder
	for _, l := range report {
		start := prefix
		for _, clause := range l.Clauses(tense) {
			fmt.Fprintln(&b, start+command.Cell(clause))
			start = "  "
		}
	}
	return b.String()
}
