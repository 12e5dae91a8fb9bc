package worker

// A source reports a mismatch when it knows that a table has changed without records for it. The mismatches of a table are a
// source position, so the task cannot pass the change and forget it. They are numbered. A second position has the number up
// to which a verification or a user has resolved them, so a mismatch that comes during a verification outlasts it.
// Each sink's copy can be wrong in its own way, so that number moves only when all of them have reached it.
//
// Most mismatches concern only the topic, and end with the task's own repair; see repairs.go. They are a problem only if that fails.

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// mismatchField and resolvedField have a table's name in their source partitions. Beside resolvedField, sinkField has that
	// of a sink.
	mismatchField = host.PrivateField + "mismatch"
	resolvedField = mismatchField + ".resolved"
	sinkField     = mismatchField + ".sink"
	// keptMismatches is how many of a table's latest mismatches are stored.
	keptMismatches = 32
)

type storedMismatches struct {
	Latest   []storedMismatch `json:"latest"`             // the oldest first
	Repaired int64            `json:"repaired,omitempty"` // the number up to which the automatic ones have ended
	Failure  *repairFailure   `json:"failure,omitempty"`  // of the last repair
}

type storedMismatch struct {
	Number       int64  `json:"number"`
	Event        string `json:"event"`
	Reason       string `json:"reason"`
	Rebuild      bool   `json:"rebuild,omitempty"`
	Unverifiable bool   `json:"unverifiable,omitempty"`

	IsAutomatic bool        `json:"automatic,omitempty"` // the task repairs the topic; never so in versions before 0.10
	IsSkipped   bool        `json:"skipped,omitempty"`
	Extent      host.Extent `json:"extent,omitempty"`
}

type repairFailure struct {
	Number    int64  `json:"number"` // of the last mismatch that the repair would have covered
	Text      string `json:"text"`
	IsRefusal bool   `json:"refusal,omitempty"` // the text is the connector's own, and the table can be read
	Rebuild   bool   `json:"rebuild,omitempty"`
	KeepsRows bool   `json:"keeps_rows,omitempty"` // see verify.ErrKeepsRows
	IsGone    bool   `json:"gone,omitempty"`       // the table
}

// open returns the mismatches that have not ended, if users have resolved those up to a number.
func (s storedMismatches) open(resolved int64) []storedMismatch {
	hasEnded := func(m storedMismatch) bool { return m.Number <= resolved || m.IsAutomatic && m.Number <= s.Repaired }
	return slices.DeleteFunc(slices.Clone(s.Latest), hasEnded)
}

// unrepaired returns the open mismatches that are automatic.
func (s storedMismatches) unrepaired(resolved int64) []storedMismatch {
	return slices.DeleteFunc(s.open(resolved), func(m storedMismatch) bool { return !m.IsAutomatic })
}

// add appends a mismatch. If there are too many, the oldest automatic one gives way, and the new one covers it.
func (s *storedMismatches) add(m storedMismatch) {
	m.Number = s.lastNumber() + 1
	if len(s.Latest) >= keptMismatches {
		at := 0
		if m.IsAutomatic {
			at = max(slices.IndexFunc(s.Latest, func(m storedMismatch) bool { return m.IsAutomatic }), 0)
		}
		if old := s.Latest[at]; old.IsAutomatic && old.Number > s.Repaired && old.Extent != m.Extent {
			m.Extent = host.AnyRows
		}
		s.Latest = slices.Delete(slices.Clone(s.Latest), at, at+1)
	}
	s.Latest = append(s.Latest, m)
}

func (s storedMismatches) lastNumber() int64 {
	if len(s.Latest) == 0 {
		return 0
	}
	return s.Latest[len(s.Latest)-1].Number
}

// mismatchLog collects the mismatches that a task's source reports. It is safe for concurrent use.
type mismatchLog struct {
	mu       sync.Mutex
	byTable  map[string]storedMismatches // of the tables that this instance of the source has reported
	unstored []string                    // tables

	// These have a number for some tables: that of the last mismatch that waits for a repair, that a repair has begun with, and that
	// one has ended with.
	open, begun, ended map[string]int64
}

