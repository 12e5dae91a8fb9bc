package manage

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/redrive"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

func groupDescribe(c *command.Connection) *cobra.Command {
	showMembers := false
	cmd := c.Command(&cobra.Command{
		Use:   "describe GROUP…",
		Short: "Show the offsets, lag and members of groups",
		Long: `COMMITTED is the next offset that the group will read, END is the offset after the last record, and LAG
is the number of records in between. Transaction markers and aborted records do not count. "up to" marks an upper
bound: the group has no commit yet in a partition, or the brokers cannot count records.

For a share group, START is the offset of the first record that the group has not finished processing, and LAG is
the number of such records. In JSON, START is called committed. "dead letters" counts the records that the group has
given up on, and that "gregor group redrive" has not returned yet.

JSON fields of each item: group, state, type, assignor, coordinator, lag, lag_up_to, lag_unknown,
dead_letters, dead_letters_up_to, dead_letters_unknown, members (member, instance, client, host, partitions, tasks, standbys),
offsets (topic, partition, committed, end, lag, lag_up_to, metadata, member, client, host, error).`,
		Example: `  gregor group describe billing
  gregor group describe billing --members
  gregor group describe billing -o json | jq '.[0].lag'`,
		Args:              command.AtLeast(1, "group name"),
		ValidArgsFunction: c.CompleteGroups,
	}, func(s *command.Session, args []string) error {
		list, err := admin.TryEach(args, func(name string) (describedGroup, error) { return describeGroup(s, name) })
		if err != nil {
			return err
		}
		return s.Print(list, func(w *strings.Builder) error {
			queries := queryNamesFor(s, list, func(g describedGroup) string { return g.Group.Group })
			for i, g := range list {
				if i > 0 {
					w.WriteString("\n")
				}
				if err := writeGroup(w, g, queries, showMembers); err != nil {
					return err
				}
			}
			return nil
		})
	})
	cmd.Flags().BoolVar(&showMembers, "members", false, "show members instead of offsets")
	return command.ArgumentFlag(cmd, "group", c.CompleteGroups)
}

// describedGroup adds the number of dead letters to a share group.
type describedGroup struct {
	admin.Group
	DeadLetters        *int64 `json:"dead_letters,omitempty"` // nil for other groups
	DeadLettersUpTo    bool   `json:"dead_letters_up_to,omitempty"`
	DeadLettersUnknown bool   `json:"dead_letters_unknown,omitempty"`
}

func describeGroup(s *command.Session, name string) (describedGroup, error) {
	g, err := describeGroupOrQuery(s, name)
	if err != nil || g.Type != admin.ShareType {
		return describedGroup{Group: g}, err
	}
	letters := redrive.Count(s.Ctx, s.Admin, g.Group)
	return describedGroup{g, &letters.N, letters.UpTo, letters.Unknown}, nil
}

func writeDeadLetters(w *strings.Builder, g describedGroup) {
	if g.DeadLetters == nil {
		return
	}
	letters := diagnose.Amount{N: *g.DeadLetters, UpTo: g.DeadLettersUpTo, Unknown: g.DeadLettersUnknown}
	fmt.Fprintf(w, "dead letters %s", amountText(letters))
	if letters.N > 0 {
		fmt.Fprintf(w, "; to return them, run: %s", command.Cell(diagnose.Command("group", "redrive", g.Group.Group)))
	}
	w.WriteString("\n")
}

// describeGroupOrQuery also takes the name that "group list" shows for the group of a query.
func describeGroupOrQuery(s *command.Session, name string) (admin.Group, error) {
	g, err := s.Admin.Groups.Describe(s.Ctx, name)
	if missing, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		queries := queryNamesFor(s, missing.Known, func(group string) string { return group })
		if group := queries.groupOf(name); group != "" {
			return s.Admin.Groups.Describe(s.Ctx, group)
		}
	}
	return g, err
}

func writeGroup(w *strings.Builder, described describedGroup, queries queryNames, showMembers bool) error {
	g := described.Group
	if query, isQuery := queries[g.Group]; isQuery {
		fmt.Fprintf(w, "query        %s\n", command.Cell(query.name))
	}
	fmt.Fprintf(w, "group        %s\nstate        %s\ncoordinator  %d\n", command.Cell(g.Group), g.State, g.Coordinator)
	if g.Assignor != "" {
		fmt.Fprintf(w, "assignor     %s\n", command.Cell(g.Assignor))
	}
	fmt.Fprintf(w, "members      %d\nlag          %s\n", len(g.Members), amountText(g.Amount()))
	writeDeadLetters(w, described)
	writeWaits(w, g)
	t := command.NewTable("TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "CLIENT", "HOST")
	if showMembers && g.Type == admin.StreamsType {
		t = command.NewTable("MEMBER", "INSTANCE", "CLIENT", "HOST", "TASKS", "STANDBYS")
		for _, m := range g.Members {
			t.Add(m.Member, m.Instance, m.Client, m.Host, strings.Join(m.Tasks, ","), strings.Join(m.Standbys, ","))
		}
	} else if showMembers {
		t = command.NewTable("MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS")
		for _, m := range g.Members {
			t.Add(m.Member, m.Instance, m.Client, m.Host, m.Partitions)
		}
	} else if g.Type == admin.ShareType {
		t = command.NewTable("TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS", "CLIENTS")
		for _, o := range g.Offsets {
			members := strings.FieldsFunc(o.Member, func(r rune) bool { return r == ',' })
			t.Add(o.Topic, o.Partition, committedText(o), o.End, amountText(o.Amount()), len(members), o.Client)
		}
	} else {
		for _, o := range g.Offsets {
			t.Add(queries.label(o.Topic), o.Partition, committedText(o), o.End, amountText(o.Amount()), o.Member, o.Client, o.Host)
		}
	}
	if len(t.Rows) == 0 {
		return nil
	}
	w.WriteString("\n")
	return t.Write(w)
}

// writeWaits names the tasks of a stream application that others wait for.
func writeWaits(w *strings.Builder, g admin.Group) {
	waits := streamsapp.Waits{}
	for _, o := range g.Offsets {
		if o.Committed != nil && len(g.Members) > 0 {
			waits.Add(*o.Committed, o.Metadata)
		}
	}
	for _, task := range slices.Sorted(maps.Keys(waits)) {
		fmt.Fprintf(w, "waiting      %s for task %s, which is behind\n", diagnose.Duration(max(time.Since(waits[task]), 0).Round(time.Second)), task)
	}
}

// noCommit takes the place of the offset that a group has not committed.
const noCommit = "no commit yet"

func committedText(o admin.GroupOffset) any {
	if o.Committed == nil && o.Error == "" {
		return noCommit
	}
	return o.Committed
}

// amountText formats a number of records for a table.
func amountText(a diagnose.Amount) string {
	switch n := strconv.FormatInt(a.N, 10); {
	case a.Unknown:
		return "unknown"
	case a.UpTo:
		return "up to " + n
	default:
		return n
	}
}
