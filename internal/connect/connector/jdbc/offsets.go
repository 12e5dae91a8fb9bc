package jdbc

// The worker commits a sink's offsets some seconds after the sink has committed its rows, so after a crash, records arrive again. An
// upsert does not mind. For inserts, each transaction also stores how far it has got, in the table gregor_offsets, and the sink skips
// the records before that position.
//
// But records also arrive again because a user has reset the offsets, and offsets repeat in a recreated topic or another cluster. So
// the rows of gregor_offsets do not go by names. Each has a random id, which is a note of the partition's committed offset (see
// host.Notes). Whatever else changes that offset ends the note, and the sink then begins a new row.
//
// A task that has lost its partition may still write. It uses the same row as its successor. Each transaction first raises the
// row's version from the value that its task knows, so one of the two fails, reads the row again, and skips what the other has written.
//
// If the user may not create the table, the note holds the position itself. It cannot change together with the rows, so the sink
// marks it as doubtful for the duration of each COMMIT. A task that finds that mark stops.

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// position says which records of a partition the sink has inserted.
type position struct {
	Next int64 `json:"next,omitempty"`
	// Newest is their latest timestamp, in milliseconds. A later record before Next is another one, as in a restored cluster.
	Newest int64 `json:"newest,omitempty"`
	// Rejected has the exceptions before Next that may not have reached the dead letter queue yet.
	Rejected []int64 `json:"rejected,omitempty"`
}

// note is the JSON in host.Notes. For inserts, it has either an id, or a position.
type note struct {
	ID string `json:"id,omitempty"`
	position
	// Doubt has the first offset of a transaction whose outcome is not known, and the one after its last.
	Doubt []int64 `json:"doubt,omitempty"`
	// IsCopied is for upserts; see dropped.go.
	IsCopied bool `json:"copied,omitempty"`
	// Types is for change records; see field_types.go.
	Types string `json:"types,omitempty"`
}

// validID matches the results of rand.Text, which are safe in a statement.
var validID = regexp.MustCompile(`^[A-Z2-7]{26,64}$`)

// mostNoted is how many offsets of position.Rejected a note has room for.
const mostNoted = 150

// progress is the state of a partition.
type progress struct {
	connect.Partition
	note
	version int64 // of its row in gregor_offsets
	first   int64 // its first offset in the current Put
}

// has reports whether a record has been inserted.
func (p *progress) has(r host.Origin) bool {
	if r.Offset >= p.Next || slices.Contains(p.Rejected, r.Offset) {
		return false
	}
	if r.Timestamp.UnixMilli() > p.Newest {
		p.Next = r.Offset
		return false
	}
	return true
}

// move is what a transaction does to a partition.
type move struct {
	*progress
	from int64 // the first offset that it inserts
	to   position
}

// offsets makes a sink insert each record once.
type offsets struct {
	notes host.Notes
	table offsetTable
	// isProbed says that obstacle is known. That is why the sink cannot use the table, or nil if it can.
	isProbed bool
	obstacle error

	count   int                             // of the records in the current Put
	current map[connect.Partition]*progress // its partitions; nil until it needs one
	last    *progress                       // the latest result of of
	rows    map[connect.Partition]*progress // what the task knows of the table
}

// begin starts a call of Put.
func (o *offsets) begin(count int) { o.count, o.current, o.last = count, nil, nil }

// isWritten reports whether the record with an index in Put's batch has been inserted.
func (o *offsets) isWritten(ctx context.Context, index int) (bool, error) {
	if o.current == nil {
		if err := o.open(ctx); err != nil {
			o.current = nil
			return false, err
		}
	}
	r := o.notes.Origin(index)
	return o.of(r.Partition).has(r), nil
}

func (o *offsets) of(p connect.Partition) *progress {
	if o.last == nil || o.last.Partition != p {
		o.last = o.current[p]
	}
	return o.last
}

