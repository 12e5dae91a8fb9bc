package sql

// This file runs the statements that only Flink's scripts have.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// declareFlink leaves the script as it is after an error.
func (s *Session) declareFlink(ctx context.Context, d *syntax.Declaration) error {
	trial := *s.Script
	t, err := trial.AddFlinkTable(d)
	if err == nil {
		err = s.checkAddresses(ctx, t)
	}
	if err == nil {
		s.Script.FlinkTables = trial.FlinkTables
	}
	return err
}

func (s *Session) checkAddresses(ctx context.Context, t *flink.Table) error {
	if s.Script.Settings.IgnoresAddresses {
		return nil
	}
	return s.Cluster.CheckAddresses(ctx, t, s.Registry)
}

// forget accepts a missing table only if the script declares it later. Otherwise, its author may expect a topic to be deleted.
func (s *Session) forget(f *syntax.Forget) error {
	if v, _ := syntax.FindView(s.Script.Views, f.Name); f.IsView && (v != nil || f.IfExists) {
		s.Script.Views = slices.DeleteFunc(slices.Clone(s.Script.Views), func(other *syntax.View) bool { return other == v })
		return nil
	} else if f.IsView {
		return syntax.Errorf(f.Name.Span, "there is no view %s", f.Name.Text)
	}
	t := flink.Find(s.Script.FlinkTables, f.Name)
	later, _ := syntax.ParseFrom(s.Text, min(f.End, len(s.Text))) // it has been parsed before
	isDeclaredLater := slices.ContainsFunc(later, func(statement syntax.Statement) bool {
		d, isDeclaration := statement.(*syntax.Declaration)
		return isDeclaration && d.IsFlink() && d.Table.Text == f.Name.Text
	})
	if t == nil && !(f.IfExists && isDeclaredLater) {
		return syntax.Errorf(f.Name.Span, "the script has not declared %s, and DROP TABLE deletes no topic", f.Name.Text)
	}
	s.Script.FlinkTables = slices.DeleteFunc(slices.Clone(s.Script.FlinkTables), func(other *flink.Table) bool { return other == t })
	return nil
}

// namesOf returns that of each query in a set: its output's, after the script's own name for the next query.
func (s *Session) namesOf(set *syntax.StatementSet) (names []string) {
	prefix := s.Script.Settings.Name
	if s.queries != nil {
		prefix = cmp.Or(prefix, s.queries.Name)
	}
	for _, c := range set.Inserts {
		usual := strings.TrimPrefix(prefix+"-"+c.Output.Text, "-")
		name := usual
		for n := 2; slices.Contains(names, name); n++ {
			name = usual + "-" + strconv.Itoa(n)
		}
		names = append(names, name)
	}
	return names
}

// createAll checks the statements of a set before it starts any. Each is then a query of its own, with its own transactions.
func (s *Session) createAll(ctx context.Context, set *syntax.StatementSet) error {
	names := s.namesOf(set)
	all, err := s.storedConnectors(ctx)
	if err != nil {
		return err
	}
	if err := s.checkLeftOvers(set, names, all); err != nil {
		return err
	}
	var written []string
	for i, c := range set.Inserts {
		isWritten := func(name syntax.Name) bool { return slices.Contains(written, s.Script.TopicOf(name).Text) }
		if mayLackInput := slices.ContainsFunc(syntax.Tables(c.Select, s.Script.Views), isWritten); !mayLackInput {
			if _, err := s.check(ctx, c, names[i], all); err != nil {
				return err
			}
		}
		written = append(written, s.Script.TopicOf(c.Output).Text)
	}
	for i, c := range set.Inserts {
		if err := s.create(ctx, c, names[i]); err != nil {
			if i > 0 {
				s.queries.Notice(fmt.Sprintf("only a part of the set has started: %s; after you have fixed the rest, run the script with --replace",
					strings.Join(names[:i], ", ")))
			}
			return err
		}
	}
	return nil
}

func (s *Session) checkLeftOvers(set *syntax.StatementSet, names []string, all map[string]storedQuery) error {
	for i, c := range set.Inserts {
		if left := leftOver(names, names[i], s.Script.TopicOf(c.Output).Text, all); left != "" {
			return syntax.Errorf(c.Output.Span, "the query %s also writes to %s, and the set no longer has a statement for it", left, c.Output.Text).
				Try("so that no result is written twice, first run DROP QUERY %s;", tables.QuoteTopic(left))
		}
	}
	return nil
}

// leftOver returns the query that an earlier version of a set has numbered after name, if none of the present names replaces it.
func leftOver(names []string, name, output string, all map[string]storedQuery) string {
	for _, other := range slices.Sorted(maps.Keys(all)) {
		suffix, hasPrefix := strings.CutPrefix(other, name+"-")
		_, err := strconv.Atoi(suffix)
		isNumbered := hasPrefix && err == nil
		if isNumbered && !slices.Contains(names, other) && all[other].Info.Config[wire.QueryOutputOption] == output {
			return other
		}
	}
	return ""
}

// flinkLines returns the declarations of the tables that a query uses.
func (s *Session) flinkLines(p *continuous.Plan) (lines []string) {
	for _, t := range s.Script.FlinkTables {
		isUsed := t == p.Output.Sink
		for _, source := range p.Sources {
			isUsed = isUsed || source.Table.Flink == t
		}
		if isUsed {
			lines = append(lines, t.Stored(s.Text)+";")
		}
	}
	return lines
}

// ownSink returns nil unless a statement declares the table that it writes.
func ownSink(c *syntax.Create, p *continuous.Plan) *flink.Table {
	if !syntax.HasConnector(c.Options) {
		return nil
	}
	return p.Output.Sink
}

// startCautions says that a query which takes over from a job does not have that job's state, and that a table overrides --from earliest.
func startCautions(p *continuous.Plan, from string) []string {
	for _, source := range p.Sources {
		mode := continuous.StartOf(source, from).Mode
		if from == continuous.Earliest && mode != flink.Earliest {
			return []string{"the query does not start at the earliest offsets of " + source.Table.Name + ", because its startup mode is '" + mode + "'"}
		}
		if takesOver := mode == flink.AtGroup || mode == flink.AtOffsets; takesOver && len(p.Meanings()) > 0 {
			return []string{"the query starts without any state of Flink's, so its results lack the records of " + source.Table.Name + " before its start"}
		}
	}
	return nil
}
