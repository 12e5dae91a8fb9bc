package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// Trash returns the command "gregor trash".
func Trash() *cobra.Command {
	c := &command.Connection{}
	group := command.Family(&cobra.Command{
		Use:   "trash",
		Short: "Get deleted topics and records back",
		Long: `The trash keeps deleted topics, trimmed records, and what a shortened retention removes, whichever tool has
deleted them. The config ` + config.TrashRetention + ` says for how long.`,
		Example: `  gregor trash list
  gregor trash restore ID`,
	}, trashList(c), trashRestore(c), trashEmpty(c))
	c.Flags(group, group.PersistentFlags())
	return group
}

func trashList(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List the entries, or those whose topics contain TEXT",
		Long: `The newest entry comes first. RECORDS counts offsets, so it includes transaction markers and what compaction
has removed. SIZE is that of one copy.

JSON fields of each item: id, topic, cause (deleted, trimmed, retention or expired), user, at_ms, until_ms, gone (why
nothing is left), partitions, records, bytes, lacking (partitions), why, holders, unknown_holders, restored_as,
restore (as in "gregor trash restore").`,
		Example: `  gregor trash list
  gregor trash list orders -o json`,
		Args: command.AtMost(1),
	}, func(s *command.Session, args []string) error {
		list, err := s.Admin.Trash.List(s.Ctx, wire.TrashQuery{})
		if err != nil {
			return err
		}
		entries := []wire.TrashEntry{}
		for _, e := range list.Entries {
			if len(args) == 0 || strings.Contains(e.Topic, args[0]) {
				entries = append(entries, e)
			}
		}
		if list.RetentionMs == 0 {
			s.Notice("the trash is off, except for topics that set %[1]s; turn it on with: %[2]s", config.TrashRetention,
				diagnose.Command(append([]string{"config", "set", "--broker-defaults", config.TrashRetention + "=86400000"}, s.Flags.Given()...)...))
		}
		return s.PrintList(visible(s, "entries", len(entries)), len(entries), entries, func() *command.Table { return trashTable(entries, time.Now()) })
	})
}

func trashTable(entries []wire.TrashEntry, now time.Time) *command.Table {
	t := command.NewTable("ID", "TOPIC", "CAUSE", "USER", "WHEN", "RECORDS", "SIZE", "EXPIRES IN")
	if slices.ContainsFunc(entries, func(e wire.TrashEntry) bool { return admin.TrashNote(e) != "" }) {
		t.Header = append(t.Header, "NOTE")
	}
	for _, e := range entries {
		row := []any{e.ID, e.Topic, e.Cause, strings.TrimPrefix(e.User, "User:"), time.UnixMilli(e.At).UTC().Format(time.RFC3339), "", "", "", admin.TrashNote(e)}
		if e.Gone == "" {
			row[5], row[6], row[7] = e.Records, bytesize.Format(e.Bytes), diagnose.Duration(max(time.UnixMilli(e.Until).Sub(now), 0))
		}
		t.Add(row[:len(t.Header)]...)
	}
	return t
}

func completeEntries(c *command.Connection) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.Complete(cmd, func(ctx context.Context, brokers *admin.Client) (ids []string) {
			list, _ := brokers.Trash.List(ctx, wire.TrashQuery{})
			for _, e := range list.Entries {
				if e.Gone == "" {
					ids = append(ids, e.ID)
				}
			}
			return ids
		})
	}
}

