package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
)

// Streams returns the command "gregor streams".
func Streams() *cobra.Command {
	c := &command.Connection{}
	streams := command.Family(&cobra.Command{
		Use:   "streams",
		Short: "Describe and reset stream applications in Go or Java",
		Example: `  gregor streams describe wordcount
  gregor streams reset wordcount --dry-run`,
	}, streamsDescribe(c), streamsReset(c), streamsUndo(c))
	c.Flags(streams, streams.PersistentFlags())
	return streams
}

// applicationReset is one run of "gregor streams reset".
type applicationReset struct {
	request streamsreset.Request
	to      string
	guard
}

func streamsReset(c *command.Connection) *cobra.Command {
	r := &applicationReset{}
	cmd := c.LongCommand(&cobra.Command{
		Use:   "reset APP",
		Short: "Make a stream application start over with empty state",
		Long: `The command deletes the application's internal topics, and then moves its offsets in the input topics. Inputs that
fill tables go back to their start, whatever --to says. If the trash is on, the command prints how to undo it. Stop all
instances first. If the command is interrupted, run it again before you start the application.

If the inputs have lost records that the state was built from, the command says how many, and needs --accept-loss.
Output topics keep their records. Java instances must clean their state directories before they start again.

If the owner of a topic is in doubt, the command changes nothing until --delete-topic or --keep-topic names the topic.
If the application reads its own output, --skip-topic or --stream-topic has to name that.

"gregor group reset --help" explains WHERE.

JSON fields: application, offsets (topic, partition, before, after, change), topics (topic, id, kind, action, reason,
deleted), inputs (topic, id, use, reason), missing (topic, offsets, stores, text), differences (cause, topic, text),
warnings, loss, done, undo (the id for "gregor streams undo").`,
		Example: `  gregor streams reset wordcount --dry-run
  gregor streams reset wordcount --to @-1d --yes
  gregor streams reset orders --keep-topic orders-v2-totals-changelog`,
		Args:              command.Exactly(1, "application id"),
		ValidArgsFunction: c.CompleteGroups,
	}, r.run)
	f := cmd.Flags()
	f.StringVar(&r.to, "to", "earliest", "`WHERE` streams resume: earliest, latest, N, +N, -N or @TIME")
	f.StringSliceVar(&r.request.Inputs, "input-topic", nil, "also move the offsets in this `TOPIC`; can be repeated")
	f.StringSliceVar(&r.request.Delete, "delete-topic", nil, "treat this `TOPIC` as internal; can be repeated")
	f.StringSliceVar(&r.request.Keep, "keep-topic", nil, "do not delete this `TOPIC`; can be repeated")
	f.StringSliceVar(&r.request.Tables, "table-topic", nil, "this input `TOPIC` fills a table; can be repeated")
	f.StringSliceVar(&r.request.Streams, "stream-topic", nil, "this input `TOPIC` fills no table; can be repeated")
	f.StringSliceVar(&r.request.Skip, "skip-topic", nil, "continue at the end of this input `TOPIC`; can be repeated")
	f.BoolVar(&r.request.AcceptLoss, "accept-loss", false, "reset even if the state cannot be computed again")
	r.flags(cmd, "show what would be changed")
	for _, flag := range []string{"input-topic", "delete-topic", "keep-topic", "table-topic", "stream-topic", "skip-topic"} {
		_ = cmd.RegisterFlagCompletionFunc(flag, c.CompleteTopics)
	}
	command.CompleteValues(cmd, "to", "earliest", "latest", "@-1h", "@-1d")
	return command.ArgumentFlag(cmd, "application-id", c.CompleteGroups)
}

func (r *applicationReset) run(s *command.Session, args []string) error {
	position, err := parseResetPosition(r.to, time.Now())
	if err != nil {
		return command.UsageError{Err: err}
	}
	if args[0] == "" {
		return command.WrongUsage("the application id is empty")
	}
	r.request.Application, r.request.To = args[0], position
	client := streamsreset.New(s.Client, s.Flags.Timeout)
	plan, err := client.Plan(s.Ctx, r.request)
	if missing, ok := errors.AsType[*admin.NotFoundError](err); ok && missing.Kind == "application" {
		return command.NotFound(missing, `it has neither a group nor internal topics; see "gregor group list"`)
	}
	if err != nil {
		return err
	}
	failure := plan.Check()
	report := loss.Report{}
	if failure == nil || r.dryRun && len(plan.Names(streamsreset.Undecided)) == 0 {
		report = r.survey(s, plan)
	}
	if r.dryRun {
		r.show(s.Cmd, report, loss.Would)
	} else if failure == nil {
		plan, err = r.confirmed(s, client, plan, report)
		if err != nil {
			return err
		}
		failure = client.Apply(s.Ctx, plan)
	}
	result := struct {
		*streamsreset.Plan
		Loss loss.Report `json:"loss"`
	}{plan, report}
	err = s.Print(result, func(w *strings.Builder) error { return writeResetPlan(w, plan) })
	if failure == nil || r.dryRun {
		for _, caveat := range resetCaveats(plan) {
			s.Notice("%s", caveat)
		}
	}
	if failure != nil {
		return failure
	}
	r.advise(s, plan)
	switch {
	case plan.Undo != "":
		r.conclude(s, report.UndoneBy(loss.Command{"streams", "undo", plan.Application, plan.Undo}))
	case report.Irreversible(): // the old offsets do not fit the empty state
		r.show(s.Cmd, report, loss.Did)
	default:
		r.conclude(s, report)
	}
	return err
}