// open finds the progress of all partitions in Put's batch.
func (o *offsets) open(ctx context.Context) (err error) {
	if !o.isProbed {
		if o.obstacle, err = o.table.prepare(ctx); err != nil {
			return err
		}
		o.isProbed = true
	}
	o.current = map[connect.Partition]*progress{}
	var doubtful, unnamed, unread []*progress
	for i := range o.count {
		r := o.notes.Origin(i)
		if o.of(r.Partition) != nil {
			continue
		}
		p := &progress{Partition: r.Partition, note: o.noteOf(r.Partition)}
		switch known := o.rows[r.Partition]; {
		case p.Doubt != nil:
			doubtful = append(doubtful, p)
		case o.obstacle != nil:
			p.ID = ""
		case p.ID == "":
			unnamed, unread = append(unnamed, p), append(unread, p)
		case known == nil || known.ID != p.ID:
			unread = append(unread, p)
		case known.version == staleVersion:
			p, unread = known, append(unread, known)
		default:
			p = known
		}
		p.first, o.current[r.Partition] = r.Offset, p
	}
	if doubtful != nil {
		return o.doubtError(doubtful)
	}
	return o.load(ctx, unnamed, unread)
}

func (o *offsets) noteOf(p connect.Partition) (n note) {
	err := json.Unmarshal([]byte(o.notes.Get(p)), &n)
	if err != nil || n.ID != "" && !validID.MatchString(n.ID) || n.Doubt != nil && len(n.Doubt) != 2 {
		return note{}
	}
	return n
}

// load reads the rows of some partitions, after it has given ids to those among them that have none.
func (o *offsets) load(ctx context.Context, unnamed, unread []*progress) error {
	if unread == nil {
		return nil
	}
	ids := map[*progress]note{}
	for _, p := range unnamed {
		p.ID = rand.Text()
		ids[p] = note{ID: p.ID}
	}
	if err := o.table.read(ctx, unread, o.notes.TopicID); err != nil {
		return o.retry(fmt.Errorf("read the table %s: %w", o.table.name, err))
	}
	if err := o.commitNotes(ctx, ids); err != nil {
		return err
	}
	o.table.dropOthers(ctx, unnamed, o.notes.TopicID)
	for _, p := range unread {
		o.rows[p.Partition] = p
	}
	return nil
}

// staleVersion marks a progress that has to be read again.
const staleVersion = -1

// retry makes the worker repeat Put, which then looks at the table again.
func (o *offsets) retry(err error) error {
	o.isProbed = false
	for _, p := range o.rows {
		p.version = staleVersion
	}
	if o.table.db.classify(err) == temporary {
		return err // see database.explain
	}
	return &connect.RetryError{Err: err}
}

// setNote keeps the note's Types.
func (o *offsets) setNote(p connect.Partition, n note) {
	n.Types = o.noteOf(p).Types
	o.writeNote(p, n)
}

func (o *offsets) writeNote(p connect.Partition, n note) {
	const roomForLists, offsetLength = 3600, 21
	n.Rejected = n.Rejected[max(len(n.Rejected)-mostNoted, 0):]
	n.Types = n.Types[:min(len(n.Types), roomForLists-offsetLength*len(n.Rejected))]
	text, _ := json.Marshal(n) // it has only numbers and strings
	o.notes.Set(p, string(text))
}

// commitNotes stores notes at once. After an error, the partitions have their earlier ones.
func (o *offsets) commitNotes(ctx context.Context, notes map[*progress]note) error {
	if len(notes) == 0 {
		return nil
	}
	earlier, firsts := map[connect.Partition]string{}, map[connect.Partition]int64{}
	for p, n := range notes {
		earlier[p.Partition], firsts[p.Partition] = o.notes.Get(p.Partition), p.first
		o.setNote(p.Partition, n)
	}
	err := o.notes.Commit(ctx, firsts)
	if err != nil {
		for p, text := range earlier {
			o.notes.Set(p, text)
		}
	}
	return err
}

