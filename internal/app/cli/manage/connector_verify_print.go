package manage

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
)

// printVerifications returns an error unless all tables are equal.
func (s *connectorSession) printVerifications(results []verify.Verification) error {
	err := command.PrintResult(s.cmd, s.flags.Output, results, func(w *strings.Builder) error { return writeVerifications(w, results) })
	unequal, unchecked := 0, 0
	for _, v := range results {
		if v.State != incremental.Done {
			unchecked++
		} else if !v.Equal {
			unequal++
		}
	}
	var verdicts []string
	if unequal > 0 {
		verdicts = append(verdicts, fmt.Sprintf("%d not proven equal", unequal))
	}
	if unchecked > 0 {
		verdicts = append(verdicts, fmt.Sprintf("%d not checked", unchecked))
	}
	if err != nil || verdicts == nil {
		return err
	}
	return fmt.Errorf("of %s, %s", command.Plural(len(results), "table"), strings.Join(verdicts, " and "))
}

func writeVerifications(w *strings.Builder, results []verify.Verification) error {
	t := command.NewTable("TABLE", "COPY", "ROWS", "MISSING", "EXTRA", "DIFFERENT", "UNDECIDED", "RESULT", "CHECKED")
	for _, v := range results {
		if v.State != incremental.Done {
			t.Add(cmp.Or(v.Table, "all"), "-", "-", "-", "-", "-", "-", "not checked", "-")
		}
		for i, c := range v.Copies {
			t.Add(v.Table, c.Kind+" "+c.Name, v.Rows, c.Missing, c.Extra, c.Different, c.Undecided, verdictOf(v, i), v.Ended.Format(time.RFC3339))
		}
		for _, sink := range v.UncheckedSinks {
			t.Add(v.Table, "Iceberg table of "+sink, "-", "-", "-", "-", "-", "not checked", "-")
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	for _, v := range results {
		if err := writeDetails(w, v); err != nil {
			return err
		}
	}
	return nil
}

func verdictOf(v verify.Verification, copyIndex int) string {
	switch c := v.Copies[copyIndex]; {
	case c.Unequal() > c.Undecided:
		return "differs"
	case c.Undecided > 0:
		return "undecided"
	case copyIndex < len(v.Found) && v.Found[copyIndex].Unequal() > 0:
		return "repaired"
	}
	return "equal"
}

func writeDetails(w *strings.Builder, v verify.Verification) error {
	say := func(format string, args ...any) {
		fmt.Fprintf(w, "\n%s\n", command.PrintableLines(cmp.Or(v.Table, "all tables")+": "+fmt.Sprintf(format, args...)))
	}
	if v.Resent+v.Deleted > 0 {
		say("the repair has written %s again, and deleted %s.", command.Plural(v.Resent, "row"), command.Plural(v.Deleted, "key"))
	}
	if v.Saved > 0 {
		say("it has first saved %s that it could replace; to read them, run: gregor consume %s -e -o json",
			command.Plural(v.Saved, "old row"), v.SavedTo)
	}
	if v.State != incremental.Done {
		say("%s", strings.TrimSuffix(string(v.State)+": "+v.Error, ": "))
	}
	if len(v.LeavesOut) > 0 {
		say("the warning about the table stays until the copy of %s is compared; run this again with --sink %s.",
			strings.Join(v.LeavesOut, " and "), v.LeavesOut[0])
	}
	for _, c := range v.Copies {
		if c.Expired > 0 {
			say("the topic lacks %s, because its first records have been deleted.", command.Plural(c.Expired, "row"))
		}
		for _, note := range c.Notes {
			say("in the %s %s, %s.", c.Kind, c.Name, note)
		}
		if len(c.Keys) == 0 {
			continue
		}
		say("%d of the %s in the %s %s:", len(c.Keys), command.Plural(c.Unequal(), "unequal key"), c.Kind, c.Name)
		t := command.NewTable("KEY", "IS", "COLUMNS")
		for _, k := range c.Keys {
			t.Add(k.Key, string(k.Kind), strings.Join(k.Columns, ", "))
		}
		if err := t.Write(w); err != nil {
			return err
		}
	}
	return nil
}