func (r *applicationReset) survey(s *command.Session, plan *streamsreset.Plan) loss.Report {
	surveyor := r.surveyor(s)
	report := append(loss.Report{}, surveyor.Deletion(s.Ctx, plan.Names(streamsreset.Delete), false)...)
	report = append(report, surveyor.Reset(s.Ctx, plan.Application, plan.Offsets)...)
	application := "application " + plan.Application
	if plan.Irreversible != "" {
		report = append(report, loss.Irreversible(application, "its state", plan.Irreversible)...)
	}
	for _, m := range plan.Missing {
		what := diagnose.Verb(len(m.Stores), "rows of store ", "rows of stores ") + diagnose.Names(m.Stores)
		report = append(report, loss.Loss{Of: application, What: what + " that cannot be computed again", Details: []string{m.Text}})
	}
	return report
}

// resetCaveats says why the results after a reset may not be those that the user expects.
func resetCaveats(plan *streamsreset.Plan) []string {
	var caveats []string
	for _, d := range plan.Differences {
		caveats = append(caveats, "a replay can differ: "+d.Text)
	}
	return append(caveats, plan.Warnings...)
}

// confirmed asks the user, and returns the plan to apply. It plans again, because the answer can take any time.
func (r *applicationReset) confirmed(s *command.Session, client *streamsreset.Client, shown *streamsreset.Plan, report loss.Report) (
	*streamsreset.Plan, error) {
	if r.yes {
		return shown, nil
	}
	var summary strings.Builder
	if err := writeResetPlan(&summary, shown); err != nil {
		return nil, err
	}
	for _, caveat := range resetCaveats(shown) {
		fmt.Fprintf(&summary, "\n%s\n", command.Cell(caveat))
	}
	fmt.Fprintf(&summary, "\nThis deletes %s of application %q, and moves %s.",
		command.Plural(len(shown.Names(streamsreset.Delete)), "topic"), shown.Application,
		command.Plural(len(shown.Offsets), "offset"))
	if err := r.insist(s.Cmd, report, summary.String()); err != nil {
		return nil, err
	}
	current, err := client.Plan(s.Ctx, r.request)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(current.Topics, shown.Topics) {
		return nil, errors.New("nothing was changed: the topics are no longer those that you confirmed; run the command again")
	}
	return current, nil
}

// advise says what a reset leaves to the user.
func (r *applicationReset) advise(s *command.Session, plan *streamsreset.Plan) {
	if len(plan.Names(streamsreset.Delete)) == 0 {
		s.Notice("found no internal topics to delete")
	}
	if len(plan.Offsets) == 0 {
		s.Notice("found no input topics: the application starts where its offset reset policy says, unless --input-topic names them")
	}
	s.Notice("output topics keep their records, and the application appends its new results")
	s.Notice(javaCleanUp)
	if r.dryRun {
		s.Notice("dry run: nothing was changed")
	}
}

func writeResetPlan(w *strings.Builder, plan *streamsreset.Plan) error {
	if len(plan.Topics) > 0 {
		table := command.NewTable("TOPIC", "KIND", "ACTION", "REASON")
		for _, t := range plan.Topics {
			action := string(t.Action)
			if t.Deleted {
				action = "deleted"
			}
			table.Add(t.Name, t.Kind, action, t.Reason)
		}
		if err := table.Write(w); err != nil {
			return err
		}
	}
	if len(plan.Offsets) == 0 {
		return nil
	}
	if len(plan.Topics) > 0 {
		w.WriteString("\n")
	}
	inputs := command.NewTable("INPUT", "USE", "REASON")
	for _, in := range plan.Inputs {
		inputs.Add(in.Topic, in.Use, in.Reason)
	}
	if err := inputs.Write(w); err != nil {
		return err
	}
	w.WriteString("\n")
	return writeOffsetResets(w, plan.Offsets)
}

// stateWarning returns a warning if a group is a stream application with state. Callers ask before they change the
// offsets, which are part of the evidence. The check leaves them half of the timeout.
func stateWarning(s *command.Session, group string) string {
	return streamsreset.New(s.Client, s.Flags.Timeout/2).Warning(s.Ctx, group)
}
