package flink

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The formats of keys and values.
const (
	JSON         = "json"
	Avro         = "avro-confluent"
	Raw          = "raw"
	debeziumJSON = "debezium-json"
	debeziumAvro = "debezium-avro-confluent"
)

// harmless has the options of a table that change no record, or whose promise Gregor keeps anyway. A dot at the end makes a prefix.
var harmless = strings.Fields(`properties. sink.delivery-guarantee sink.semantic sink.transactional-id-prefix sink.transaction-naming-strategy
	sink.parallelism sink.buffer-flush. scan.parallelism scan.topic-partition-discovery.interval scan.watermark.alignment.
	scan.watermark.emit.strategy`)

// harmlessInFormats has such options of a format, without its name.
var harmlessInFormats = strings.Fields(`map-null-key. basic-auth. bearer-auth. ssl. properties.`)

// The options of the formats of JSON that remedies name.
const (
	ignoreOption   = "ignore-parse-errors"
	missingOption  = "fail-on-missing-field"
	schemaOption   = "schema-include"
	standardOption = "timestamp-format.standard"
)

// fixed has the options, of a table or of a format, that Gregor can honour only with one value.
var fixed = map[string]string{
	"properties.isolation.level": "read_committed", "sink.partitioner": "default",
	missingOption: "false", "encode.ignore-null-fields": "false", "charset": "UTF-8", "endianness": "big-endian",
}

// withCode has the properties that name Java classes which change or place records.
var withCode = []string{"properties.partitioner.class", "properties.interceptor.classes"}

func isAmong(key string, list []string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		return key == entry || strings.HasSuffix(entry, ".") && strings.HasPrefix(key, entry)
	})
}

func unsupported(o syntax.Option) *syntax.Error {
	return syntax.Errorf(o.Span, "the option %s is not supported", value.QuoteText(o.Key))
}

// choose returns an option's value, which must be one of some.
func choose(o syntax.Option, supported ...string) string {
	var quoted []string
	for _, one := range supported {
		if strings.EqualFold(one, o.Value) {
			return one
		}
		quoted = append(quoted, value.QuoteText(one))
	}
	panic(syntax.Errorf(o.Span, "%s = %s is not supported", value.QuoteText(o.Key), value.QuoteText(o.Value)).
		Try("Gregor has %s", strings.Join(quoted, ", ")))
}

func (t *Table) setOptions() {
	var others []syntax.Option // the topic and the formats must be known for these
	for _, o := range t.Written.Options {
		switch o.Key {
		case syntax.ConnectorOption:
			t.IsUpsert = choose(o, "kafka", "upsert-kafka") == "upsert-kafka"
		case "format", "value.format":
			t.Value = Part{Format: choose(o, JSON, Avro, Raw, debeziumJSON, debeziumAvro), option: o}
			t.Value.readsTree = t.Value.Format == debeziumJSON
		case "topic":
			t.Topic = o.Value
			others = append(others, o)
		case "key.format":
			t.Key = Part{Format: choose(o, JSON, Avro, Raw), option: o, isKey: true}
		default:
			others = append(others, o)
		}
	}
	for _, o := range others {
		t.setOption(o)
	}
	if t.Topic == "" || t.Value.Format == "" {
		panic(syntax.Errorf(t.Written.Table.Span, "%s needs the options 'topic' and 'format'", t.Name()))
	}
	t.checkStart()
}