// reset forgets what an earlier instance of the source has reported. Its last transaction may have been aborted.
func (l *mismatchLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byTable, l.unstored = map[string]storedMismatches{}, nil
	l.open, l.begun, l.ended = map[string]int64{}, map[string]int64{}, map[string]int64{}
}

// resume takes the repairs that earlier tasks have left, which may have begun.
func (l *mismatchLog) resume(open map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.Copy(l.open, open)
	maps.Copy(l.begun, open)
}

// unrepaired returns the number of the last mismatch of each table that waits for a repair.
func (l *mismatchLog) unrepaired() map[string]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.open)
}

// forget gives up the repair of a table, unless it has a mismatch after a number.
func (l *mismatchLog) forget(table string, number int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[table] == number {
		delete(l.open, table)
	}
}

// mismatchesOf returns a table's mismatches. The caller holds t.mismatches.mu.
func (t *task) mismatchesOf(table string) storedMismatches {
	stored, known := t.mismatches.byTable[table]
	if !known {
		t.decodePosition(map[string]any{mismatchField: table}, &stored)
	}
	return stored
}

// lastMismatch returns the number of a table's latest mismatch, or 0.
func (t *task) lastMismatch(table string) int64 {
	t.mismatches.mu.Lock()
	defer t.mismatches.mu.Unlock()
	return t.mismatchesOf(table).lastNumber()
}

// reportMismatch implements host.Host.OnMismatch.
func (t *task) reportMismatch(m host.Mismatch) {
	log := &t.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	stored := t.mismatchesOf(m.Table)
	log.byTable[m.Table] = stored
	next := storedMismatch{Event: m.Event, Reason: m.Reason, Rebuild: m.Rebuild, Unverifiable: m.Unverifiable,
		IsAutomatic: !m.NeedsUser && !m.Unverifiable, IsSkipped: m.IsSkipped, Extent: m.Extent}
	isRepeated := func(old storedMismatch) bool {
		awaitsRepair := old.IsAutomatic && !old.Rebuild && log.open[m.Table] > 0 && old.Number > max(log.begun[m.Table], stored.Repaired)
		return old.Reason == m.Reason && (old.Event == m.Event || awaitsRepair && old.Extent == m.Extent)
	}
	if slices.ContainsFunc(stored.Latest, isRepeated) {
		return
	}
	if stored.add(next); next.IsAutomatic {
		log.open[m.Table] = stored.lastNumber()
	} else {
		t.logger.Warn("a table may differ from its topic; see gregor connector status", "table", m.Table, "reason", m.Reason)
	}
	log.set(m.Table, stored)
}

// forgetFailure makes a table's mismatches no problem until its next repair has failed.
func (t *task) forgetFailure(table string) {
	t.mismatches.mu.Lock()
	defer t.mismatches.mu.Unlock()
	stored := t.mismatchesOf(table)
	stored.Failure = nil
	t.mismatches.set(table, stored)
}

// set changes a table's mismatches with the next batch. The caller holds l.mu.
func (l *mismatchLog) set(table string, stored storedMismatches) {
	l.byTable[table] = stored
	if !slices.Contains(l.unstored, table) {
		l.unstored = append(l.unstored, table)
	}
}

// withMismatches adds the records that store new mismatches to a batch.
func (t *task) withMismatches(polled []connect.SourceRecord) []connect.SourceRecord {
	log := &t.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	if len(log.unstored) == 0 {
		return polled
	}
	var records []connect.SourceRecord
	for _, table := range log.unstored {
		records = append(records, host.Stored(mismatchField, table, log.byTable[table]))
	}
	for i := range records {
		records[i].Provisional = t.transaction.held != nil // on their own, they must not end the transaction of a snapshot
	}
	log.unstored = nil
	return append(records, polled...)
}

// resolution returns the record that resolves a table's mismatches up to a number, for one sink or, with "", for good.
func resolution(table, sink string, number int64) connect.SourceRecord {
	r := host.Stored(resolvedField, table, map[string]int64{"number": number})
	if sink != "" {
		r.Source[sinkField] = sink
	}
	return r
}

