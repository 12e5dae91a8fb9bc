package worker

// The queue of incremental snapshots is among a connector's source positions. Any worker can add to it, whether or not the task
// runs. From then on, only the task writes a snapshot's position, so a cancellation has a position of its own.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/signal"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// cancelField is the only field of the source partition that cancels a snapshot or a verification. Its value is the id.
	cancelField = incremental.PartitionField + ".cancel"
	// maxSnapshots limits the queue of a connector, with the snapshots that have ended.
	maxSnapshots = 1000
	maxTableName = 500
)

var errTableNames = httpapi.Errorf(http.StatusBadRequest, `"tables" must list the names of tables, such as public.orders`)

func isInvalidTable(name string) bool { return name == "" || len(name) > maxTableName }

// newJobIDs returns ids that are greater than those of earlier requests.
func newJobIDs(count int) (ids []string) {
	prefix := fmt.Sprintf("%d-%08x", time.Now().UnixMilli(), rand.Uint32())
	for i := range count {
		ids = append(ids, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return ids
}

func cancellationOf(id string) offsetEntry {
	return offsetEntry{Partition: map[string]any{cancelField: id}, Offset: map[string]any{"cancelled": true}}
}

func isCancelled(positions map[string]sourcePosition, id string) bool {
	return positions[canonical(cancellationOf(id).Partition)].position != nil
}

// removalOf returns the entries that remove a job's source partition, and its cancellation.
func removalOf(partition map[string]any, id string) []offsetEntry {
	return []offsetEntry{{Partition: partition}, {Partition: cancellationOf(id).Partition}}
}

// snapshots returns the queue of a connector, the oldest first. The caller holds s.mu.
func (s *state) snapshots(connector string) []incremental.Snapshot {
	all, positions := []incremental.Snapshot{}, s.positions[connector]
	for _, p := range positions {
		id, isSnapshot := p.source[incremental.PartitionField].(string)
		if !isSnapshot || p.position == nil {
			continue
		}
		n := incremental.Snapshot{ID: id}
		if err := json.Unmarshal(p.value, &n); err != nil {
			n.State, n.Error = incremental.Failed, "its stored position is invalid: "+err.Error()
		}
		if !n.State.Ended() && isCancelled(positions, id) {
			n.State = incremental.Cancelled
		}
		all = append(all, n)
	}
	slices.SortFunc(all, func(a, b incremental.Snapshot) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// withSnapshots adds incremental snapshots, verifications and repairs to a source that can take them.
func (t *task) withSnapshots(ctx context.Context, source connect.Source, config connect.Config) connect.Source {
	db, isDatabase := source.(debezium.Database)
	if !isDatabase {
		return source
	}
	verifying := t.forVerifications(ctx, config)
	repairing := &repairs{task: t, config: config, tools: verifying, byTable: map[string]*repairTurn{}}
	signals := signal.New(ctx, db, config, signalQueue{t})
	return signals.Wrap(incremental.New(ctx, db, config, func() (jobs []incremental.Job, _ error) {
		r, err := t.ask(question{Kind: askSnapshots})
		isPaused := signals.Pauses(r.Snapshots)
		for _, n := range r.Snapshots {
			if !n.State.Ended() && !isPaused {
				jobs = append(jobs, n.Job(config["errors.tolerance"] == "all"))
			}
		}
		for _, v := range r.Verifications {
			if !v.State.Ended() {
				jobs = append(jobs, v.Job(verifying))
			}
		}
		jobs = append(jobs, repairing.jobs(r.Mismatches)...)
		slices.SortFunc(jobs, func(a, b incremental.Job) int { return cmp.Compare(a.ID, b.ID) })
		return jobs, err
	}, verifying.Truncate))
}

// readSnapshots returns the current queue of the request's connector, without the cursors: a key may be masked in records.
func (a *api) readSnapshots(r *http.Request) (queue []incremental.Snapshot, err error) {
	err = a.readCurrent(r, func(name string, c *connector) error {
		queue = a.state.snapshots(name)
		return a.checkChunks(name, c, "takes no incremental snapshots")
	})
	for i := range queue {
		queue[i].After, queue[i].Tally = debezium.Cursor{}, incremental.Tally{}
		queue[i].Start = host.SnapshotStart{}
	}
	return queue, err
}

// checkChunks returns an error with the given words, unless a connector can read its tables while it follows their changes.
func (a *api) checkChunks(name string, c *connector, refusal string) error {
	p := a.options.plugin(c.config)
	if p != nil && hasOption(p, debezium.ChunkSizeOption) && c.config["snapshot.mode"] != "initial_only" {
		return nil
	}
	return httpapi.Errorf(http.StatusBadRequest, "%s %s: only a source that follows the log of PostgreSQL, MariaDB or MySQL does", name, refusal)
}

func (a *api) getSnapshots(r *http.Request) (answer, error) {
	queue, err := a.readSnapshots(r)
	if err != nil {
		return answer{}, err
	}
	return ok(queue)
}

func (a *api) postSnapshots(r *http.Request) (answer, error) {
	var request struct {
		Tables []string `json:"tables"`
	}
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	queue, err := a.readSnapshots(r)
	if err != nil {
		return answer{}, err
	}
	if len(request.Tables) == 0 || slices.ContainsFunc(request.Tables, isInvalidTable) {
		return answer{}, errTableNames
	}
	entries, fits := makeRoom(queue, len(request.Tables))
	if !fits {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "at most %d snapshots can wait; ask for fewer tables at a time", maxSnapshots)
	}
	var added []incremental.Snapshot
	for i, id := range newJobIDs(len(request.Tables)) {
		n := incremental.Snapshot{ID: id, Table: request.Tables[i], State: incremental.Waiting}
		added, entries = append(added, n), append(entries, entryOf(n.Record()))
	}
	return a.store(r, entries, added)
}

// makeRoom returns the entries that remove the oldest snapshots that have ended, if the queue is too long for more.
func makeRoom(queue []incremental.Snapshot, more int) (removals []offsetEntry, fits bool) {
	excess := len(queue) + more - maxSnapshots
	for _, n := range queue {
		if excess > 0 && n.State.Ended() {
			removals = append(removals, removalOf(n.Record().Source, n.ID)...)
			excess--
		}
	}
	return removals, excess <= 0
}

func (a *api) deleteSnapshots(r *http.Request) (answer, error) {
	queue, err := a.readSnapshots(r)
	if err != nil {
		return answer{}, err
	}
	queue = slices.DeleteFunc(queue, func(n incremental.Snapshot) bool { return n.State.Ended() })
	var entries []offsetEntry
	for i, n := range queue {
		queue[i].State = incremental.Cancelled
		entries = append(entries, cancellationOf(n.ID))
	}
	return a.store(r, entries, queue)
}
