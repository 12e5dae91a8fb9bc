package catalog

// This file has the rows of the tables that are not empty.

import (
	"database/sql/driver"
	"hash/fnv"
	"maps"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// The OIDs are PostgreSQL's.
const (
	catalogOID           = 11
	publicOID            = 2200
	informationSchemaOID = 13000
	userOID              = 10 // the session's user is the only role, and owns everything
	databaseOID          = 5
	heapOID              = 2
	tablespaceOID        = 1663
	firstTopicOID        = 16384
	utf8Encoding         = 6
)

// fields has values by the names of their columns.
type fields map[string]any

// row has its own fields, and those that it shares with others. Any other column is false, 0 or NULL.
type row struct {
	own, shared fields
	id          int64
}

func (r row) get(c column) driver.Value {
	v, isSet := r.own[c.name]
	if !isSet {
		v, isSet = r.shared[c.name]
	}
	switch {
	case isSet:
		return stored(v)
	case c.kind == "char":
		return ""
	case c.kind == "bool", c.kind.family() == "numeric":
		return int64(0)
	}
	return nil
}

func rowsWith(shared fields, all ...fields) (rows []row) {
	for _, own := range all {
		rows = append(rows, row{own: own, shared: shared})
	}
	return rows
}

func constantRows(shared fields, all ...fields) func(*run) []row {
	return func(*run) []row { return rowsWith(shared, all...) }
}

// rowSources is by the names of tables in pg_catalog.
func rowSources() map[string]func(*run) []row {
	return map[string]func(*run) []row{
		"pg_class":     (*run).classRows,
		"pg_attribute": constantRows(nil), // a cursor asks for those of each relation
		"pg_type":      typeRows,
		"pg_settings":  (*run).settingRows,
		"pg_roles":     (*run).roleRows,
		"pg_namespace": namespaceRows,
		"pg_am":        constantRows(nil, fields{"oid": heapOID, "amname": "heap", "amtype": "t", "amhandler": "heap_tableam_handler"}),
		"pg_tablespace": constantRows(nil,
			fields{"oid": tablespaceOID, "spcname": "pg_default", "spcowner": userOID}),
		"pg_database": constantRows(nil,
			fields{"oid": databaseOID, "datname": syntax.Database, "datdba": userOID, "encoding": utf8Encoding, "datlocprovider": "c",
				"datallowconn": true, "datconnlimit": -1, "dattablespace": tablespaceOID, "datcollate": "C", "datctype": "C.UTF-8"}),
		"pg_collation": constantRows(
			fields{"collnamespace": catalogOID, "collowner": userOID, "collisdeterministic": true, "collencoding": -1},
			fields{"oid": 100, "collname": "default", "collprovider": "d"},
			fields{"oid": 950, "collname": "C", "collprovider": "c", "collcollate": "C", "collctype": "C"}),
	}
}

func namespaces() map[string]int64 {
	return map[string]int64{"pg_catalog": catalogOID, "public": publicOID, "information_schema": informationSchemaOID}
}

func namespaceRows(*run) (rows []row) {
	oids := namespaces()
	for _, name := range slices.Sorted(maps.Keys(oids)) {
		rows = append(rows, row{own: fields{"oid": oids[name], "nspname": name, "nspowner": userOID}})
	}
	return rows
}

// relations has the tables of the catalog, and the topics of one user.
type relations struct {
	list   []*table
	byOID  map[int64]*table
	topics map[string]*table
}

// relationsOf derives the OID of a topic from its name, so that all sessions and nodes agree without storing it. If two names give
// the same, the later one takes the next that is free. Clients often read an OID as an int4.
func relationsOf(topics []string) *relations {
	all := &relations{byOID: map[int64]*table{}, topics: map[string]*table{}}
	for _, name := range slices.Sorted(slices.Values(topics)) {
		hash := fnv.New64a()
		hash.Write([]byte(name))
		t := &table{schema: "public", name: name, relkind: "r", oid: firstTopicOID + int64(hash.Sum64()%(math.MaxInt32-1<<20))}
		for all.byOID[t.oid] != nil {
			t.oid++
		}
		all.list, all.byOID[t.oid], all.topics[name] = append(all.list, t), t, t
	}
	for _, t := range builtin().tables {
		all.list, all.byOID[t.oid] = append(all.list, t), t
	}
	return all
}

func (r *run) classRows() (rows []row) {
	oids := namespaces()
	shared := fields{"relowner": userOID, "relam": heapOID, "reltuples": -1.0, "relpersistence": "p", "relispopulated": true,
		"relreplident": "d", "relnatts": nil} // counting the columns would take a sample
	for _, t := range r.all().list {
		rows = append(rows, row{shared: shared,
			own: fields{"oid": t.oid, "relname": t.name, "relnamespace": oids[t.schema], "relkind": t.relkind}})
	}
	return rows
}

func (r *run) attributeRows(t *table) (rows []row) {
	shared := fields{"attrelid": t.oid, "attstattarget": -1, "attcacheoff": -1, "attislocal": true}
	for i, c := range r.columnsOf(t) {
		of := builtin().typeByName[c.kind]
		rows = append(rows, row{id: t.oid<<24 | int64(i), shared: shared, own: fields{"attname": c.name, "attnum": i + 1,
			"atttypid": of.oid, "atttypmod": int64(c.modifier), "attlen": of.length, "attndims": c.kind.isArray(),
			"attbyval": of.isByValue(), "attalign": of.align, "attstorage": of.storage, "attcollation": of.collation}})
	}
	return rows
}

func (t *dataType) isByValue() bool { return t.length > 0 && t.length <= 8 && t.length != 6 }

func typeRows(*run) (rows []row) {
	shared := fields{"typnamespace": catalogOID, "typowner": userOID, "typisdefined": true, "typdelim": ",", "typtypmod": -1}
	for _, t := range builtin().types {
		subscript := "-"
		if t.item != 0 {
			subscript = "array_subscript_handler"
		}
		rows = append(rows, row{shared: shared, own: fields{"oid": t.oid, "typname": string(t.name), "typlen": t.length,
			"typbyval": t.isByValue(), "typtype": t.class, "typcategory": t.category, "typelem": t.item, "typarray": t.array,
			"typalign": t.align, "typstorage": t.storage, "typcollation": t.collation, "typsubscript": subscript,
			"typinput": t.routine + "in", "typoutput": t.routine + "out", "typreceive": t.routine + "recv", "typsend": t.routine + "send"}})
	}
	return rows
}

func (r *run) settingRows() (rows []row) {
	shared := fields{"context": "user", "vartype": "string", "source": "session", "sourceline": nil}
	for _, name := range r.session.SettingNames() {
		rows = append(rows, row{shared: shared, own: fields{"name": name, "setting": r.setting(name)}})
	}
	return rows
}

func (r *run) roleRows() []row {
	return rowsWith(nil, fields{"oid": userOID, "rolname": r.user(), "rolinherit": true, "rolcanlogin": true, "rolconnlimit": -1,
		"rolpassword": "********"})
}

func keywordRows(*run) (rows []row) {
	keywords := builtin().keywords
	for _, word := range slices.Sorted(maps.Keys(keywords)) {
		rows = append(rows, row{own: fields{"word": word, "catcode": keywords[word]}})
	}
	return rows
}