func resolvedNumber(position map[string]any) int64 {
	number, _ := position["number"].(int64)
	return number
}

// resolve implements verify.Task.Resolve.
func (t *task) resolve(table, sink string, number int64) (records []connect.SourceRecord, waiting []string, _ error) {
	r, err := t.ask(question{Kind: askCopySinks, Text: table})
	if err != nil || !t.isOpenUpTo(table, number) {
		return nil, nil, err
	}
	waiting = slices.DeleteFunc(r.Names, func(other string) bool {
		return other == sink || resolvedNumber(t.position(resolution(table, other, 0).Source)) >= number
	})
	switch {
	case len(waiting) == 0:
		records = append(records, resolution(table, "", number))
	case sink != "":
		records = append(records, resolution(table, sink, number))
	}
	return records, waiting, nil
}

// isOpenUpTo reports whether one of a table's mismatches up to a number has not ended.
func (t *task) isOpenUpTo(table string, number int64) bool {
	resolved := resolvedNumber(t.position(resolution(table, "", 0).Source))
	t.mismatches.mu.Lock()
	defer t.mismatches.mu.Unlock()
	open := t.mismatchesOf(table).open(resolved)
	return len(open) > 0 && open[0].Number <= number
}

// openMismatch is the mismatches of a table that have not been resolved. Its reason has some of theirs.
type openMismatch struct {
	host.Mismatch
	Count int64 `json:"count"`
	// Sinks are the connectors that keep a copy of the table, and that a verification has yet to compare with it.
	Sinks []string `json:"sinks,omitempty"`
	// Failure says why the task has not repaired the topic by itself. It is the Obstacle too if a rebuild would fail in the same way.
	Failure  string `json:"failure,omitempty"`
	Obstacle string `json:"obstacle,omitempty"`
	IsGone   bool   `json:"gone,omitempty"` // the table does not exist

	number     int64
	repairable int64 // the number of the last one that is automatic, or 0
	isProblem  bool
	isOwnText  bool // Failure cannot quote a value
}

// mismatches returns the open mismatches of a connector, sorted by table. The caller holds s.mu.
func (s *state) mismatches(connector string) []openMismatch {
	all, positions := []openMismatch{}, s.positions[connector]
	for _, p := range positions {
		table, isMismatch := p.source[mismatchField].(string)
		if !isMismatch || p.position == nil {
			continue
		}
		var stored storedMismatches
		if err := json.Unmarshal(p.value, &stored); err != nil {
			stored.Latest = []storedMismatch{{Number: 1, Reason: "its stored mismatches are invalid"}}
		}
		resolvedFor := func(sink string) int64 {
			return resolvedNumber(positions[canonical(resolution(table, sink, 0).Source)].position)
		}
		if m, isOpen := stored.summarize(table, resolvedFor("")); isOpen {
			m.Sinks = slices.DeleteFunc(s.copySinks(connector, table), func(sink string) bool { return resolvedFor(sink) >= m.number })
			all = append(all, m)
		}
	}
	slices.SortFunc(all, func(a, b openMismatch) int { return cmp.Compare(a.Table, b.Table) })
	return all
}

func (s storedMismatches) summarize(table string, resolved int64) (m openMismatch, isOpen bool) {
	open := s.open(resolved)
	if len(open) == 0 {
		return m, false
	}
	m = openMismatch{Mismatch: summarize(table, open), number: open[len(open)-1].Number}
	m.Count = m.number - open[0].Number + 1
	for _, one := range open {
		if m.isProblem = m.isProblem || !one.IsAutomatic; one.IsAutomatic {
			m.repairable = one.Number
		}
	}
	if f := s.Failure; f != nil && f.Number > resolved {
		m.isProblem, m.Failure, m.isOwnText, m.IsGone = true, f.Text, f.IsRefusal, f.IsGone
		m.Rebuild, m.IsSkipped = m.Rebuild && !f.IsRefusal || f.Rebuild, f.KeepsRows
	}
	return m, true
}

