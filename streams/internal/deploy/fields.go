package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// This file compares the fields of two formats; see serde.Format for their notation. A format that an earlier release has
// stored has no traits, so a missing trait of the old format proves nothing.

const (
	avroFormat          = "registry-avro"
	jsonSchemaFormat    = "registry-jsonschema"
	protobufFormat      = "protobuf"
	namedProtobufFormat = "registry-protobuf"
)

// fieldDifference accepts that fields are added or removed. Both at once looks like a new name for a field, which would
// be read as zero.
func fieldDifference(old, next manifest.Format) string {
	if difference := unreadableField(old, next); difference != "" {
		return difference
	}
	before, now := comparableFields(old, next)
	oldPaths, newPaths := slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(now))
	removed, added := Without(oldPaths, newPaths), Without(newPaths, oldPaths)
	if len(removed) > 0 && len(added) > 0 {
		return fmt.Sprintf("the field %s is gone and %s is new, so it would start empty", removed[0], added[0])
	}
	return ""
}

// unreadableField says why the next format would fail to read a field of the old one, or misread it. Both have one name.
func unreadableField(old, next manifest.Format) string {
	if was, is := messageOf(old), messageOf(next); was != is {
		return fmt.Sprintf("the message has changed from %s to %s", was, is)
	}
	before, now := comparableFields(old, next)
	for _, path := range slices.Sorted(maps.Keys(now)) {
		written, kept := before[path]
		had := func(trait string) bool { return slices.Contains(old.Traits, path+" "+trait) }
		has := func(trait string) bool { return slices.Contains(next.Traits, path+" "+trait) }
		switch {
		case !kept && has("required"):
			return fmt.Sprintf("the field %s is new and has no default", path)
		case !kept:
		case !canRead(next.Name, written, now[path]):
			return fmt.Sprintf("the field %s has changed from %s to %s", path, written, now[path])
		case had("nullable") && !has("nullable"):
			return fmt.Sprintf("the field %s can no longer be null", path)
		case had("omitted") && !has("omitted") && (has("required") || !has("nullable")):
			return fmt.Sprintf("the field %s was left out when it was zero, and would no longer be read as zero", path)
		case had("repeated") && !has("repeated"):
			return fmt.Sprintf("the field %s is no longer repeated", path)
		}
	}
	return renumberedField(old, next)
}

// renumberedField finds a Protobuf field whose name has moved to another number.
func renumberedField(old, next manifest.Format) string {
	for _, was := range traitsNamed(old, "name") {
		for _, is := range traitsNamed(next, "name") {
			if was.value == is.value && parentOf(was.path) == parentOf(is.path) && was.path != is.path {
				return fmt.Sprintf("the number of the field %s has changed from %s to %s", is.value, was.path[1:], is.path[1:])
			}
		}
	}
	return ""
}

// olderRowDifference says why the next format would misread rows that are older than the last format.
func olderRowDifference(state stateFormat, next manifest.Format) string {
	for i, older := range state.Earlier {
		if older.Name != next.Name {
			continue
		}
		if difference := unreadableField(older, next); difference != "" {
			return difference
		}
		before, now := comparableFields(older, next)
		for _, later := range append(slices.Clone(state.Earlier[i+1:]), state.Value) {
			for _, alias := range traitsNamed(later, "alias") {
				name := parentOf(alias.path) + "." + alias.value
				if before[name] != "" && before[alias.path] == "" && now[alias.path] != "" {
					return fmt.Sprintf("the field %s has lost its alias %s", alias.path, alias.value)
				}
			}
		}
	}
	return ""
}

// returningField returns a field that older rows have and the next format reads, but that the last format has dropped.
func returningField(state stateFormat, next manifest.Format) string {
	last, now := comparableFields(state.Value, next)
	for _, older := range state.Earlier {
		before, _ := comparableFields(older, next)
		for _, path := range slices.Sorted(maps.Keys(now)) {
			if last[path] == "" && before[path] != "" {
				return path
			}
		}
	}
	return ""
}

// comparableFields returns the types of two formats by path. Old fields have the names under which they would be read.
func comparableFields(old, next manifest.Format) (before, now map[string]string) {
	if old.Name == namedProtobufFormat && len(old.Traits) > 0 {
		return typesByNumber(old), typesByNumber(next)
	}
	before, now = fieldTypes(old), fieldTypes(next)
	switch next.Name {
	case namedProtobufFormat: // only the names are known, and these can change freely
		maps.DeleteFunc(before, func(path, _ string) bool { return now[path] == "" })
	case avroFormat:
		applyAliases(before, next)
		fallthrough
	case jsonSchemaFormat: // the fields of a new or removed record do not count on their own
		oldParents, newParents := parentsIn(before), parentsIn(now)
		maps.DeleteFunc(before, func(path, _ string) bool { return !newParents[parentOf(path)] })
		maps.DeleteFunc(now, func(path, _ string) bool { return !oldParents[parentOf(path)] })
	}
	return before, now
}

