//go:build integration

package roundtrip

import (
	"fmt"
	"strings"
)

// variation is a part of the configurations of a source and a sink. Settings have the form NAME=VALUE, with spaces between them.
type variation struct {
	name, source, sink string
	prefix             string // of the table's columns
	abandons           string // later settings, with which the source no longer feeds the table
	hidesSecret        bool   // the user wants that column empty or gone
	hasOtherTable      bool   // with some of the same keys
	hasCustomKey       bool   // the table has a column "kind", with one value
	fails              bool   // a transformation rejects the records, and its error has no remedy

	react func(*upsertTrip) // replaces judgeAndRemedy
}

// transforms returns the settings for some transformations, each of which is a type and its options.
func transforms(steps ...string) string {
	var aliases, settings []string
	for i, step := range steps {
		aliases = append(aliases, fmt.Sprint("t", i))
		for option := range strings.FieldsSeq("type=" + step) {
			settings = append(settings, "transforms."+aliases[i]+"."+option)
		}
	}
	return fmt.Sprintf(" transforms=%s %s ", strings.Join(aliases, ","), strings.Join(settings, " "))
}

const (
	unwrap       = "ExtractNewRecordState"
	unwrapWith   = unwrap + " delete.tombstone.handling.mode="
	hideSecret   = "ReplaceField$Value exclude=secret"
	tombstones   = "predicates=gone predicates.gone.type=RecordIsTombstone"
	onlyRows     = " predicate=gone negate=true"
	noTombstones = "tombstones.on.delete=false"
	tolerant     = "errors.tolerance=all"
	documents    = "publish.full.document.only=true "
)

// format has the same converter on both sides. Only the source has the options.
func format(class string, options ...string) variation {
	v := variation{name: class, source: "key.converter=" + class + " value.converter=" + class, sink: "value.converter=" + class}
	for _, option := range options {
		v.source += " value.converter." + option
	}
	return v
}

var soundFormats = []variation{
	{name: "plain JSON"}, format("Json"), format("Avro"), format("Protobuf"), format("JsonSchema"),
}

var lossyFormats = []variation{
	{name: "nameless Protobuf", source: "value.converter=Protobuf value.converter.connect.meta.data=false", sink: "value.converter=Protobuf"},
	{name: "schemas read as plain JSON", source: "value.converter=Json"},
}

var opaqueFormats = []variation{
	{name: "text", source: "value.converter=String", sink: "value.converter=String"},
	{name: "bytes", source: "value.converter=Avro", sink: "value.converter=ByteArray"},
}

var usualVariations = []variation{{name: "events"}, {name: "rows", source: transforms(unwrap)}}