// repairInStatus is a table whose topic the task repairs, or will.
type repairInStatus struct {
	Table  string `json:"table"`
	Reason string `json:"reason"`
}

// mismatchesInStatus returns the mismatches that need a user, and the others. The caller holds s.mu.
func (s *state) mismatchesInStatus(r *http.Request, connector string) (problems []openMismatch, repairs []repairInStatus) {
	for _, m := range s.mismatches(connector) {
		if !m.isProblem {
			repairs = append(repairs, repairInStatus{m.Table, m.Reason})
			continue
		}
		if r.Context().Value(hidesErrorsKey{}) != nil && !m.isOwnText {
			m.Failure = diagnose.HideError(m.Failure)
		}
		if m.Rebuild && !m.isOwnText {
			m.Obstacle = m.Failure
		}
		problems = append(problems, m)
	}
	return problems, repairs
}

// unrepaired returns the number of the last mismatch of each table that waits for a repair. The caller holds s.mu.
func (s *state) unrepaired(connector string) map[string]int64 {
	numbers := map[string]int64{}
	for _, m := range s.mismatches(connector) {
		if m.repairable > 0 {
			numbers[m.Table] = m.repairable
		}
	}
	return numbers
}

// resolved returns the number up to which users have resolved the mismatches of each table. The caller holds s.mu.
func (s *state) resolved(connector string) map[string]int64 {
	numbers := map[string]int64{}
	for _, p := range s.positions[connector] {
		if table, isResolution := p.source[resolvedField].(string); isResolution && p.source[sinkField] == nil {
			numbers[table] = resolvedNumber(p.position)
		}
	}
	return numbers
}

// summarize returns one mismatch with the reasons of the first one, the first that needs a rebuild, and the latest ones.
func summarize(table string, open []storedMismatch) host.Mismatch {
	rebuild := slices.IndexFunc(open, func(m storedMismatch) bool { return m.Rebuild })
	var reasons []string
	shown := []storedMismatch{open[0], open[max(rebuild, 0)]}
	for _, m := range append(shown, open[max(len(open)+len(shown)-host.MaxReasons, 0):]...) {
		if !slices.Contains(reasons, m.Reason) {
			reasons = append(reasons, m.Reason)
		}
	}
	return host.Mismatch{Table: table, Reason: host.JoinReasons(reasons), Rebuild: rebuild >= 0, Unverifiable: open[0].Unverifiable}
}

// deleteMismatches dismisses the mismatches of a table that cannot be verified, for example because it is gone.
func (a *api) deleteMismatches(r *http.Request) (answer, error) {
	var dismissed openMismatch
	table := r.PathValue("table")
	err := a.readCurrent(r, func(name string, _ *connector) error {
		open := a.state.mismatches(name)
		at := slices.IndexFunc(open, func(m openMismatch) bool { return m.Table == table })
		if at < 0 {
			return httpapi.Errorf(http.StatusNotFound, "%s has reported no change of a table %s", name, table)
		}
		dismissed = open[at]
		return nil
	})
	if err != nil {
		return answer{}, err
	}
	return a.store(r, []offsetEntry{entryOf(resolution(table, "", dismissed.number))}, dismissed)
}

// readCurrent calls read for the request's connector, with all that its task has committed so far.
func (a *api) readCurrent(r *http.Request, read func(name string, c *connector) error) error {
	if !a.idle() {
		if err := a.worker.sync(r.Context()); err != nil {
			return err
		}
	}
	_, err := a.read(r, func(name string, c *connector) (answer, error) { return answer{}, read(name, c) })
	return err
}

// store changes positions of the request's connector, and then responds with a body.
func (a *api) store(r *http.Request, entries []offsetEntry, body any) (answer, error) {
	ctx, cancel := context.WithTimeout(r.Context(), brokerTimeout)
	defer cancel()
	if err := a.offsets.changePositions(ctx, r.PathValue("name"), entries); err != nil {
		return answer{}, err
	}
	return ok(body)
}

func entryOf(r connect.SourceRecord) offsetEntry {
	return offsetEntry{Partition: r.Source, Offset: r.Position}
}
