// Package trial finds the ways in which a table of upserts would differ from the table of its source, and the settings that cure
// them. It owns the verdicts on each pair of connectors, and needs only their configurations.
//
// A sink cannot see a deletion that never arrives. A list of the settings that drop one would always be short, because
// transformations, predicates and converters combine freely. So the worker tries it: the source's own code makes the records for
// the life of a sample row, and they pass through the real pipelines of both connectors. What arrives shows the flaws.
//
// The sample needs no database and no registry, so every worker comes to the same result, even while the source is stopped. In
// return, it does not know the real columns. It has those that the transformations ask for.
package trial

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

// side is one of the two connectors between a database and a table.
type side int

const sourceSide, sinkSide side = 0, 1

func (s side) String() string { return [...]string{"source", "sink"}[s] }

// configPair has the configurations of both sides, as the user has given them.
type configPair [2]connect.Config

const (
	placeholderOption = "unavailable.value.placeholder"
	// maxTriedSteps bounds the time of a trial.
	maxTriedSteps = 50
)

// flaw is a way in which a table differs from its source.
type flaw struct {
	name      string // for host.AcceptOption
	text      string
	canRepair bool // a verification's repair corrects the topic
}

// MergedKeys is the name of a flaw that the source's own look at its keys can find too, and MergedKeysText describes it.
const MergedKeys, MergedKeysText = "merged-keys", "different rows can get the same key, and replace each other"

var (
	keepsDeleted   = flaw{"deleted-rows", "deleted rows stay", true}
	storesDeleted  = flaw{"deleted-rows", "deletions become rows", false}
	lacksChanges   = flaw{"skipped-changes", "inserts or updates do not arrive", true}
	keepsTruncated = flaw{"truncated-rows", "a transformation drops the truncations, so their rows stay", true}
	keepsFiltered  = flaw{"filtered-rows", "a row keeps its old values if an update does not pass the filter", false}
	doublesRows    = flaw{"changing-keys", "each change of a row has another key, so it adds a row", false}
	mergesRows     = flaw{MergedKeys, MergedKeysText, false}
	storesEvents   = flaw{"whole-events", "the table gets whole change events instead of their rows", false}
	lacksSchemas   = flaw{"no-schemas", "the rows have no schemas, so times and decimals lose their types", false}
	losesLarge     = flaw{"placeholders", "the source's " + placeholderOption + " overwrites large values", false}
)

// trial sends samples from a source to a table.
type trial struct {
	installed Installed
	sampler   host.Sampler
	isSQL     bool      // the source writes Debezium's events
	isForeign bool      // the source runs elsewhere, and its configuration is that of a sound one
	topics    [2]string // as each side's transformations get it
	accepted  []string
	table     host.SampleTable
	scratch   convert.Scratch
}

// passage is one run of a trial.
type passage struct {
	*trial
	configs   configPair // with defaults
	pipelines [2]*pipeline.Pipeline
	sample    host.Sample
	offset    int64

	flaws         []flaw
	hasNewColumns bool   // the sample lacks them, so the run does not count
	needsRows     []side // these transform envelopes as if they were rows
	choosesKeys   bool   // a transformation makes the key from some fields
}

// run returns an error if the sample proves nothing.
func (t *trial) run(configs configPair) (*passage, error) {
	for {
		p := &passage{trial: t}
		if err := p.prepare(configs); err != nil {
			return nil, err
		}
		if err := p.judge(); !p.hasNewColumns {
			return p, err
		}
	}
}

func (p *passage) prepare(configs configPair) (err error) {
	registry := convert.Registry{Scratch: &p.scratch}
	for i, raw := range configs {
		config, steps := p.installed.withDefaults(raw), transform.Steps(raw)
		if len(steps) > maxTriedSteps {
			return errors.New("too many transformations")
		}
		made, err := pipeline.New(config, registry)
		if err != nil {
			return err
		}
		made.Observe(func(step int, r *connect.Record) { p.observe(side(i), steps[step], r) })
		p.configs[i], p.pipelines[i] = config, made
	}
	if configs[sinkSide]["key.converter"] == "" {
		if err := p.pipelines[sinkSide].UseUpsertKeys(p.configs[sinkSide], registry); err != nil {
			return err
		}
	}
	table := host.SampleTable{Key: p.table.Key}
	isInKey := func(name string) bool { return slices.Contains(table.Key, name) }
	table.Others = slices.DeleteFunc(slices.Clone(p.table.Others), isInKey)
	if len(table.Key) == 0 {
		table.Key = []string{"sample_key"}
	}
	p.sample, err = p.sampler(p.configs[sourceSide], table)
	return err
}

// withDefaults completes a configuration as the worker does, but reads no secrets.
func (o Installed) withDefaults(raw connect.Config) connect.Config {
	config := connect.Config{}
	for key, value := range o.Defaults {
		if converter, _, isOption := strings.Cut(key, ".converter."); !isOption || raw[converter+".converter"] == "" {
			config[key] = value
		}
	}
	maps.Copy(config, raw)
	for _, option := range o.Options(o.Plugin(raw)) {
		if raw[option.Name] == "" && option.Default != "" {
			config[option.Name] = option.Default
		}
	}
	return config
}