var sqlVariations = []variation{
	{name: "no tombstones", source: noTombstones},
	{name: "no deletions", source: "skipped.operations=d,t"},
	{name: "no updates", source: "skipped.operations=u,t"},
	{name: "drop", source: transforms(unwrapWith + "drop")},
	{name: "rewrite", source: transforms(unwrapWith + "rewrite")},
	{name: "rewrite with tombstone", source: transforms(unwrapWith + "rewrite-with-tombstone")},
	{name: "rewrite with no tombstone", source: noTombstones + transforms(unwrapWith+"rewrite-with-tombstone")},
	{name: "delete to tombstone", source: noTombstones + transforms(unwrapWith+"delete-to-tombstone add.fields=op,db,table")},
	{name: "old options keep", source: transforms(unwrap + " drop.tombstones=false")},
	{name: "old options drop", source: transforms(unwrap + " drop.tombstones=true")},
	{name: "sink unwraps", sink: transforms(unwrap)},
	{name: "sink drops", sink: transforms(unwrapWith + "drop")},
	{name: "both unwrap", source: transforms(unwrap), sink: transforms(unwrap)},
	{name: "filtered events", source: tombstones + transforms("Filter predicate=gone")},
	{name: "filtered rows", source: tombstones + transforms(unwrap, "Filter predicate=gone")},
	{name: "extracted", source: transforms("ExtractField$Value field=after")},
	{name: "flattened", sink: transforms("Flatten$Value delimiter=_"), prefix: "after_"},
	{name: "hoisted", sink: transforms("HoistField$Value field=event")},
	{name: "renamed envelope", sink: transforms("SetSchemaMetadata$Value schema.name=other")},
	{name: "smaller envelope", source: transforms("ReplaceField$Value exclude=before")},
	{name: "sink hides in envelope", sink: transforms(hideSecret, "InsertField$Value topic.field=origin"), hidesSecret: true},
	{name: "source hides in envelope", source: transforms(hideSecret), hidesSecret: true},
	{name: "hidden", sink: transforms(unwrap, hideSecret), hidesSecret: true},
	{name: "cast", source: transforms(unwrap, "Cast$Value spec=id:int64")},
	{name: "masked", source: tolerant + transforms(unwrap, "MaskField$Value fields=secret"), hidesSecret: true},
	{name: "header", sink: tolerant + transforms(unwrap, "HeaderFrom$Value fields=id headers=id operation=copy")},
	{name: "key from value", sink: tombstones + transforms(unwrap, "ValueToKey fields=id"+onlyRows)},
	{name: "key from envelope", source: transforms("ValueToKey fields=id"), fails: true},
	{name: "other key", source: "key.converter= " + tombstones + transforms(unwrap, "ValueToKey fields=secret"+onlyRows)},
	{name: "loose custom key", source: "message.key.columns=.*items:kind", hasCustomKey: true},
	{name: "unique custom key", source: "message.key.columns=.*items:id", hasCustomKey: true},
	{name: "plain key", sink: transforms("ExtractField$Key field=id", "Cast$Key spec=string")},
	{name: "reshaped key",
		source: transforms("ReplaceField$Key renames=id:n", "HoistField$Key field=k", "Flatten$Key delimiter=_")},
	{name: "masked key", source: transforms("MaskField$Key fields=id")},
	{name: "growing key", sink: transforms("InsertField$Key offset.field=at")},
	{name: "mixed", source: transforms("RegexRouter regex=(.*)others replacement=$1items"), hasOtherTable: true},
	{name: "routed", source: transforms("RegexRouter regex=(.*)[.].*[.]items replacement=$1.items")},
	{name: "renamed with no deletions",
		source: "skipped.operations=d,t" + transforms("RegexRouter regex=(.*)[.]items replacement=$1_items")},
	{name: "abandoned by list", abandons: "table.exclude.list=TABLE"},
	{name: "abandoned by map", abandons: `topic.table.map={"TABLE":"elsewhere"}`},
}

func typedDocuments(class string) variation {
	v := format(class)
	v.source += " output.format.key=schema output.format.value=schema"
	return v
}

var mongoFormats = []variation{
	{name: "text"}, typedDocuments("Json"), typedDocuments("Avro"), typedDocuments("Protobuf"), typedDocuments("JsonSchema"),
}

var mongoVariations = []variation{
	{name: "documents", source: documents},
	{name: "no tombstones", source: documents + "publish.full.document.only.tombstone.on.delete=false"},
	{name: "events"},
	{name: "events with documents", source: "change.stream.full.document=updateLookup"},
	{name: "keys of events", source: documents + "change.stream.document.key.as.key=false"},
	{name: "matched documents", source: documents + `pipeline=[{"$match":{"fullDocument.name":{"$exists":true}}}]`},
	{name: "matched operations",
		source: documents + `pipeline=[{"$match":{"operationType":{"$in":["insert","update","replace","delete"]}}}]`},
	{name: "unmatched updates", source: documents + `pipeline=[{"$match":{"operationType":{"$in":["insert","delete"]}}}]`},
	{name: "updated out of the match", source: documents + `pipeline=[{"$match":{"fullDocument.name":{"$ne":"updated"}}}]`},
	{name: "filtered", source: documents + tombstones + transforms("Filter predicate=gone")},
	{name: "unwrapped", source: documents, sink: transforms(unwrap)},
	{name: "hidden", source: documents, sink: transforms(hideSecret), hidesSecret: true},
	{name: "masked", source: documents, sink: tolerant + transforms("MaskField$Value fields=secret"), hidesSecret: true},
	{name: "accepted match", react: accepting("filtered-rows"), source: documents +
		`pipeline=[{"$match":{"fullDocument.name":{"$ne":"updated"}}}]`},
}

// cross gives each variation each format. Without the flag -matrix, the formats take turns instead.
func cross(group string, formats, variations []variation) (all []variation) {
	for i, v := range variations {
		for j, f := range formats {
			if turns := min(len(formats), len(variations)); *wholeMatrix || i%turns == j%turns {
				both := v
				both.name = group + "/" + f.name + "/" + v.name
				both.source, both.sink = f.source+" "+v.source, f.sink+" "+v.sink
				all = append(all, both)
			}
		}
	}
	return all
}
