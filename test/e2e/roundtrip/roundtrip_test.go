//go:build integration

// Package roundtrip sends generated tables through a source, a converter and the JDBC sink, and lets the database compare
// each copy with its original. A row may differ only if an error names the row and the field, and the documentation
// lists the reason.
//
//	test/integration -v ./test/e2e/roundtrip -tables 2000 -seed 7
package roundtrip

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

var (
	count = flag.Int("tables", 100, "the number of tables per database that go through change data capture; a quarter as many go through the JDBC source")
	seed  = flag.Uint64("seed", 1, "the seed for the tables and the settings")
)

const (
	// largestGroup is the number of tables that share a database, a broker and a source.
	largestGroup = 100
	// groupsAtOnce is how many groups run at a time on each server. A group spends much of its time waiting.
	groupsAtOnce = 3
)

func TestPostgreSQL(t *testing.T) { t.Parallel(); run(t, startPostgres(t), *count) }
func TestMariaDB(t *testing.T)    { t.Parallel(); run(t, startMariaDB(t), *count) }

// TestMySQL has half as many tables, because MySQL creates them slowly. Fifty still have every type.
func TestMySQL(t *testing.T) { t.Parallel(); run(t, startMySQL(t), *count/2) }

func run(t *testing.T, s server, count int) {
	results := map[bool]*tally{false: {}, true: {}}
	var running sync.WaitGroup
	slots := make(chan struct{}, groupsAtOnce)
	for _, g := range slices.Concat(plan(s, false, count), plan(s, true, count/4)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(g.name, func(t *testing.T) { g.run(t, results[g.polled]) })
		})
	}
	running.Wait()
	results[false].report(t, "change data capture")
	results[true].report(t, "JDBC source")
}

// converter is a converter with its options.
type converter struct {
	class   string
	options map[string]string
}

var converters = []converter{
	{"JsonConverter", map[string]string{"schemas.enable": "true"}},
	{"AvroConverter", nil},
	{"ProtobufConverter", nil},
	{"JsonSchemaConverter", nil},
	{"JsonConverter", map[string]string{"schemas.enable": "false"}},
}

// group is a set of tables, and the settings that they share.
type group struct {
	server
	name      string // also the name of the database
	polled    bool   // the source is the JDBC source
	converter converter
	lossless  bool   // the source has the options that carry rare values
	latin     bool   // the database's encoding is Latin-1
	viaRoot   bool   // a partitioned table has one topic
	zone      string // the database's default time zone
	ownZone   string // db.timezone
	batchSize int
	tables    []*table
}

// table is a generated table, and how it is copied.
type table struct {
	*tables.Table
	mode   string   // an insert.mode, or "create" for upserts with auto.create
	asText []string // the columns in column.text.list
}

var zones = []string{"Europe/Berlin", "UTC", "America/St_Johns", "Pacific/Kiritimati"}

// plan divides tables into groups. The converters take turns. The other settings take turns in a random order, so that
// even five groups have each of them.
func plan(s server, polled bool, count int) (groups []*group) {
	random := rand.New(rand.NewPCG(*seed, uint64(count)))
	size := min(largestGroup, (count+len(converters)-1)/len(converters))
	var turns [5][]int
	for first := 0; first < count; first += size {
		i := len(groups) % len(converters)
		if i == 0 {
			for setting := range turns {
				turns[setting] = random.Perm(len(converters))
			}
		}
		g := &group{
			server: s, name: fmt.Sprintf("%s%d", map[bool]string{false: "captured", true: "polled"}[polled], len(groups)), polled: polled, converter: converters[i],
			lossless: (turns[0][i] == 0) != polled, latin: turns[1][i] == 0, viaRoot: turns[2][i]%2 == 0, batchSize: []int{3000, 3000, 3000, 7, 3000}[turns[2][i]],
			zone: zones[turns[3][i]%len(zones)], ownZone: zones[turns[4][i]%len(zones)],
		}
		options := tables.Options{Database: s.database(), Seed: *seed, First: first, Count: min(size, count-first)}
		if g.latin && s.database() == tables.PostgreSQL {
			options.Without = []tables.Trait{tables.Unicode}
		}
		if g.lossless && g.strictNames() {
			options.Without = append(options.Without, tables.OddName)
		}
		if polled && !g.lossless {
			options.Types = fitsConnectTypes(s.database())
		}
		for _, generated := range tables.Generate(options) {
			g.tables = append(g.tables, g.choose(generated, random))
		}
		groups = append(groups, g)
	}
	return groups
}

