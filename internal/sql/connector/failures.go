package connector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/changes"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func (q *query) handlers(continuesAfterGaps bool) streams.ErrorHandlers {
	onGap := func(gap *streams.GapError) streams.ErrorAction {
		if !continuesAfterGaps || gap.Partition < 0 && q.keepsOldRows(gap.Topic) {
			return streams.Fail
		}
		q.tally.gaps.add(gap.Records, gap.Error())
		return streams.Skip
	}
	return streams.ErrorHandlers{OnProcess: q.onMisfit, OnEncode: q.onMisfit, OnLate: q.onLate, OnGap: onGap, DeadLetterTopic: q.Settings.DeadLetterTopic}
}

// trace replaces a record of an internal topic with the one that it comes from, which the user knows. It reports whether that has
// its content, as a dead letter needs. The source is nil if the record has no single origin.
func (q *query) trace(e *streams.RecordError) (source *plan.Source, hasContent bool) {
	if _, isGroups := errors.AsType[groupError](e.Err); isGroups {
		return nil, false
	}
	if rows, isOfRows := errors.AsType[*rowError](e.Err); isOfRows {
		return q.traceRow(e, rows.origin)
	}
	if i := slices.IndexFunc(q.Sources, func(s *plan.Source) bool { return s.Table.Name == e.Topic }); i >= 0 {
		return q.Sources[i], e.Key != nil || e.Value != nil
	}
	r, err := decodeRow(e.Value)
	if err != nil {
		return nil, false
	}
	return q.traceRow(e, r)
}

func (q *query) traceRow(e *streams.RecordError, r row) (source *plan.Source, hasContent bool) {
	origin := r.origin()
	if n := origin[originSource]; n.IsNull() || n.Int() >= int64(len(q.Sources)) {
		return nil, false
	}
	source = q.Sources[origin[originSource].Int()]
	e.Topic, e.Partition, e.Offset = source.Table.Name, int32(origin[originPartition].Int()), origin[originOffset].Int()
	e.Key, e.Value, e.Stack = valueBytes(origin[originKey]), valueBytes(origin[originValue]), ""
	return source, e.Value != nil
}

func placeOf(e *streams.RecordError, source *plan.Source) string {
	if source == nil {
		return "a result"
	}
	return fmt.Sprintf("offset %d of %s/%d", e.Offset, e.Topic, e.Partition)
}

// leaveOut returns the action for a record that the query goes on without.
func (q *query) leaveOut(hasContent bool) streams.ErrorAction {
	if isReplay := q.role.previous != nil; q.Settings.DeadLetterTopic == "" || !hasContent || isReplay {
		return streams.Skip
	}
	q.tally.deadLetters.Add(1)
	return streams.DeadLetter
}

// stop is an error that is already in the terms of SQL.
type stop struct{ error }

func (s stop) Unwrap() error { return s.error }

func (q *query) onMisfit(e *streams.RecordError) streams.ErrorAction {
	if q.isAbandoned.Load() { // the record may be sound, so it must not be skipped
		return streams.Fail
	}
	source, hasContent := q.trace(e)
	f := failureAt(e, source)
	switch unknown, isUnknown := errors.AsType[*tables.UnknownField](e.Err); {
	case isUnknown:
		remedy := fmt.Sprintf("to leave it out, replace the query with * EXCEPT (%s); "+
			"if the new sample lacks it too, start with %s", value.QuoteName(unknown.Name), unknown.Declaration())
		f.Cause, f.Remedies = unknown.Problem(), []string{newFieldRemedy, remedy}
	case errors.Is(e.Err, tables.ErrKeyNotUnique):
		f.Remedies = []string{strings.Join(f.Remedies, "; ") + " then replace the query"}
	case errors.Is(e.Err, tables.ErrTruncated), errors.Is(e.Err, value.ErrCorrupt), errors.Is(e.Err, changes.ErrSharedKey):
	case !q.Settings.SkipsMisfits:
		f.Cause = strings.TrimSuffix(f.Cause, ";")
		for i := range f.Remedies {
			f.Remedies[i] = strings.TrimSuffix(f.Remedies[i], ";")
		}
		f.Remedies = append(f.Remedies, fmt.Sprintf("%s; then replace the query", strings.TrimSuffix(plan.SkipMisfits, ";")))
		f.Fixes = []host.Fix{{Label: "Skip such records", Setting: plan.ToleranceSetting, Value: "all"}}
	default:
		q.tally.skipped.add(1, f.Error())
		return q.leaveOut(hasContent)
	}
	e.Err = stop{f}
	return streams.Fail
}

// failureAt returns the failure of a query that stops at a record. The source is nil if the record has no single origin.
func failureAt(e *streams.RecordError, source *plan.Source) *host.Failure {
	f := &host.Failure{Cause: streamhook.Problem(e.Err), Place: placeOf(e, source), Recurs: true}
	if source != nil {
		f.Record = &host.Record{Topic: e.Topic, Partition: e.Partition, Offset: e.Offset}
	}
	remedy := strings.Join(host.FailureOf(e.Err).Remedies, "; ")
	if misfit, ok := errors.AsType[*tables.Misfit](e.Err); ok {
		remedy = misfit.Remedy
	}
	if cause, hasRemedy := strings.CutSuffix(f.Cause, "; "+remedy); hasRemedy {
		f.Cause, f.Remedies = cause, []string{remedy}
	}
	return f
}

// needsRebuild returns the failure of a query that has to start over.
func (q *query) needsRebuild(name, cause string) *host.Failure {
	script := "RESET QUERY " + tables.QuoteTopic(name) + ";"
	fix := host.Fix{Label: "Rebuild the query", SQL: script}
	if !q.Output.IsUpdating {
		fix = host.Fix{Label: "Reset the query", SQL: fmt.Sprintf("SET '%s' = 'true';\n%s", plan.ForceSetting, script)}
	}
	return &host.Failure{Cause: cause, Remedies: []string{q.rebuildRemedy(name)}, Fixes: []host.Fix{fix}, Recurs: true}
}