// fieldTypes returns the types by path. Package json matches names without regard to case.
func fieldTypes(f manifest.Format) map[string]string {
	types := map[string]string{}
	for _, field := range f.Fields {
		space := strings.LastIndexByte(field, ' ')
		if space < 0 || strings.HasPrefix(field, "(") {
			continue
		}
		path := field[:space]
		if !strings.HasPrefix(f.Name, "registry-") {
			path = strings.ToLower(path)
		}
		types[path], _, _ = strings.Cut(field[space+1:], ",")
	}
	return types
}

func typesByNumber(f manifest.Format) map[string]string {
	types := map[string]string{}
	for _, t := range traitsNamed(f, "type") {
		types[t.path] = t.value
	}
	return types
}

// applyAliases renames the fields that a format reads under another name. Outer fields come first among its traits.
func applyAliases(types map[string]string, reader manifest.Format) {
	for _, alias := range traitsNamed(reader, "alias") {
		if types[alias.path] != "" {
			continue
		}
		for path, kind := range maps.Clone(types) {
			rest, found := strings.CutPrefix(path, parentOf(alias.path)+"."+alias.value)
			if found && (rest == "" || rest[0] == '.' || rest[0] == '[') {
				delete(types, path)
				types[alias.path+rest] = kind
			}
		}
	}
}

// valuedTrait is a trait of the form "PATH NAME=VALUE".
type valuedTrait struct{ path, value string }

func traitsNamed(f manifest.Format, name string) (all []valuedTrait) {
	for _, trait := range f.Traits {
		if path, value, found := strings.Cut(trait, " "+name+"="); found {
			all = append(all, valuedTrait{path, value})
		}
	}
	return all
}

// messageOf returns the name of a Protobuf message that is written with a registry, or "".
func messageOf(f manifest.Format) string {
	if f.Name != namedProtobufFormat || len(f.Fields) == 0 {
		return ""
	}
	return strings.TrimPrefix(f.Fields[0], "(message) ")
}

func parentOf(path string) string { return path[:max(0, strings.LastIndexAny(path, ".["))] }

func parentsIn(types map[string]string) map[string]bool {
	parents := map[string]bool{"": true}
	for path := range types {
		parents[parentOf(path)] = true
	}
	return parents
}

// widenings lists, for each encoding, the other types that can hold all values of a type.
var widenings = map[string]map[string][]string{
	"json": {"integer": {"number"}},
	"avro": {
		"integer": {"number"}, "int": {"long", "double", "decimal"}, "long": {"double", "decimal"}, "float": {"double", "decimal"},
		"double": {"decimal"}, "string": {"bytes"},
	},
	"protobuf": {
		"int32": {"int64", "enum"}, "uint32": {"uint64", "int64"}, "sint32": {"sint64"}, "enum": {"int32", "int64"}, "string": {"bytes"},
	},
}

func canRead(format, written, read string) bool {
	if written == read || written == "any" || read == "any" {
		return true
	}
	switch format {
	case "json", jsonSchemaFormat:
		return slices.Contains(widenings["json"][written], read)
	case protobufFormat, namedProtobufFormat:
		return slices.Contains(widenings["protobuf"][written], read)
	case avroFormat:
		return avroCanRead(written, read)
	}
	return false
}

// avroCanRead reports whether each branch of the written union has one that reads it.
func avroCanRead(written, read string) bool {
	for branch := range strings.SplitSeq(written, "|") {
		from := avroFamily(branch)
		readsIt := func(other string) bool {
			to := avroFamily(other)
			return from == to || slices.Contains(widenings["avro"][from], to)
		}
		if !slices.ContainsFunc(strings.Split(read, "|"), readsIt) {
			return false
		}
	}
	return true
}

// avroFamily returns one name for the types that the Avro serde converts into each other.
func avroFamily(name string) string {
	lower := strings.ToLower(name)
	isDebezium := strings.HasPrefix(name, "io.debezium.") || strings.HasPrefix(name, "org.apache.kafka.connect.")
	switch {
	case slices.Contains(avroBasicTypes, name):
		return name
	case name == "uuid":
		return "string"
	case name == "decimal", name == "big-decimal", isDebezium && strings.HasSuffix(lower, "decimal"):
		return "decimal"
	case name == "date", strings.Contains(name, "timestamp-"), isDebezium && strings.HasSuffix(lower, "timestamp"):
		return "timestamp"
	case strings.HasPrefix(name, "time-"), isDebezium && strings.HasSuffix(lower, "duration"):
		return "duration"
	}
	return "named" // a record can change its name
}

// avroBasicTypes are Avro's types without a name, and the kinds of serde.Format.Type.
var avroBasicTypes = []string{"null", "boolean", "int", "long", "float", "double", "string", "bytes", "array", "map",
	"integer", "number", "bool"}
