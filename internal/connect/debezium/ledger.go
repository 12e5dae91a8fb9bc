package debezium

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// ledgerParts is the number of source partitions for a Ledger. One would be too large for thousands of tables, and one
	// for each table could not be found again after the table is dropped.
	ledgerParts = 32
	// ledgerField is the field of these partitions that has their number.
	ledgerField = host.PrivateField + "tables"
	// pieceBytes is the size at which a part continues in a further partition, so that each fits into a record.
	pieceBytes = 256 << 10
	// piecesField is the field of a part's first piece that has the number of further ones. No table has such a name.
	piecesField = "further pieces"
)

// Ledger has a description of each table that a source follows, which lets a task notice what has changed, even while no
// task was running. It is stored with the positions, as JSON.
type Ledger[T any] struct {
	// IsNew is set if nothing was stored: at the first start, after a reset, or with the positions of an earlier release.
	IsNew bool

	prefix  string
	kind    string                      // distinguishes the ledgers of one connector
	parts   [ledgerParts]map[string]any // by table: JSON in a string
	changed [ledgerParts]bool
}

// OpenLedger reads a ledger. positions is the argument of connect.Plugin.Source.
func OpenLedger[T any](config connect.Config, positions func(source map[string]any) map[string]any) *Ledger[T] {
	return OpenOtherLedger[T]("", config, positions)
}

// OpenOtherLedger is like OpenLedger, for a ledger beside the source's own.
func OpenOtherLedger[T any](kind string, config connect.Config, positions func(source map[string]any) map[string]any) *Ledger[T] {
	l := &Ledger[T]{IsNew: true, prefix: config["topic.prefix"], kind: kind}
	for i := range l.parts {
		l.load(i, positions)
	}
	l.changed[0] = l.IsNew // a ledger without tables must be stored too
	return l
}

func (l *Ledger[T]) load(i int, positions func(source map[string]any) map[string]any) {
	stored := positions(l.source(i, 0))
	l.IsNew = l.IsNew && stored == nil
	l.parts[i] = map[string]any{}
	maps.Copy(l.parts[i], stored)
	further, _ := stored[piecesField].(int64)
	for piece := range int(further) {
		maps.Copy(l.parts[i], positions(l.source(i, piece+1)))
	}
	delete(l.parts[i], piecesField)
}

// Stored returns a table's description as the source has last committed it. It reads only a part of the ledger.
func Stored[T any](config connect.Config, positions func(source map[string]any) map[string]any, table string) (_ T, found bool) {
	return StoredInOther[T]("", config, positions, table)
}

// StoredInOther is like Stored, for a ledger beside the source's own.
func StoredInOther[T any](
	kind string, config connect.Config, positions func(source map[string]any) map[string]any, table string,
) (T, bool) {
	l := &Ledger[T]{prefix: config["topic.prefix"], kind: kind}
	l.load(int(partOf(table)), positions)
	return l.Get(table)
}

func (l *Ledger[T]) source(part, piece int) map[string]any {
	name := l.kind + fmt.Sprint(part)
	if piece > 0 {
		name += fmt.Sprint(".", piece)
	}
	return map[string]any{"server": l.prefix, ledgerField: name}
}

func partOf(table string) uint32 { return crc32.ChecksumIEEE([]byte(table)) % ledgerParts }

// Get returns a copy of a table's description.
func (l *Ledger[T]) Get(table string) (description T, found bool) {
	text, _ := l.parts[partOf(table)][table].(string)
	err := json.Unmarshal([]byte(text), &description)
	return description, err == nil
}

// Set replaces a table's description.
func (l *Ledger[T]) Set(table string, description T) {
	text, err := json.Marshal(description)
	if err != nil {
		panic(err) // T cannot be JSON
	}
	if part := partOf(table); l.parts[part][table] != string(text) {
		l.parts[part][table], l.changed[part] = string(text), true
	}
}

// Delete removes a table's description.
func (l *Ledger[T]) Delete(table string) {
	if part := partOf(table); l.parts[part][table] != nil {
		delete(l.parts[part], table)
		l.changed[part] = true
	}
}

// Tables returns the names of the described tables, sorted.
func (l *Ledger[T]) Tables() (names []string) {
	for _, part := range l.parts {
		names = slices.AppendSeq(names, maps.Keys(part))
	}
	slices.Sort(names)
	return names
}

// Changed reports whether Records would return any.
func (l *Ledger[T]) Changed() bool { return slices.Contains(l.changed[:], true) }

// Records returns the records that store the changes since the last call. They have no topic, and must all be in one batch.
// The source reports the mismatches that it has concluded from the earlier descriptions before it returns that batch.
func (l *Ledger[T]) Records() (records []connect.SourceRecord) {
	for i, part := range l.parts {
		if !l.changed[i] {
			continue
		}
		for number, piece := range split(part) {
			records = append(records, connect.SourceRecord{Source: l.source(i, number), Position: piece})
		}
	}
	clear(l.changed[:])
	return records
}

// split returns copies of a part's pieces.
func split(part map[string]any) []map[string]any {
	pieces, size := []map[string]any{{}}, 0
	for _, table := range slices.Sorted(maps.Keys(part)) {
		if size >= pieceBytes {
			pieces, size = append(pieces, map[string]any{}), 0
		}
		text, _ := part[table].(string)
		pieces[len(pieces)-1][table] = text
		size += len(table) + len(text)
	}
	if len(pieces) > 1 {
		pieces[0][piecesField] = int64(len(pieces) - 1)
	}
	return pieces
}