// strictNames reports whether the converter allows only letters, digits and "_" in the names of fields.
func (g *group) strictNames() bool {
	return g.converter.class == "AvroConverter" || g.converter.class == "ProtobufConverter"
}

// fitsConnectTypes leaves out the types whose ordinary values have microseconds or are longer than a day.
func fitsConnectTypes(d tables.Database) func(tables.Type) bool {
	unfit := []string{"time", "timestamp", "timestamptz"}
	if d != tables.PostgreSQL {
		unfit = []string{"time", "time(2)", "time(3)", "time(6)", "datetime(6)", "timestamp(6)"}
	}
	return func(t tables.Type) bool { return !slices.Contains(unfit, t.SQL) }
}

// choose decides how a table is copied.
func (g *group) choose(generated *tables.Table, random *rand.Rand) *table {
	t := &table{Table: generated, mode: []string{"upsert", "upsert", "upsert", "insert", "update", "create"}[random.IntN(6)]}
	needText := []tables.Trait{tables.ZeroDate} // Debezium's format has no other way to keep it
	if g.lossless {
		needText = append(needText, tables.LastDate, tables.VaryingBits, tables.PartialDate)
	}
	if g.lossless || random.IntN(2) == 0 { // every array type has these, and they hide the other values of their rows
		needText = append(needText, tables.Multidimensional, tables.LowerBound)
	}
	// Protobuf has no null elements, which most generated arrays contain.
	arrays := g.converter.class == "ProtobufConverter" && (g.lossless || random.IntN(10) > 0)
	for _, c := range t.Columns {
		if !g.polled && (t.has(c, needText...) || arrays && c.Array) {
			t.asText = append(t.asText, c.Name)
		}
	}
	switch {
	case g.polled && t.mode != "insert":
		t.mode = "upsert"
	case !g.polled && len(t.Key) == 0:
		t.mode = "insert"
	case t.mode == "create" && (g.lossless || len(t.asText) > 0), // the new columns would be text
		t.mode == "update" && t.Has(tables.KeyChange): // the sink would have to create the row
		t.mode = "upsert"
	}
	if t.mode == "insert" && !g.polled {
		t.Changes = slices.DeleteFunc(t.Changes, func(change string) bool { return !strings.HasPrefix(change, "INSERT") })
	}
	return t
}

// has reports whether a column may have a value with any of the traits.
func (t *table) has(c tables.Column, traits ...tables.Trait) bool {
	return slices.ContainsFunc(c.Values, func(v tables.Value) bool {
		return slices.ContainsFunc(v.Traits, func(trait tables.Trait) bool { return slices.Contains(traits, trait) && t.Has(trait) })
	})
}

// tally counts results.
type tally struct {
	mu                   sync.Mutex
	equal, wrong, partly int            // tables
	rows, refusedRows    int            // of all tables
	reasons              map[string]int // tables, by the reason for refusing some of their rows
}

func (r *tally) add(rows, refused int, reasons []string, wrong bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rows, r.refusedRows = r.rows+rows, r.refusedRows+refused
	switch {
	case wrong:
		r.wrong++
	case len(reasons) > 0:
		r.partly++
	default:
		r.equal++
	}
	if r.reasons == nil {
		r.reasons = map[string]int{}
	}
	for _, reason := range reasons {
		r.reasons[reason]++
	}
}

func (r *tally) report(t *testing.T, source string) {
	text := fmt.Sprintf("%s, seed %d: %d tables equal, %d with refused rows, %d wrong; %d of %d rows refused", source, *seed, r.equal, r.partly, r.wrong, r.refusedRows, r.rows)
	for _, reason := range slices.Sorted(maps.Keys(r.reasons)) {
		text += fmt.Sprintf("\n%5d  %s", r.reasons[reason], reason)
	}
	t.Log(text)
	if r.refusedRows > r.rows/10+50 { // the allowance is for runs with few tables
		t.Errorf("%s: more than a tenth of the rows are refused", source)
	}
}