func trashRestore(c *command.Connection) *cobra.Command {
	var request wire.TrashCommand
	var set []string
	var g guard
	cmd := c.LongCommand(&cobra.Command{
		Use:   "restore ID",
		Short: "Restore an entry as a topic",
		Long: `A deleted topic gets its name back, with its offsets, configs and groups' committed offsets. Trimmed and expired
records come back with their offsets in a new topic, TOPIC-restored-ID, which keeps them until you delete it.

Clients see the topic when it is complete. After Ctrl-C, the cluster finishes the restore; deleting the topic cancels it.
The entry stays in the trash until it expires, or its disks need the space. A script needs --yes to replace a topic that came
from the same entry, or that the trash cannot keep.

JSON fields: topic, stage, copied_bytes, bytes, problem, groups, replaced (an entry), incomplete, notes; --dry-run adds repeats and
dropped_partitions.`,
		Example: `  gregor trash restore ID
  gregor trash restore ID --as orders-old
  gregor trash restore ID --replace`,
		Args:              command.Exactly(1, `entry id: see "gregor trash list"`),
		ValidArgsFunction: completeEntries(c),
	}, func(s *command.Session, args []string) error {
		values, keys, err := parseSettings(set)
		if err != nil {
			return err
		}
		request.ID, request.DryRun, request.Set = args[0], g.dryRun, map[string]string{}
		for _, key := range keys {
			request.Set[key] = *values[key]
		}
		return restoreEntry(s, &g, request)
	})
	f := cmd.Flags()
	f.StringVar(&request.As, "as", "", "`NAME` of the restored topic")
	f.BoolVar(&request.Replace, "replace", false, "delete the topic that has the name, into the trash")
	f.BoolVar(&request.Partial, "partial", false, "restore what is left of an entry that lacks partitions")
	f.StringArrayVar(&set, "set", nil, "give the topic the config `KEY=VALUE`; can be repeated")
	_ = cmd.RegisterFlagCompletionFunc("set", command.CompleteTopicConfigs)
	return g.flags(cmd, "only check whether the entry can be restored")
}

func restoreEntry(s *command.Session, g *guard, request wire.TrashCommand) error {
	var replaced loss.Report
	if request.Replace {
		var err error
		if replaced, err = approveReplacement(s, g, request); err != nil {
			return err
		}
	}
	bar := command.NewBar(s.Cmd.ErrOrStderr())
	state, err := s.Admin.Trash.Restore(s.Ctx, request, s.Flags.Timeout, func(r wire.TrashRestore) {
		if r.Problem != "" {
			bar.Say("waiting: " + r.Problem)
		} else {
			bar.Show(r.CopiedBytes, r.Bytes)
		}
	})
	bar.End()
	if hasBegun := state.Stage != "" && !g.dryRun; hasBegun && request.Replace {
		g.show(s.Cmd, replaced, loss.Did)
		nameReplaced(s, state)
	}
	if err != nil {
		return explainRestore(s, request, state, err)
	}
	if hasNewName := request.As != "" || strings.HasSuffix(state.Topic, "-restored-"+request.ID); hasNewName {
		defer s.Notice(`if you use "gregor apply --prune", add %s to its files, or it deletes the topic`, state.Topic)
	}
	if g.dryRun {
		defer s.Notice("dry run: nothing was changed")
	}
	return s.Print(state, func(w *strings.Builder) error {
		writeRestore(w, state)
		return nil
	})
}

// approveReplacement returns what a restore loses by replacing a topic. It fails if that needs a consent that the user does not give.
func approveReplacement(s *command.Session, g *guard, request wire.TrashCommand) (loss.Report, error) {
	request.DryRun = true
	plan, err := s.Admin.Trash.Restore(s.Ctx, request, s.Flags.Timeout, func(wire.TrashRestore) {})
	if err != nil {
		return nil, explainRestore(s, request, plan, err)
	}
	report := g.surveyor(s).Replacement(s.Ctx, request.ID, plan)
	isUnattended := !g.yes && !g.dryRun && !g.mayAsk(s.Cmd)
	if plan.Repeats && isUnattended {
		return nil, fmt.Errorf("nothing was changed: topic %s was already restored from the entry %s; "+
			"to do that again, and take back what was written and read since, add --yes", plan.Topic, request.ID)
	}
	if report.Irreversible() && isUnattended {
		return nil, fmt.Errorf("nothing was changed: %s; choose another name with --as NAME, or add --yes",
			strings.Join(report[0].Clauses(loss.Would), "; "))
	}
	return report, g.approve(s, report)
}

