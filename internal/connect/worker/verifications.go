package worker

// Verifications are queued like snapshots, among a connector's source positions. The task stores each result in the same place.

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// maxVerifications limits the requests of a connector that wait, and the results that it keeps beside the last ones.
const maxVerifications = 1000

// verifications returns those of a connector, the oldest first. The caller holds s.mu.
func (s *state) verifications(connector string, keep func(position map[string]any) bool) []verify.Verification {
	all, positions := []verify.Verification{}, s.positions[connector]
	for _, p := range positions {
		id, isVerification := p.source[verify.PartitionField].(string)
		if !isVerification || p.position == nil || !keep(p.position) {
			continue
		}
		v := verify.Verification{ID: id}
		if err := json.Unmarshal(p.value, &v); err != nil {
			v.State, v.Error = incremental.Failed, "its stored position is invalid: "+err.Error()
		}
		if !v.State.Ended() && isCancelled(positions, id) {
			v.State = incremental.Cancelled
		}
		all = append(all, v)
	}
	slices.SortFunc(all, func(a, b verify.Verification) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

func isWaiting(position map[string]any) bool { return position["state"] == string(incremental.Waiting) }

// readVerifications also returns the error of check, which it calls while it holds the lock of the state.
func (a *api) readVerifications(r *http.Request, check func() error) (all []verify.Verification, err error) {
	err = a.readCurrent(r, func(name string, c *connector) error {
		all = a.state.verifications(name, func(map[string]any) bool { return true })
		a.state.addUncheckedSinks(name, all)
		return cmp.Or(a.checkChunks(name, c, "compares no tables"), check())
	})
	return all, err
}

// addUncheckedSinks sets verify.Verification.UncheckedSinks. The caller holds s.mu.
func (s *state) addUncheckedSinks(source string, all []verify.Verification) {
	if s.otherConnectors(source, func(_ string, config map[string]string) bool { return s.config.isTableSink(config) }) == nil {
		return
	}
	for i, v := range all {
		if v.Table != "" {
			all[i].UncheckedSinks = s.sinksOf(source, v.Table, s.config.isTableSink)
		}
	}
}

func noCheck() error { return nil }

func (a *api) getVerifications(r *http.Request) (answer, error) {
	all, err := a.readVerifications(r, noCheck)
	if err != nil {
		return answer{}, err
	}
	if r.URL.Query().Get("latest") == "true" {
		all = verify.Latest(all)
	}
	return ok(all)
}

func (a *api) postVerifications(r *http.Request) (answer, error) {
	var request struct {
		Tables []string `json:"tables"`
		Sink   string   `json:"sink"`
		Repair bool     `json:"repair"`
		NoSave bool     `json:"no_save"`
	}
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	if slices.ContainsFunc(request.Tables, isInvalidTable) {
		return answer{}, errTableNames
	}
	all, err := a.readVerifications(r, func() error { return a.state.checkSink(request.Sink) })
	if err != nil {
		return answer{}, err
	}
	if len(request.Tables) == 0 {
		request.Tables = []string{""}
	}
	entries, waiting := removeOldResults(all)
	if waiting+len(request.Tables) > maxVerifications {
		return answer{}, httpapi.Errorf(http.StatusBadRequest,
			"at most %d verifications can wait; name fewer tables, or none to verify all", maxVerifications)
	}
	var added []verify.Verification
	for i, id := range newJobIDs(len(request.Tables)) {
		v := verify.Verification{ID: id, Table: request.Tables[i], Sink: request.Sink, Repair: request.Repair, State: incremental.Waiting}
		v.NoSave = request.NoSave
		added, entries = append(added, v), append(entries, entryOf(v.Record()))
	}
	return a.store(r, entries, added)
}

// checkSink returns an error unless a name is empty, or that of a sink that can be compared. The caller holds s.mu.
func (s *state) checkSink(name string) error {
	c := s.connectors[name]
	switch {
	case name == "":
		return nil
	case c == nil || c.config == nil:
		return httpapi.Errorf(http.StatusBadRequest, "there is no connector %s; the sink must run on the same workers as the source", name)
	case !s.config.keepsCopy(c.config):
		return httpapi.Errorf(http.StatusBadRequest, "%s cannot be compared with a table: only a JDBC sink with insert.mode=upsert or "+
			"update, and pk.mode=record_key or record_value, keeps one row for each key", name)
	}
	return nil
}

// removeOldResults returns the entries that remove each result for which there is a newer one, and the oldest of too many.
func removeOldResults(all []verify.Verification) (removals []offsetEntry, waiting int) {
	type subject struct{ table, sink string }
	newest, failures := map[subject]bool{}, 0
	for _, v := range slices.Backward(all) {
		if !v.State.Ended() {
			waiting++
			continue
		}
		about := subject{v.Table, v.Sink}
		if v.State != incremental.Done { // a table that does not exist never gets a newer result
			failures++
		}
		if newest[about] || v.State != incremental.Done && failures > maxVerifications {
			removals = append(removals, removalOf(v.Record().Source, v.ID)...)
		}
		newest[about] = true
	}
	return removals, waiting
}

func (a *api) deleteVerifications(r *http.Request) (answer, error) {
	all, err := a.readVerifications(r, noCheck)
	if err != nil {
		return answer{}, err
	}
	all = slices.DeleteFunc(all, func(v verify.Verification) bool { return v.State.Ended() })
	var entries []offsetEntry
	for i, v := range all {
		all[i].State = incremental.Cancelled
		entries = append(entries, cancellationOf(v.ID))
	}
	return a.store(r, entries, all)
}
