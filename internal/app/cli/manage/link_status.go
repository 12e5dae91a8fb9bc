package manage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const obstaclesTitle, onSource = "In the way of a promotion", "on the source"

func linkStatus(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{Use: "status [NAME]", Short: "Show the lag, and what is left to do",
		Long: `List the links, or show the topics of one. LAG counts the offsets that the copy lacked at the last contact with
the source. The exit status is 1 if a topic is failed or unlinked, if the source refuses the state of its connectors or
queries, or if a link cannot reach a source that it still needs.

JSON fields: name, from, source_cluster, state, contact_ms, error, failing_since_ms, topics (topic, state, partitions, lag,
reason, at_risk, aborted, configs_left_out, opened), groups, group_offsets_ms, moved_groups, acls, obstacles (kind, topic,
text), notes, differences (kind, topic, group, name, there, here, effect, remedy).`,
		Example: "  gregor link status\n  gregor link status old -o json", Args: command.AtMost(1), ValidArgsFunction: completeLinks(c),
	}, func(s *command.Session, args []string) error {
		links, err := s.Admin.Links.List(s.Ctx)
		if err != nil {
			return err
		} else if len(args) == 0 {
			return failIf(slices.ContainsFunc(links, linkFails), s.PrintList("links", len(links), links, func() *command.Table { return linksTable(links) }))
		}
		missing := &admin.NotFoundError{Kind: "link", Name: args[0]}
		for _, l := range links {
			if missing.Known = append(missing.Known, l.Name); l.Name == args[0] {
				return failIf(linkFails(l), s.Print(l, func(w *strings.Builder) error {
					err := writeLink(w, l)
					writeItems(w, obstaclesTitle, diagnose.ObstacleTexts(l.Obstacles))
					command.WriteDifferences(w, onSource, l.Differences)
					writeItems(w, "Notes", l.Notes)
					return err
				}))
			}
		}
		return missing
	})
}

func linkFails(l wire.LinkStatus) bool {
	s := diagnose.SumUpLink(l)
	return s.Stopped > 0 || s.Error != ""
}

func linkStateText(s wire.LinkState) string { return strings.ReplaceAll(string(s), "_", " ") }

// linkText describes a link in one line.
func linkText(l diagnose.LinkSummary) string {
	text := fmt.Sprintf("%s from %s: %s, %s", l.Name, l.From, linkStateText(l.State), command.Plural(l.Topics, "topic"))
	if l.Error != "" {
		return text + ", no contact"
	} else if l.Lag != nil {
		return text + ", lag " + command.CountText(*l.Lag)
	}
	return text
}

func linksTable(links []wire.LinkStatus) *command.Table {
	t := command.NewTable("LINK", "FROM", "STATE", "TOPICS", "STOPPED", "LAG", "ERROR")
	for _, l := range links {
		s := diagnose.SumUpLink(l)
		t.Add(s.Name, s.From, linkStateText(s.State), s.Topics, s.Stopped, s.Lag, s.Error)
	}
	return t
}

func agoText(ms int64) string {
	return diagnose.Duration(max(time.Since(time.UnixMilli(ms)), 0)) + " ago"
}

func writeLink(w *strings.Builder, l wire.LinkStatus) error {
	line := func(name string, value any) { fmt.Fprintf(w, "%-9s%s\n", name, command.Cell(value)) }
	line("link", l.Name)
	line("from", l.From)
	line("state", linkStateText(l.State))
	if l.ContactAt > 0 {
		line("contact", agoText(l.ContactAt))
	}
	if l.GroupOffsetsAt > 0 && !l.State.Open() {
		line("groups", "offsets as of "+agoText(l.GroupOffsetsAt))
	} else if l.GroupsError != "" && !l.State.Open() {
		line("groups", "offsets of unknown age")
	}
	if l.Error != "" {
		line("error", l.Error)
	} else if l.State == wire.Copying {
		line("copies", command.Plural(len(l.Topics), "topic")+", "+command.Plural(l.Groups, "group")+", "+command.Plural(l.ACLs, "ACL"))
	}
	if len(l.MovedGroups) > 0 {
		line("moved", diagnose.Verb(len(l.MovedGroups), "group ", "groups ")+diagnose.Names(l.MovedGroups))
	}
	w.WriteString("\n")
	table := command.NewTable("TOPIC", "STATE", "PARTITIONS", "LAG", "NOTE")
	for _, t := range l.Topics {
		lag := &t.Lag
		if t.Lag < 0 {
			lag = nil
		}
		table.Add(t.Topic, linkStateText(t.State), t.Partitions, lag, diagnose.LinkedTopicNote(t))
	}
	return table.Write(w)
}

// writeItems writes a paragraph with a list, unless that is empty.
func writeItems(w *strings.Builder, title string, items []string) {
	if len(items) == 0 {
		return
	} else if w.Len() > 0 {
		w.WriteString("\n")
	}
	w.WriteString(title + ":\n")
	for _, item := range items {
		fmt.Fprintf(w, "  %s\n", command.Cell(item))
	}
}