// acceptLoss lets a query continue after records that it can no longer read.
var acceptLoss = host.Fix{Label: "Continue without these records", Setting: continuous.LossOption, Value: continuous.Continue}

func (q *query) onLate(e *streams.RecordError) streams.ErrorAction {
	for i, l := range q.Lookups {
		if strings.HasSuffix(e.Topic, continuous.LookupStep(i)+versionsSuffix+"-repartition") {
			source, _ := q.trace(e)
			f := failureAt(e, source)
			f.Place, f.Cause = "", fmt.Sprintf("%s is a version that is older than the %v of history that AS OF keeps of %s",
				f.Place, l.History, l.Source.Table.Name)
			remedy := fmt.Sprintf("to keep more, replace the query, and %s", continuous.AllowLateness(l.Source, 7*l.History))
			f.Remedies = []string{remedy}
			e.Err = stop{f}
			return streams.Fail
		}
	}
	cause := q.blameLeader(e)
	source, hasContent := q.trace(e)
	count := int64(1)
	if rows, isOfRows := errors.AsType[*rowError](e.Err); isOfRows {
		count, e.Err = rows.rows, rows.error
	}
	incidents := &q.tally.late
	if errors.Is(e.Err, errExpired) {
		incidents = &q.tally.unkept
	}
	incidents.add(count, placeOf(e, source)+", for "+timeText(time.UnixMilli(e.Timestamp))+cause)
	return q.leaveOut(hasContent)
}

// explain translates the error that has ended the application.
func (q *query) explain(name string, err error) error {
	if errors.Is(err, errOutdated) {
		return errOutdated
	} else if explained, ok := errors.AsType[stop](err); ok {
		return explained.error
	}
	failure, isRecords := errors.AsType[*streams.RecordError](err)
	if gap, ok := errors.AsType[*streams.GapError](err); ok {
		return q.gapError(name, gap.Error(), gap.Partition < 0 && q.readsTable(gap.Topic))
	}
	if state, ok := errors.AsType[*streams.StateError](err); ok && len(state.Changes) > 0 {
		return q.needsRebuild(name,
			fmt.Sprintf("the query's state is corrupt or incomplete: %s: %s", state.Changes[0].Name, state.Changes[0].Difference))
	}
	lacksOutput := errors.Is(err, kerr.UnknownTopicOrPartition) && strings.Contains(err.Error(), "output topic "+q.Output.Topic+" ")
	switch {
	case lacksOutput && q.Output.IsUpdating:
		return q.needsRebuild(name, "the output "+q.Output.Topic+" has been deleted")
	case !isRecords && errors.Is(err, changes.ErrSharedKey):
		return err
	case !isRecords && errors.Is(err, value.ErrCorrupt):
		f := q.needsRebuild(name, err.Error())
		f.Err = err
		return f
	case isRecords && errors.Is(err, serde.ErrUnavailable):
		return &connect.RetryError{Err: errors.New(strings.TrimPrefix(failure.Err.Error(), serde.ErrUnavailable.Error()+": "))}
	case isRecords:
		return errors.New(streamhook.Problem(failure.Err))
	}
	return &connect.RetryError{Err: errors.New(streamhook.Problem(err))}
}

// newFieldRemedy says how * gets another field of a topic.
const newFieldRemedy = "to add it, replace the query"

// readsTable reports whether the query keeps the current row of each of a topic's keys.
func (q *query) readsTable(topic string) bool {
	return slices.ContainsFunc(q.Sources, func(s *plan.Source) bool { return s.Table.Name == topic && s.Table.Read == tables.CurrentRows })
}

// keepsOldRows reports whether the query must stop at a new topic with some name, even if it accepts lost records. A table's new topic
// has no deletions for the old rows, and perhaps other keys.
func (q *query) keepsOldRows(topic string) bool {
	return q.readsTable(topic) && q.Version.Has(planversion.TopicChecks)
}

// gapError does not offer to continue if a table has a new topic.
func (q *query) gapError(name, gap string, isNewTable bool) error {
	f := q.needsRebuild(name, gap)
	switch {
	case isNewTable && q.Output.IsUpdating:
		f.Remedies[0] += " from the new topic"
	case isNewTable:
		f.Cause += ", so the query would join rows that no longer exist"
	default:
		remedy := fmt.Sprintf(
			`to continue without these records, set the query's option %s, as "gregor sql --replace" does after SET '%[1]s' = '%s'`,
			continuous.LossOption, continuous.Continue)
		f.Remedies = []string{remedy, "or else " + f.Remedies[0]}
		f.Fixes = []host.Fix{acceptLoss, f.Fixes[0]}
	}
	return f
}

// sqlLog passes on the library's log without the remedies for Go applications.
type sqlLog struct{ slog.Handler }

func (l sqlLog) Handle(ctx context.Context, r slog.Record) error {
	plain := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if err, isError := a.Value.Any().(error); isError {
			a.Value = slog.StringValue(streamhook.Problem(err))
		}
		if a.Key != streamhook.RemedyKey {
			plain.AddAttrs(a)
		}
		return true
	})
	return l.Handler.Handle(ctx, plain)
}

func (l sqlLog) WithAttrs(attrs []slog.Attr) slog.Handler { return sqlLog{l.Handler.WithAttrs(attrs)} }
func (l sqlLog) WithGroup(name string) slog.Handler       { return sqlLog{l.Handler.WithGroup(name)} }
