package scan

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// findings are what the user must know about a source's records, although they have not stopped the query.
type findings struct {
	tombstones, skipped, ties int64
	firstSkipped              string
	notes                     map[string]bool
	unknown                   string          // why the values of a column are unknown in some rows
	wasSeen                   map[string]bool // for each declared column in use, once a row has been read
}

// tolerate returns the error of a record with one more remedy, or counts it.
func (f *findings) tolerate(err *syntax.Error, settings plan.Settings) error {
	if !settings.SkipsMisfits {
		return err.Try("%s", strings.TrimPrefix(strings.TrimSuffix(err.Remedy, ";")+"; "+plan.SkipMisfits, "; "))
	}
	if f.skipped++; f.skipped == 1 {
		f.firstSkipped = err.Message
	}
	return nil
}

// skipResult counts and forgets the error of an expression in one result, if the script tolerates it.
func (r *run) skipResult(err error) error {
	failure, isOfExpression := errors.AsType[*syntax.Error](err)
	if !isOfExpression || !r.Settings.SkipsMisfits || len(r.Sources) == 0 {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.findingsOf(r.Sources[0]).tolerate(syntax.Errorf(failure.Span, "a result: %v", failure), r.Settings)
}

// findingsOf requires r.mu.
func (r *run) findingsOf(s *plan.Source) *findings {
	if r.findings[s] == nil {
		r.findings[s] = &findings{notes: map[string]bool{}, wasSeen: map[string]bool{}}
	}
	return r.findings[s]
}

// handInFindings adds a worker's findings to those of the query.
func (w *worker) handInFindings() {
	if w.source == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.findingsOf(w.source)
	if all.skipped == 0 {
		all.firstSkipped = w.findings.firstSkipped
	}
	all.tombstones += w.findings.tombstones
	all.skipped += w.findings.skipped
	all.ties += w.findings.ties
	for _, f := range w.decoder.Findings() {
		if mayBeReplaced := f.Kind == tables.Doubt && w.source.Table.Read == tables.CurrentRows; f.IsNote() {
			all.notes[f.Text] = true
		} else if !mayBeReplaced {
			all.unknown = f.Text
		}
	}
	for _, a := range w.decoder.Absences() {
		if name := tables.PathText(a.Path); a.IsDeclared && (a.WasSeen || a.Rows > 0) {
			all.wasSeen[name] = all.wasSeen[name] || a.WasSeen
		}
	}
}

// reportSkipped warns of the records that have been skipped since its last call.
func (r *run) reportSkipped() {
	for _, s := range r.Sources {
		if f := r.findings[s]; f != nil && f.skipped > 0 {
			r.warn("skipped %d of the records of %s, which did not fit; one is at %s", f.skipped, s.Table.Name, f.firstSkipped)
			f.skipped = 0
		}
	}
}

// checkFindings returns an error if a later record has shown that earlier rows were misread.
func (r *run) checkFindings() error {
	for _, s := range r.Sources {
		if f := r.findings[s]; f != nil && f.unknown != "" {
			return errors.New(f.unknown)
		}
	}
	return nil
}

func (r *run) report() {
	r.reportSkipped()
	r.reportNotes()
	for _, t := range r.joined {
		if n := t.tooEarly.Load(); n > 0 {
			r.warn("AS OF has found no row for %d of the records, which are older than the first version that %s has of their key; "+
				"compaction removes old versions, and a snapshot has none", n, t.Source.Table.Name)
		}
	}
	for _, s := range r.Sources {
		f, name := r.findings[s], s.Table.Name
		if f == nil {
			continue
		}
		if f.ties > 0 {
			r.warn("%s", s.Table.TieWarning(f.ties))
		}
		for _, column := range slices.Sorted(maps.Keys(f.wasSeen)) {
			if !f.wasSeen[column] {
				r.warn("no record of %s that was read has the declared field %s; check its spelling and case", name, column)
			}
		}
	}
}
