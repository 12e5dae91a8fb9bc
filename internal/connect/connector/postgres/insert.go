package postgres

import (
	"encoding/binary"

	"github.com/jackc/pglogrepl"
)

// parseInsert parses an insert message of the pgoutput protocol. It returns nil for any other message, and for a
// malformed insert message. The column values point into data.
//
// pglogrepl.Parse does the same, but copies each value byte by byte. That took an eighth of the connector's CPU time.
func parseInsert(data []byte) *pglogrepl.InsertMessage {
	const header = 8 // 'I', the relation id, 'N', the number of columns
	if len(data) < header || data[0] != 'I' || data[5] != 'N' {
		return nil
	}
	count, rest := binary.BigEndian.Uint16(data[6:]), data[header:]
	columns := make([]pglogrepl.TupleDataColumn, count)
	tuple := &pglogrepl.TupleData{ColumnNum: count, Columns: make([]*pglogrepl.TupleDataColumn, count)}
	for i := range columns {
		if len(rest) == 0 {
			return nil
		}
		c := &columns[i]
		tuple.Columns[i], c.DataType, rest = c, rest[0], rest[1:]
		if c.DataType == pglogrepl.TupleDataTypeNull || c.DataType == pglogrepl.TupleDataTypeToast {
			continue
		}
		if len(rest) < 4 || int64(binary.BigEndian.Uint32(rest)) > int64(len(rest)-4) {
			return nil
		}
		c.Length, rest = binary.BigEndian.Uint32(rest), rest[4:]
		c.Data, rest = rest[:c.Length], rest[c.Length:]
	}
	return &pglogrepl.InsertMessage{RelationID: binary.BigEndian.Uint32(data[1:]), Tuple: tuple}
}
