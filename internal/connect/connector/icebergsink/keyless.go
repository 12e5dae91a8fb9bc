package icebergsink

// An upsert finds the old row by its _key. Rows that another engine has inserted, as in a backfill, usually have none, so an update
// would double them, and a tombstone would leave them. Filling in the keys afterwards does not repair that. The table therefore
// stops before its next change. If it already had such rows under version 0.7, or the user has accepted them, it only warns.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// keylessRows are the rows of a table of upserts whose _key is null.
type keylessRows struct {
	byFile map[uint64]*rowSet
	live   int64
	remedy string // empty until the sink has seen a row with a key
}

// countKeyless reads each file once, and only if its manifest allows a null key. The contents must be current.
func (t *table) countKeyless() error {
	if !t.upserts() {
		return nil
	}
	defer t.publish()
	known := t.keyless.byFile
	t.keyless.byFile, t.keyless.live = map[uint64]*rowSet{}, 0
	files := slices.DeleteFunc(slices.Collect(maps.Values(t.contents.data)), func(f *dataFile) bool { return f.HasAllKeys })
	var mu sync.Mutex
	err := inParallel(files, func(f *dataFile) (err error) {
		found := known[f.id]
		if found == nil {
			if found, err = t.keylessIn(f); err != nil {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		t.keyless.byFile[f.id] = found
		t.keyless.live += found.countWithout(&f.deleted)
		return nil
	})
	if err == nil && t.keyless.live > 0 && t.keyless.remedy == "" {
		t.keyless.remedy, err = t.findKeyRemedy()
	}
	return err
}

func (t *table) keylessIn(f *dataFile) (*rowSet, error) {
	schema, err := columnsOf(t.loaded.Schema, rows.KeyColumn)
	if err != nil {
		return nil, err
	}
	found := new(rowSet)
	return found, scanFile(t.ctx, t.loaded, &f.File, schema, func(position int64, row rows.Row) error {
		if row[0].IsNull() {
			found.add(position)
		}
		return nil
	})
}

// checkKeyless returns an error if the next commit could double a row. Otherwise, it returns that commit's ledger.NeedsKeys.
func (t *table) checkKeyless() (needsKeys bool, _ error) {
	if t.changes.truncates {
		return true, nil
	}
	if err := t.advanceContents(); err != nil {
		return false, err
	}
	if err := t.countKeyless(); err != nil || t.keyless.live == 0 {
		return true, err
	}
	needsKeys = t.ledger.NeedsKeys || t.ledger.Commit == 0
	if !needsKeys || len(t.changes.byKey) == 0 {
		return needsKeys, nil
	}
	return false, t.stop(&host.TableStop{
		Reason: fmt.Sprintf("another engine has given it %s without a %s, which upserts cannot find (%s, and restart the connector)",
			t.keyless.count(), rows.KeyColumn, t.keyless.advice()),
		Event: fmt.Sprint("rows without keys after commit ", t.ledger.Commit),
		Risk:  "an update doubles such a row, and a deletion leaves it",
	})
}

func (t *table) keylessWarning() string {
	return fmt.Sprintf("another engine has given the table %s %s without a %s, which upserts can neither replace nor delete; "+
		"delete those that are outdated, and %s", t.name, t.keyless.count(), rows.KeyColumn, t.keyless.advice())
}

func (k keylessRows) count() string { return diagnose.Count(int(k.live), "row") }

func (k keylessRows) advice() string {
	if k.remedy == "" {
		return "set that column to the text of each row's record key"
	}
	return k.remedy
}

// findKeyRemedy learns from one of the sink's own rows how a key follows from the columns. It returns "" if there is no such row.
func (t *table) findKeyRemedy() (remedy string, _ error) {
	for _, c := range t.changes.inOrder {
		if c.row != nil {
			row, _ := rows.Unpack(nil, c.row)
			return t.keyRemedy(row), nil
		}
	}
	for _, f := range t.contents.data {
		if keyless := t.keyless.byFile[f.id]; keyless != nil && keyless.count == f.Rows {
			continue
		}
		err := scanFile(t.ctx, t.loaded, &f.File, t.schema, func(_ int64, row rows.Row) error {
			if remedy = t.keyRemedy(row); remedy != "" {
				return io.EOF
			}
			return nil
		})
		if remedy != "" && errors.Is(err, io.EOF) {
			err = nil
		}
		return remedy, err
	}
	return "", nil
}

// keyRemedy says how to fill in keys like that of a row. It returns "" if the row has none.
func (t *table) keyRemedy(row rows.Row) string {
	at, end := cells(row, t.schema, rows.KeyColumn)
	if at == end || row[at].IsNull() {
		return ""
	}
	key := string(row[at].ByteArray())
	fields, isObject := keyFields(key, t.schema)
	if !isObject {
		return fmt.Sprintf("set that column to the text of each row's record key, such as %.100q", key)
	}
	name := append(strings.Split(t.loaded.Name.Namespace, "."), t.loaded.Name.Table)
	return fmt.Sprintf(`fill in the keys in Spark with "UPDATE %s SET %s = to_json(struct(%s)) WHERE %[2]s IS NULL"`,
		sparkNames(name, "."), rows.KeyColumn, sparkNames(fields, ", "))
}

// keyFields returns the names in a key, if Spark's to_json makes such a key of the columns with those names.
func keyFields(key string, schema *rows.Schema) (names []string, ok bool) {
	decoder := json.NewDecoder(strings.NewReader(key))
	if start, _ := decoder.Token(); start != json.Delim('{') {
		return nil, false
	}
	var members []string
	for decoder.More() {
		token, _ := decoder.Token()
		name, _ := token.(string)
		var value json.RawMessage
		i := schema.Index(name)
		if decoder.Decode(&value) != nil || i < 0 {
			return nil, false
		}
		kind, isText := schema.Columns[i].Type.Kind, value[0] == '"'
		if isSameJSON := isText && kind == rows.String || !isText && (kind == rows.Int || kind == rows.Long); !isSameJSON {
			return nil, false
		}
		names = append(names, name)
		members = append(members, fmt.Sprintf("%q:%s", name, value))
	}
	return names, len(names) > 0 && key == "{"+strings.Join(members, ",")+"}"
}

func sparkNames(names []string, separator string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	return strings.Join(quoted, separator)
}