func (t *Table) setOption(o syntax.Option) {
	switch {
	case o.Key == "topic-pattern", o.Key == "topic" && strings.Contains(o.Value, ";"):
		panic(syntax.Errorf(o.Span, "a table with several topics is not supported").Try("declare one for each, and combine them with UNION ALL"))
	case o.Key == "topic":
	case o.Key == "properties.bootstrap.servers":
		t.Brokers, t.unused = append(t.Brokers, o), append(t.unused, o)
	case o.Key == "key.fields" && !t.IsUpsert:
		t.keyFields = nil
		for name := range strings.SplitSeq(o.Value, ";") {
			t.keyFields = append(t.keyFields, syntax.Name{Span: o.Span, Text: strings.TrimSpace(name)})
		}
	case o.Key == "key.fields-prefix":
		t.keyPrefix = o.Value
	case o.Key == "value.fields-include":
		t.exceptKey = choose(o, "ALL", "EXCEPT_KEY") == "EXCEPT_KEY"
	case o.Key == "scan.bounded.mode":
		if choose(o, "unbounded", "latest-offset") != "unbounded" {
			t.bounded = &o
		}
	case o.Key == "scan.watermark.idle-timeout":
		var err error
		if t.IdleTimeout, err = timetext.ParseDuration(o.Value); err != nil || t.IdleTimeout < 0 {
			panic(syntax.Errorf(o.Span, "invalid duration"))
		}
	case t.Start.setOption(o), t.setFormatOption(o):
	case fixed[o.Key] != "":
		choose(o, fixed[o.Key])
	case isAmong(o.Key, harmless) && !slices.Contains(withCode, o.Key):
		t.unused = append(t.unused, o)
	default:
		panic(unsupported(o))
	}
}

// setFormatOption reports false unless an option begins with one of the table's formats.
func (t *Table) setFormatOption(o syntax.Option) bool {
	part, subject := &t.Value, t.Topic+"-value"
	rest, isOfKey := strings.CutPrefix(o.Key, "key.")
	if isOfKey {
		part, subject = &t.Key, t.Topic+"-key"
	}
	name, isOwn := strings.CutPrefix(strings.TrimPrefix(rest, "value."), part.Format+".")
	switch {
	case !isOwn:
		return false
	case name == standardOption:
		part.IsISO = choose(o, "SQL", "ISO-8601") == "ISO-8601"
	case name == "encode.decimal-as-plain-number":
		part.hasPlainDecimals = choose(o, "true", "false") == "true"
	case name == ignoreOption:
		part.IgnoresErrors = choose(o, "true", "false") == "true"
	case name == missingOption && part.Format == JSON:
		part.FailsOnMissing = choose(o, "true", "false") == "true"
	case name == "decode.json-parser.enabled":
		part.readsTree = choose(o, "true", "false") == "false" || part.Format == debeziumJSON
	case name == schemaOption:
		part.IncludesSchema = choose(o, "true", "false") == "true"
	case name == "url", name == "schema-registry.url":
		t.Registries, t.unused = append(t.Registries, o), append(t.unused, o)
	case name == "subject", name == "schema-registry.subject":
		choose(o, subject)
	case fixed[name] != "":
		choose(o, fixed[name])
	case isAmong(name, harmlessInFormats):
		t.unused = append(t.unused, o)
	default:
		panic(unsupported(o))
	}
	if part.IgnoresErrors && part.FailsOnMissing {
		panic(syntax.Errorf(o.Span, "the options '%s' and '%s' contradict each other", ignoreOption, missingOption))
	}
	return true
}

// tunings has the settings of Flink's own runtime, which change no result.
var tunings = strings.Fields(`parallelism.default execution.checkpointing. state.backend state.backend. state.checkpoints. state.checkpoint-storage
	state.savepoints.dir restart-strategy restart-strategy. table.exec.mini-batch. table.optimizer. table.exec.resource. table.exec.sink.upsert-materialize
	table.exec.sink.keyed-shuffle sql-client. taskmanager. jobmanager. pipeline.object-reuse pipeline.operator-chaining pipeline.operator-chaining.
	pipeline.max-parallelism pipeline.auto-watermark-interval table.dynamic-table-options.enabled`)

var fixedSettings = map[string]string{"execution.runtime-mode": "streaming", "table.dml-sync": "false", "table.sql-dialect": "default"}

// IsTuning reports whether a setting is one of Flink's that Gregor can do without.
func IsTuning(o syntax.Option) bool {
	if only, isFixed := fixedSettings[o.Key]; isFixed {
		return choose(o, only) == only
	}
	return isAmong(o.Key, tunings)
}