// moves returns the effect of inserting the records with some indexes, in ascending order, except for the rejected ones.
func (o *offsets) moves(indexes []int, rejected connect.Rejected) (moves []*move) {
	byPartition := map[*progress]*move{}
	var m *move
	for _, i := range indexes {
		if rejected[i] != nil {
			continue
		}
		r := o.notes.Origin(i)
		if p := o.of(r.Partition); m == nil || m.progress != p {
			if m = byPartition[p]; m == nil {
				m = &move{progress: p, from: r.Offset, to: p.position}
				isSettled := func(offset int64) bool { return offset < p.first || offset >= p.Next }
				m.to.Rejected = slices.DeleteFunc(slices.Clone(p.Rejected), isSettled)
				byPartition[p], moves = m, append(moves, m)
			}
		}
		m.to.Next, m.to.Newest = max(m.to.Next, r.Offset+1), max(m.to.Newest, r.Timestamp.UnixMilli())
		m.to.Rejected = slices.DeleteFunc(m.to.Rejected, func(offset int64) bool { return offset == r.Offset })
	}
	for _, i := range slices.Sorted(maps.Keys(rejected)) {
		if m == nil {
			break
		}
		r := o.notes.Origin(i)
		if own := byPartition[o.of(r.Partition)]; own != nil && r.Offset < own.to.Next {
			own.to.Rejected = append(own.to.Rejected, r.Offset)
		}
	}
	for _, m := range moves {
		slices.Sort(m.to.Rejected)
		m.to.Rejected = slices.Compact(m.to.Rejected)
	}
	return moves
}

// claim is the first statement of a transaction.
func (o *offsets) claim(ctx context.Context, tx *session, moves []*move) error {
	if len(moves) == 0 || o.obstacle != nil {
		return nil
	}
	if err := o.table.update(ctx, tx, moves); err != nil {
		return o.retry(fmt.Errorf("store offsets in the table %s: %w", o.table.name, err))
	}
	return nil
}

// commit ends a transaction that began with claim. The function commits it in the database.
func (o *offsets) commit(ctx context.Context, moves []*move, commit func() error) error {
	isNoted := o.obstacle != nil
	notes := map[*progress]note{}
	if isNoted {
		for _, m := range moves {
			notes[m.progress] = note{Doubt: []int64{m.from, m.to.Next}}
		}
		if err := o.commitNotes(ctx, notes); err != nil {
			return err
		}
	}
	err := commit()
	if err != nil && !isRefusal(err) { // if the transaction has committed, the next claim fails
		return err
	}
	firsts := map[connect.Partition]int64{}
	for _, m := range moves {
		if err == nil {
			m.position = m.to
			m.version++
		}
		if isNoted {
			o.setNote(m.Partition, m.note)
			firsts[m.Partition] = m.first
		}
	}
	if len(firsts) > 0 {
		if err := o.notes.Commit(ctx, firsts); err != nil { // the worker's next commit has the same notes
			o.table.db.logger.Warn("cannot note the outcome of a transaction, so a crash would stop the task", "error", err)
		}
	}
	return err
}

// doubtError is for partitions whose last transaction may or may not have committed.
func (o *offsets) doubtError(doubtful []*progress) error {
	var ranges, after, before []string
	for _, p := range doubtful {
		ranges = append(ranges, fmt.Sprintf("%d to %d of partition %d of %s", p.Doubt[0], p.Doubt[1]-1, p.Number, p.Topic))
		before = append(before, fmt.Sprintf("--offsets %s:%d=%d", p.Topic, p.Number, p.Doubt[0]))
		after = append(after, fmt.Sprintf("--offsets %s:%d=%d", p.Topic, p.Number, p.Doubt[1]))
	}
	text := fmt.Sprintf("the sink was interrupted during a COMMIT, and cannot tell whether it has inserted the offsets %s; "+
		`stop the connector, run "gregor group reset connect-%s %s" if the database has those rows, `+
		`and otherwise "gregor group reset connect-%[2]s %[4]s", and resume it`,
		strings.Join(ranges, ", "), o.table.connector, strings.Join(after, " "), strings.Join(before, " "))
	if o.obstacle != nil {
		text += fmt.Sprintf("; to prevent this, run %s, and grant the sink's user SELECT, INSERT, UPDATE and DELETE on it (%v)",
			o.table.definition(), o.obstacle)
	}
	return errors.New(text)
}