// portableName matches the names that all converters allow.
var portableName = regexp.MustCompile(`^[a-zA-Z_]\w*$`)

// observe compares what a transformation looks for with the first record that it gets.
func (p *passage) observe(of side, s transform.Step, r *connect.Record) {
	if p.offset > 1 || p.hasNewColumns {
		return
	}
	present, columns, makesKey := fieldsOf(r.Value), &p.table.Others, s.Name == "ValueToKey"
	if s.Part == "Key" {
		present, columns = fieldsOf(r.Key), &p.table.Key
	}
	if makesKey { // the sink notices if these are not the fields in the keys of deletions
		columns = &p.table.Key
	}
	p.choosesKeys = p.choosesKeys || makesKey || s.Part == "Key" && s.Name == "ExtractField"
	missesRow := of == sinkSide && s.Name == "InsertField" // a source may add to the envelope for other readers
	for _, name := range s.Fields {
		_, isPresent := present[name]
		missesRow = missesRow || !isPresent && s.Name != "ExtractField"
		isNeeded := !isPresent || makesKey && slices.Contains(p.table.Others, name)
		if isNeeded && portableName.MatchString(name) && !slices.Contains(*columns, name) {
			*columns, p.hasNewColumns = append(*columns, name), true
		}
	}
	if missesRow && s.Part == "Value" && debezium.IsEvent(r.Value) {
		text := fmt.Sprintf("the %s's transformation %q acts on the envelope of an event, and not on the columns", of, s.Alias)
		p.report(flaw{name: "envelopes", text: text}, true)
		p.needsRows = append(p.needsRows, of)
	}
}

// fieldsOf returns the top-level fields of a value. Any other value is its own only field.
func fieldsOf(value any) map[string]any {
	switch v := value.(type) {
	case map[string]any:
		return v
	case *connect.Struct:
		fields := map[string]any{}
		for i, f := range v.Schema.Fields {
			fields[f.Name] = v.Values[i]
		}
		return fields
	}
	return map[string]any{"": value}
}

func (p *passage) report(f flaw, isFound bool) {
	if isFound && !slices.Contains(p.accepted, f.name) {
		p.flaws = append(p.flaws, f)
	}
}

// arrival is the last record of a change that reaches the sink.
type arrival struct {
	hasArrived bool
	key        string
	row        any
}

// send passes on the records of a change. It does not matter whether a record is dropped or rejected: it does not arrive.
func (p *passage) send(records []connect.SourceRecord) (last arrival) {
	for _, r := range records {
		p.offset++
		r.Topic = p.topics[sourceSide]
		written, _ := p.pipelines[sourceSide].ToKafka(&r.Record)
		if written == nil {
			continue
		}
		written.Topic, written.Partition = p.topics[sinkSide], 0
		written.Offset, written.Timestamp = p.offset, time.Unix(p.offset, 0)
		if read, _ := p.pipelines[sinkSide].FromKafka(written); read != nil {
			key, _ := rows.KeyText(read.KeySchema, read.Key) // a truncation has none
			last = arrival{true, key, debezium.Unwrap(read.Value)}
		}
	}
	return last
}

func (p *passage) judge() error {
	inserted, other := p.send(p.sample.Insert), p.send(p.sample.OtherInsert)
	updated, deleted, truncated := p.send(p.sample.Update), p.send(p.sample.Delete), p.send(p.sample.Truncate)
	if len(p.sample.Insert) > 0 && !inserted.hasArrived {
		return errors.New("the sample row does not arrive")
	}
	p.report(keepsFiltered, p.sample.Unfiltered != "")
	p.report(lacksChanges, inserted.row == nil || updated.row == nil)
	if inserted.row == nil {
		return nil
	}
	p.report(storesDeleted, deleted.row != nil)
	p.report(keepsDeleted, !deleted.hasArrived || deleted.row == nil && deleted.key != inserted.key)
	p.report(keepsTruncated, len(p.sample.Truncate) > 0 && !truncated.hasArrived)
	p.report(doublesRows, updated.hasArrived && updated.key != inserted.key)
	p.report(mergesRows, other.key == inserted.key)
	p.report(storesEvents, holdsEvent(inserted.row))
	if p.isSQL && !holdsEvent(inserted.row) {
		p.judgeValues(inserted)
	}
	return nil
}

// holdsEvent reports whether a column has the description of a change within it.
func holdsEvent(row any) bool {
	for _, value := range fieldsOf(row) {
		text, _ := rows.KeyText(nil, value)
		if raw, isRaw := value.([]byte); isRaw {
			text = string(raw)
		}
		if value != host.SampleDatabase && strings.Contains(text, host.SampleDatabase) {
			return true
		}
	}
	return false
}

func (p *passage) judgeValues(inserted arrival) {
	_, isPlain := inserted.row.(map[string]any)
	p.report(lacksSchemas, isPlain)
	placeholder := p.configs[sourceSide][placeholderOption]
	p.report(losesLarge, placeholder != "" && placeholder != p.configs[sinkSide][placeholderOption])
}
