package iceberg

import (
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// The ids of the fields of a manifest list.
const (
	manifestPath          = 500
	manifestLength        = 501
	manifestSpec          = 502
	manifestSnapshot      = 503
	manifestAddedFiles    = 504
	manifestExistingFiles = 505
	manifestDeletedFiles  = 506
	manifestPartitions    = 507
	manifestAddedRows     = 512
	manifestExistingRows  = 513
	manifestDeletedRows   = 514
	manifestSequence      = 515
	manifestMinSequence   = 516
	manifestContent       = 517

	rangeHasNull = 509
	rangeLower   = 510
	rangeUpper   = 511
	rangeHasNaN  = 518
)

// The ids of the fields of a manifest.
const (
	entryStatus       = 0
	entrySnapshot     = 1
	entryFile         = 2
	entrySequence     = 3
	entryFileSequence = 4

	filePath         = 100
	fileFormat       = 101
	filePartition    = 102
	fileRows         = 103
	fileBytes        = 104
	fileSplitOffsets = 132
	fileContent      = 134
)

// The values of entryStatus.
const (
	statusExisting int64 = iota
	statusAdded
	statusDeleted
)

// statistic is a field of a file that maps column ids to values. The id of the value follows that of the key.
type statistic struct{ id, keyID int }

var (
	columnSizes = statistic{108, 117}
	valueCounts = statistic{109, 119}
	nullCounts  = statistic{110, 121}
	nanCounts   = statistic{137, 138}
	lowerBounds = statistic{125, 126}
	upperBounds = statistic{128, 129}
)

func (s statistic) add(file record, column int, value any) {
	pairs, _ := file[s.id].([]any)
	file[s.id] = append(pairs, record{s.keyID: column, s.keyID + 1: value})
}

// of returns the value for a column in a file that was read, or nil.
func (s statistic) of(file record, column int) any {
	pairs, found := file[s.id].(encodedArray)
	if !found {
		return nil
	}
	for _, item := range pairs.items() {
		if pair, ok := item.(record); ok && pair.number(s.keyID) == int64(column) {
			return pair[s.keyID+1]
		}
	}
	return nil
}

func (s statistic) field(name, valueType string) string {
	pair := recordOf(fmt.Sprintf("k%d_v%d", s.keyID, s.keyID+1), required(s.keyID, "key", avroInt), required(s.keyID+1, "value", valueType))
	return optional(s.id, name, `{"type":"array","logicalType":"map","items":`+pair+`}`)
}

const avroBoolean, avroInt, avroLong, avroString, avroBytes = `"boolean"`, `"int"`, `"long"`, `"string"`, `"bytes"`

func required(id int, name, of string) string {
	return fmt.Sprintf(`{"name":%q,"type":%s,"field-id":%d}`, name, of, id)
}

func optional(id int, name, of string) string {
	return fmt.Sprintf(`{"name":%q,"type":["null",%s],"default":null,"field-id":%d}`, name, of, id)
}

func recordOf(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

func arrayOf(id int, of string) string {
	return fmt.Sprintf(`{"type":"array","items":%s,"element-id":%d}`, of, id)
}

var listSchema = sync.OnceValues(func() (avroSchema, error) {
	return newAvroSchema(recordOf("manifest_file",
		required(manifestPath, "manifest_path", avroString),
		required(manifestLength, "manifest_length", avroLong),
		required(manifestSpec, "partition_spec_id", avroInt),
		required(manifestContent, "content", avroInt),
		required(manifestSequence, "sequence_number", avroLong),
		required(manifestMinSequence, "min_sequence_number", avroLong),
		required(manifestSnapshot, "added_snapshot_id", avroLong),
		required(manifestAddedFiles, "added_files_count", avroInt),
		required(manifestExistingFiles, "existing_files_count", avroInt),
		required(manifestDeletedFiles, "deleted_files_count", avroInt),
		required(manifestAddedRows, "added_rows_count", avroLong),
		required(manifestExistingRows, "existing_rows_count", avroLong),
		required(manifestDeletedRows, "deleted_rows_count", avroLong),
		optional(manifestPartitions, "partitions", arrayOf(508, recordOf("r508",
			required(rangeHasNull, "contains_null", avroBoolean),
			optional(rangeHasNaN, "contains_nan", avroBoolean),
			optional(rangeLower, "lower_bound", avroBytes),
			optional(rangeUpper, "upper_bound", avroBytes),
		))),
		optional(519, "key_metadata", avroBytes),
	))
})

// manifestSchema has all fields of version 2, so that the entries of other engines lose nothing in a merge.
func manifestSchema(fields []boundField) (avroSchema, error) {
	partition := make([]string, len(fields))
	for i, f := range fields {
		partition[i] = optional(f.ID, avroName(f.Name), avroTypeOf(f.result, f.ID))
	}
	return newAvroSchema(recordOf("manifest_entry",
		required(entryStatus, "status", avroInt),
		optional(entrySnapshot, "snapshot_id", avroLong),
		optional(entrySequence, "sequence_number", avroLong),
		optional(entryFileSequence, "file_sequence_number", avroLong),
		required(entryFile, "data_file", recordOf("r2",
			required(fileContent, "content", avroInt),
			required(filePath, "file_path", avroString),
			required(fileFormat, "file_format", avroString),
			required(filePartition, "partition", recordOf("r102", partition...)),
			required(fileRows, "record_count", avroLong),
			required(fileBytes, "file_size_in_bytes", avroLong),
			columnSizes.field("column_sizes", avroLong),
			valueCounts.field("value_counts", avroLong),
			nullCounts.field("null_value_counts", avroLong),
			nanCounts.field("nan_value_counts", avroLong),
			lowerBounds.field("lower_bounds", avroBytes),
			upperBounds.field("upper_bounds", avroBytes),
			optional(131, "key_metadata", avroBytes),
			optional(fileSplitOffsets, "split_offsets", arrayOf(133, avroLong)),
			optional(135, "equality_ids", arrayOf(136, avroInt)),
			optional(140, "sort_order_id", avroInt),
			optional(143, "referenced_data_file", avroString),
		)),
	))
}

// avroName escapes the characters that Avro does not allow in a name.
func avroName(name string) string {
	var b strings.Builder
	for i, r := range name {
		isLetter := r == '_' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		isDigit := r >= '0' && r <= '9'
		if isDigit && i == 0 {
			b.WriteByte('_')
		}
		if isLetter || isDigit {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, "_x%X", r)
		}
	}
	return b.String()
}

// avroTypeOf returns the type for the partition field with that id.
func avroTypeOf(t rows.Type, id int) string {
	fixed := func(size int, more string) string {
		return fmt.Sprintf(`{"type":"fixed","name":"fixed_%d","size":%d%s}`, id, size, more)
	}
	switch t.Kind {
	case rows.Date:
		return `{"type":"int","logicalType":"date"}`
	case rows.Time:
		return `{"type":"long","logicalType":"time-micros"}`
	case rows.Timestamp, rows.ZonedTimestamp:
		return fmt.Sprintf(`{"type":"long","logicalType":"timestamp-micros","adjust-to-utc":%t}`, t.Kind == rows.ZonedTimestamp)
	case rows.Decimal:
		bits := float64(t.Precision)*math.Log2(10) + 1
		return fixed(int(math.Ceil(bits/8)), fmt.Sprintf(`,"logicalType":"decimal","precision":%d,"scale":%d`, t.Precision, t.Scale))
	case rows.UUID:
		return fixed(16, `,"logicalType":"uuid"`)
	case rows.Fixed:
		return fixed(t.Length, "")
	case rows.Binary:
		return avroBytes
	}
	return `"` + t.String() + `"`
}
