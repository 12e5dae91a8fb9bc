package verify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// PartitionField is the only field of the source partition that stores a Verification. Its value is the id.
const PartitionField = host.PrivateField + "verification"

// Verification is the comparison of one table with its copies. It is stored as a source position.
type Verification struct {
	ID string `json:"id"` // later requests have greater ones
	// Table is empty in a request for all tables. The task replaces that with one verification for each, whose ids begin with
	// that of the request.
	Table  string `json:"table"`
	Sink   string `json:"sink,omitempty"`
	Repair bool   `json:"repair,omitempty"`
	NoSave bool   `json:"no_save,omitempty"` // the repair does not save what it replaces
	// SinkOptional is set if the user has not named the table, so it is no error if the sink does not read it.
	SinkOptional bool `json:"sink_optional,omitempty"`
	// LeavesOut names the other sinks that must be compared too, before the table's mismatches are resolved.
	LeavesOut []string `json:"leaves_out,omitempty"`
	// UncheckedSinks names the sinks that copy the table to Iceberg, where no verification reaches. It is not stored.
	UncheckedSinks []string `json:"unchecked_sinks,omitempty"`

	State incremental.State `json:"state"` // waiting, done, failed or cancelled
	Error string            `json:"error,omitempty"`
	Ended time.Time         `json:"ended,omitzero"`
	Equal bool              `json:"equal"` // all keys were decided and equal, after any repair
	Rows  int64             `json:"rows"`  // or the number of tables, in a request for all of them
	// Copies has the result for the topic, and then that for the sink.
	Copies  []Copy `json:"copies,omitempty"`
	Found   []Copy `json:"found,omitempty"`    // the same before a repair
	Resent  int64  `json:"resent,omitempty"`   // the rows that a repair has written
	Deleted int64  `json:"deleted,omitempty"`  // the keys that it has deleted
	Saved   int64  `json:"saved,omitempty"`    // the records and rows that it has saved before it replaced them
	SavedTo string `json:"saved_to,omitempty"` // the topic that has those
}

// Record returns the record that stores the verification.
func (v Verification) Record() connect.SourceRecord { return host.Stored(PartitionField, v.ID, v) }

// Finished reports whether the verifications of one request have all ended. They are stored in different partitions, so a
// request for all tables can be seen to end before those that replace it appear.
func Finished(own []Verification) bool {
	var listed, seen int64
	for _, v := range own {
		switch {
		case !v.State.Ended():
			return false
		case v.Table == "":
			listed += v.Rows
		default:
			seen++
		}
	}
	return seen >= listed
}

// Latest returns the newest verification of each table with each sink, sorted by table. all must be sorted by id. A request for
// all tables counts as waiting until each of its tables has a verification. If it has failed, it counts while it is the newest.
func Latest(all []Verification) []Verification {
	type subject struct{ table, sink string }
	latest, seen := []Verification{}, map[subject]bool{}
	tables := map[string]int64{} // by sink: how many have a verification that is newer than v
	for i, v := range slices.Backward(all) {
		about := subject{v.Table, v.Sink}
		if isListed := v.Table == "" && v.State == incremental.Done; isListed && tables[v.Sink] < v.Rows {
			v.State, v.Ended = incremental.Waiting, time.Time{} // see Finished
		}
		if v.Table != "" && !seen[about] {
			tables[v.Sink]++
		}
		isObsolete := v.Table == "" && v.State.Ended() && (v.State == incremental.Done || i < len(all)-1)
		if !seen[about] && !isObsolete {
			latest = append(latest, v)
		}
		seen[about] = true
	}
	slices.SortFunc(latest, func(a, b Verification) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Sink, b.Sink)) })
	return latest
}

// Kind is the way in which a copy differs from the table for one key.
type Kind string

const (
	Missing   Kind = "missing"
	Extra     Kind = "extra"
	Different Kind = "different"
	Undecided Kind = "undecided"
)

// A Copy lists at most maxListed keys, each with at most maxKeyText bytes and maxColumns columns.
const maxListed, maxKeyText, maxColumns = 200, 200, 10

// Copy is the result for a topic, or for a sink's table.
type Copy struct {
	Kind      string `json:"kind"` // topic or table
	Name      string `json:"name"`
	Missing   int64  `json:"missing"`
	Extra     int64  `json:"extra"`
	Different int64  `json:"different"`
	Undecided int64  `json:"undecided"`
	// Expired counts the keys that retention may have deleted from the topic, if the comparison with a sink decides them.
	Expired int64        `json:"expired,omitempty"`
	Keys    []Difference `json:"keys,omitempty"` // some of each kind
	Notes   []string     `json:"notes,omitempty"`
}

// Difference is a key that is not known to be equal.
type Difference struct {
	Kind    Kind     `json:"kind"`
	Key     string   `json:"key"`
	Columns []string `json:"columns,omitempty"`
}

// Unequal returns the number of keys that are not known to be equal.
func (c *Copy) Unequal() int64 { return c.Missing + c.Extra + c.Different + c.Undecided }

func (c *Copy) count(kind Kind) *int64 {
	switch kind {
	case Missing:
		return &c.Missing
	case Extra:
		return &c.Extra
	case Different:
		return &c.Different
	}
	return &c.Undecided
}

// add counts a key, and lists it if there is room. Many keys of one kind do not hide the first ones of another.
func (c *Copy) add(kind Kind, k key, columns []string) {
	const alwaysListed = 10
	count := c.count(kind)
	*count++
	if len(c.Keys) < maxListed-4*alwaysListed || *count <= alwaysListed {
		c.Keys = append(c.Keys, Difference{kind, fmt.Sprintf("%.*s", maxKeyText, k), columns[:min(len(columns), maxColumns)]})
	}
}

func (c *Copy) note(text string) {
	if !slices.Contains(c.Notes, text) {
		c.Notes = append(c.Notes, text)
	}
}
