package worker

// A source reports a mismatch when it knows that a table has changed without records for it. The mismatches of a table are a
// source position, so the task cannot pass the change and forget it. They are numbered. A second position has the number up
// to which a verification or a user has resolved them, so a mismatch that comes during a verification outlasts it.
// Each sink's copy can be wrong in its own way, so that number moves only when all of them have reached it.

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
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
	Obstacle string           `json:"obstacle,omitempty"` // see openMismatch
}

type storedMismatch struct {
	Number       int64  `json:"number"`
	Event        string `json:"event"`
	Reason       string `json:"reason"`
	Rebuild      bool   `json:"rebuild,omitempty"`
	Unverifiable bool   `json:"unverifiable,omitempty"`
}

func (s storedMismatches) lastNumber() int64 {
	if len(s.Latest) == 0 {
		return 0
	}
	return s.Latest[len(s.Latest)-1].Number
}

// mismatchLog collects the mismatches that a task's source reports. It is safe for concurrent use.
type mismatchLog struct {
	mu            sync.Mutex
	byTable       map[string]storedMismatches // of the tables that this instance of the source has reported
	unstored      []string                    // tables
	verifications []connect.SourceRecord      // that are yet to be stored
	hasNewRebuild bool
}

// reset forgets what an earlier instance of the source has reported. Its last transaction may have been aborted.
func (l *mismatchLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byTable, l.unstored, l.verifications = map[string]storedMismatches{}, nil, nil
}

// mismatchesOf returns a table's mismatches. The caller holds t.mismatches.mu.
func (t *task) mismatchesOf(table string) storedMismatches {
	stored, known := t.mismatches.byTable[table]
	if !known {
		r, _ := t.ask(question{Kind: askPosition, Text: canonical(map[string]any{mismatchField: table})})
		_ = json.Unmarshal(r.Value, &stored) // most tables have none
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
	if m.Verify {
		m.Reason += " (a verification starts by itself, and ends this warning if all values are equal)"
	}
	isRepeated := func(old storedMismatch) bool { return old.Event == m.Event && old.Reason == m.Reason }
	if slices.ContainsFunc(stored.Latest, isRepeated) {
		return
	}
	t.logger.Warn("a table may differ from its topic; run gregor connector verify", "table", m.Table, "reason", m.Reason)
	stored.Latest = append(stored.Latest, storedMismatch{stored.lastNumber() + 1, m.Event, m.Reason, m.Rebuild, m.Unverifiable})
	stored.Latest = stored.Latest[max(len(stored.Latest)-keptMismatches, 0):]
	if m.Rebuild && !m.Unverifiable {
		stored.Obstacle, log.hasNewRebuild = notCheckedYet, true
	}
	if m.Verify {
		log.verifications = append(log.verifications, t.verificationsOf(m.Table)...)
	}
	log.set(m.Table, stored)
}

// set changes a table's mismatches with the next batch. The caller holds l.mu.
func (l *mismatchLog) set(table string, stored storedMismatches) {
	l.byTable[table] = stored
	if !slices.Contains(l.unstored, table) {
		l.unstored = append(l.unstored, table)
	}
}

// verificationsOf returns the records that ask for the verifications which resolve a table's mismatches.
func (t *task) verificationsOf(table string) (records []connect.SourceRecord) {
	r, _ := t.ask(question{Kind: askCopySinks, Text: table}) // without the sinks, the mismatch stays open
	sinks := r.Names
	if len(sinks) == 0 {
		sinks = []string{""}
	}
	for i, id := range newJobIDs(len(sinks)) {
		v := verify.Verification{ID: id, Table: table, Sink: sinks[i], Unasked: true, State: incremental.Waiting}
		records = append(records, v.Record())
	}
	return records
}

// withMismatches adds the records that store new mismatches to a batch.
func (t *task) withMismatches(polled []connect.SourceRecord) []connect.SourceRecord {
	log := &t.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	if len(log.unstored) == 0 {
		return polled
	}
	records := log.verifications
	for _, table := range log.unstored {
		records = append(records, host.Stored(mismatchField, table, log.byTable[table]))
	}
	for i := range records {
		records[i].Provisional = t.transaction.held != nil // on their own, they must not end the transaction of a snapshot
	}
	log.unstored, log.verifications = nil, nil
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
	if err != nil || number <= resolvedNumber(t.position(resolution(table, "", 0).Source)) {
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

// openMismatch is the mismatches of a table that have not been resolved. Its reason has some of theirs.
type openMismatch struct {
	host.Mismatch
	Count int64 `json:"count"`
	// Sinks are the connectors that keep a copy of the table, and that a verification has yet to compare with it.
	Sinks []string `json:"sinks,omitempty"`
	// Obstacle says why a repair could not copy the table again, if it needs a rebuild.
	Obstacle string `json:"obstacle,omitempty"`

	number int64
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
		resolved := resolvedFor("")
		open := slices.DeleteFunc(stored.Latest, func(m storedMismatch) bool { return m.Number <= resolved })
		if len(open) == 0 {
			continue
		}
		number := open[len(open)-1].Number
		sinks := slices.DeleteFunc(s.copySinks(connector, table), func(sink string) bool { return resolvedFor(sink) >= number })
		m := openMismatch{Mismatch: summarize(table, open), Count: number - resolved, Sinks: sinks, number: number}
		if m.Rebuild {
			m.Obstacle = stored.Obstacle
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b openMismatch) int { return cmp.Compare(a.Table, b.Table) })
	return all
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
