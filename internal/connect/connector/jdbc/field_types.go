package jdbc

// One record cannot show that a source's column has a new type. An interval for a bigint column can mean that, or that the user has
// chosen a column of microseconds. So the sink remembers the type of the first field that it writes to each column, for as long as
// the column keeps its own type. That pair is right by definition. A field of any other type has been retyped; see retype.go.
//
// The memory must outlast the task, and a copy's table is no place for it. So it is in the notes of the topic's partitions, as short
// hashes. After a crash, these are as old as the offsets, and the task sees the same records again.

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// The lengths of the hashes in a note.
const (
	nameHashLength = 4
	typeHashLength = 2
	pairLength     = nameHashLength + 2*typeHashLength
)

// severalTypes stands for the field's type if two partitions disagree. No hash equals it.
const severalTypes = ".."

// typePair has the hashes of a column's type, and of the family of its first field.
type typePair struct{ column, field string }

// firstTypes has the pairs of a topic, by the hash of the column's name.
type firstTypes map[string]typePair

func shortHash(length int, parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return base64.RawURLEncoding.EncodeToString(sum[:length])[:length]
}

// familyOf returns the same name for all types that one column can hold, if it is wide enough.
func familyOf(s *connect.Schema) string {
	switch logical := debezium.Logical(s); {
	case s == nil:
		return "json"
	case logical == "decimal" || logical == "numeric":
		return "number"
	case logical != "":
		return logical
	}
	switch s.Type {
	case connect.TypeBoolean:
		return "boolean"
	case connect.TypeString:
		return "text"
	case connect.TypeBytes:
		return "bytes"
	case connect.TypeArray:
		return familyOf(s.Items) + "[]"
	case connect.TypeStruct, connect.TypeMap:
		return "json"
	}
	return "number"
}

// isRetyped reports whether a column has had a field of another family. It remembers the first one.
func (f firstTypes) isRetyped(field *connect.Schema, c *column) bool {
	name := shortHash(nameHashLength, c.name, c.table)
	now := typePair{shortHash(typeHashLength, c.dataType, c.delimiter), shortHash(typeHashLength, familyOf(field))}
	if f[name].column != now.column {
		f[name] = now
	}
	return f[name] != now
}

func (f firstTypes) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		text.WriteString(name + f[name].column + f[name].field)
	}
	return text.String()
}

// add takes a result of String.
func (f firstTypes) add(text string) {
	for ; len(text) >= pairLength; text = text[pairLength:] {
		name, hashes := text[:nameHashLength], text[nameHashLength:pairLength]
		noted := typePair{hashes[:typeHashLength], hashes[typeHashLength:]}
		if known, isKnown := f[name]; !isKnown {
			f[name] = noted
		} else if known.column == noted.column && known != noted {
			f[name] = typePair{known.column, severalTypes}
		}
	}
}

func (s *sink) typesOf(r *connect.Record) firstTypes {
	return s.topicTypes(cmp.Or(r.Origin, r.Topic))
}

func (s *sink) topicTypes(topic string) firstTypes {
	if s.types[topic] == nil {
		s.types[topic] = firstTypes{}
	}
	return s.types[topic]
}

// loadTypes reads the notes of the partitions in Put's batch, and returns those partitions.
func (s *sink) loadTypes(count int) map[connect.Partition]bool {
	if s.host.Notes == nil {
		return nil
	}
	partitions := map[connect.Partition]bool{}
	var last connect.Partition
	for i := range count {
		if p := s.host.Notes.Origin(i).Partition; i == 0 || p != last {
			partitions[p], last = true, p
		}
	}
	for p := range partitions {
		s.topicTypes(p.Topic).add(s.offsets.noteOf(p).Types)
	}
	return partitions
}

func (s *sink) storeTypes(partitions map[connect.Partition]bool) {
	for p := range partitions {
		n := s.offsets.noteOf(p)
		if text := s.types[p.Topic].String(); text != n.Types {
			n.Types = text
			s.offsets.writeNote(p, n)
		}
	}
}
