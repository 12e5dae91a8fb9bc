package manage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// writeTables describes the Iceberg tables of a connector.
func (c connectorState) writeTables(w *strings.Builder) error {
	if len(c.Tables) == 0 {
		return nil
	}
	list := command.NewTable("TABLE", "TOPIC", "ROWS", "FILES", "SIZE", "LAST COMMIT")
	for _, t := range c.Tables {
		committed := "none yet"
		if !t.LastCommit.IsZero() {
			committed = t.LastCommit.UTC().Format(time.RFC3339)
		}
		if t.Stopped {
			committed += " (stopped)"
		}
		list.Add(t.Table, t.Topic, t.Rows, t.Files+t.DeleteFiles, bytesize.Format(t.Bytes), committed)
	}
	w.WriteString("\n")
	if err := list.Write(w); err != nil {
		return err
	}
	if c.MoreTables > 0 {
		fmt.Fprintf(w, "and %s; see the metrics gregor_connector_table_*\n", command.Plural(c.MoreTables, "more table"))
	}
	heading := "\nTo read a table in DuckDB:\n"
	for _, t := range c.Tables {
		if t.Query != "" {
			fmt.Fprintf(w, "%s  %s\n", heading, command.Cell(t.Query))
			heading = ""
		}
	}
	for _, t := range c.Tables {
		for _, note := range tableNotes(t) {
			fmt.Fprintf(w, "\n%s\n", command.Cell(t.Table+" "+note+"."))
		}
		for _, note := range t.Notes {
			fmt.Fprintf(w, "\nnote on %s\n", command.Cell(t.Table+": "+note))
		}
	}
	return nil
}

// tableNotes says how a table differs from its topic.
func tableNotes(t host.TableStatus) (notes []string) {
	var gaps, misfits []string
	for _, g := range t.Gaps {
		gaps = append(gaps, fmt.Sprintf("%d to %d of partition %d", g.From, g.To-1, g.Partition))
	}
	for _, column := range slices.Sorted(maps.Keys(t.Misfits)) {
		misfits = append(misfits, fmt.Sprintf("%d of %s", t.Misfits[column], column))
	}
	if t.Missing > 0 {
		notes = append(notes, fmt.Sprintf("lacks up to %s that the topic had already deleted, most recently the offsets %s",
			command.Plural(t.Missing, "record"), strings.Join(gaps, ", ")))
	}
	if len(misfits) > 0 {
		notes = append(notes, "has values in _rest that fit no column: "+strings.Join(misfits, ", "))
	}
	if t.Skipped > 0 {
		notes = append(notes, "has skipped "+command.Plural(t.Skipped, "bad record")+" (errors.tolerance); the worker's log says why")
	}
	if t.Tombstones > 0 {
		notes = append(notes, "leaves out "+command.Plural(t.Tombstones, "tombstone"))
	}
	return notes
}

// tablesOfTopic returns a phrase for each Iceberg table of a topic. It asks the groups, which also know the tables of separate
// workers and of deleted connectors. It leaves out what it cannot read, so the caller must say that sinks are not checked.
func tablesOfTopic(s *command.Session, topic string) (phrases []string) {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	groups, _ := s.Admin.Groups.List(ctx)
	for _, g := range groups {
		connector, isSink := strings.CutPrefix(g.Group, "connect-")
		if !isSink {
			continue
		}
		commits, _ := s.Admin.Groups.Commits(ctx, g.Group)
		for partition, commit := range commits {
			if label := host.ParseTableLabel(*commit.Metadata); partition.Topic == topic && label.Table != "" {
				phrases = append(phrases, fmt.Sprintf("the Iceberg table %s of connector %s", label.Table, connector))
				break
			}
		}
	}
	return phrases
}