// nameReplaced says how to get the records of the topic that a restore has replaced. It may have got some since its survey.
func nameReplaced(s *command.Session, state wire.TrashRestore) {
	if state.Replaced == "" {
		return
	}
	list, err := s.Admin.Trash.List(s.Ctx, wire.TrashQuery{ID: state.Replaced})
	if hadRecords := err != nil || len(list.Entries) > 0; hadRecords {
		s.Notice(`sinks read on where they were before the deletion, which can undo what they got from the replaced topic; ` +
			`for the copy of a table, "gregor status" gives the repair`)
	}
	switch {
	case err == nil && len(list.Entries) == 0: // it had no records
	case err == nil && list.Entries[0].Gone != "":
		s.Notice("the records of the replaced topic are gone: %s", list.Entries[0].Gone)
	default:
		name := fmt.Sprintf("%.200s-replaced-%s", state.Topic, state.Replaced)
		arguments := append([]string{"trash", "restore", state.Replaced, "--as", name}, s.Flags.Given()...)
		s.Notice("to read the replaced topic: %s", diagnose.Command(arguments...))
	}
}

// explainRestore adds the remedy to the error of a restore.
func explainRestore(s *command.Session, request wire.TrashCommand, state wire.TrashRestore, err error) error {
	const goesOn = `the cluster continues the restore of topic %s: see "gregor trash list"`
	switch {
	case state.Stage == wire.RestoreRunning && s.Ctx.Err() != nil:
		return fmt.Errorf("interrupted; "+goesOn, state.Topic)
	case state.Stage == wire.RestoreRunning && state.Problem != "":
		return fmt.Errorf("%v; "+goesOn, err, state.Topic)
	case isTaken(err) && !request.Replace:
		return fmt.Errorf("%v: choose another name with --as NAME, or add --replace to delete that topic into the trash "+
			"(clients that create topics bring a deleted name back at once)", err)
	}
	return err
}

func writeRestore(w *strings.Builder, r wire.TrashRestore) {
	verb := "restored"
	if r.Stage == wire.RestorePlanned {
		verb = "would restore"
	}
	fmt.Fprintf(w, "%s topic %s (%s)", verb, r.Topic, bytesize.Format(r.Bytes))
	if r.Groups > 0 {
		fmt.Fprintf(w, ", and the committed offsets of %s", command.Plural(r.Groups, "group"))
	}
	fmt.Fprintln(w)
	for _, note := range r.Notes {
		fmt.Fprintln(w, "note:", command.Cell(note))
	}
}

func trashEmpty(c *command.Connection) *cobra.Command {
	var g guard
	return g.flags(c.Command(&cobra.Command{
		Use:   "empty [ID]",
		Short: "Discard one entry, or all",
		Long: `This cannot be undone. It is not needed to free space, because old entries give way by themselves.

JSON fields: emptied (ids).`,
		Example: `  gregor trash empty ID
  gregor trash empty --dry-run`,
		Args:              command.AtMost(1),
		ValidArgsFunction: completeEntries(c),
	}, func(s *command.Session, args []string) error {
		id := strings.Join(args, "")
		if len(args) > 0 && id == "" {
			return command.WrongUsage("the entry id is empty: leave it out to discard all entries")
		}
		report, err := g.surveyor(s).Emptying(s.Ctx, id)
		if err == nil {
			err = g.approve(s, report)
		}
		if err != nil {
			return err
		}
		emptied, err := s.Admin.Trash.Empty(s.Ctx, id, g.dryRun)
		if err != nil {
			return err
		}
		verb := "discarded"
		if g.dryRun {
			verb = "would discard"
		}
		return s.Print(struct {
			Emptied []string `json:"emptied"`
		}{append([]string{}, emptied...)}, func(w *strings.Builder) error {
			_, err := fmt.Fprintln(w, verb, len(emptied), diagnose.Verb(len(emptied), "entry", "entries"))
			return err
		})
	}), "show what would be discarded")
}
