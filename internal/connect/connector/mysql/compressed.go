package mysql

import (
	"bytes"
	"compress/flate"
	"compress/zlib"
	"fmt"
	"io"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// MariaDB's COMPRESSED columns have their own type codes, which the binary log library does not know. The log describes
// and stores them like the plain types, so the connector gives the library the plain codes, and decompresses the values.

const compressedBlob, compressedVarchar = 140, 141

// typeCodes returns the part of a TABLE_MAP_EVENT that has the type of each column, or nil if the event is invalid.
func typeCodes(event []byte) []byte {
	at := replication.EventHeaderSize + 8 // after the table ID and the flags
	for range 2 {                         // the names of the database and the table, each with a length and a final zero
		if at >= len(event) {
			return nil
		}
		at += int(event[at]) + 2
	}
	if at+3 > len(event) || event[at] > 0xfc { // a table has at most 4,096 columns
		return nil
	}
	count, _, size := mysql.LengthEncodedInt(event[at:])
	if at += size; at+int(count) > len(event) {
		return nil
	}
	return event[at : at+int(count)]
}

func isCompressed(code byte) bool { return code == compressedBlob || code == compressedVarchar }

// withPlainTypes returns a TABLE_MAP_EVENT without the codes of compressed types. It does not change its argument.
func withPlainTypes(event []byte) []byte {
	for i, code := range typeCodes(event) {
		if isCompressed(code) {
			event = bytes.Clone(event)
			typeCodes(event)[i] = map[byte]byte{compressedBlob: mysql.MYSQL_TYPE_BLOB, compressedVarchar: mysql.MYSQL_TYPE_VARCHAR}[code]
		}
	}
	return event
}

// decompress returns the value of a compressed column. Its first byte is 0 if the rest is not compressed. Otherwise, the
// upper four bits name the method, the next bit says that zlib's header is missing, and the last three bits are the size
// of the original length, which follows.
func decompress(stored []byte) (value []byte, err error) {
	if len(stored) == 0 || stored[0] == 0 {
		return stored[min(1, len(stored)):], nil
	}
	header := stored[0]
	if header>>4 != 8 {
		return nil, fmt.Errorf("unknown compression method %d", header>>4)
	}
	data := bytes.NewReader(stored[min(1+int(header&7), len(stored)):])
	var reader io.Reader
	if header&8 != 0 {
		reader = flate.NewReader(data)
	} else if reader, err = zlib.NewReader(data); err != nil {
		return nil, err
	}
	return io.ReadAll(reader)
}
