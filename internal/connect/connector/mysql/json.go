package mysql

// MySQL logs a JSON value in its binary form. The log library converts that to text in its own way: it turns 1.0 into 1, a date
// into a time, and bytes into a string. So the library is told that the column is a BLOB, which has the same layout, and this file
// prints the document as the server does, without the spaces.

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

var errInvalidJSON = errors.New("the binary log has an invalid JSON document")

// maxJSONDepth is more than the server allows.
const maxJSONDepth = 200

// keepDocumentsBinary makes the library return the JSON values of a table as they are in the log.
func keepDocumentsBinary(table *replication.TableMapEvent) {
	if slices.Contains(table.ColumnType, mysql.MYSQL_TYPE_JSON) {
		table.ColumnType = bytes.ReplaceAll(table.ColumnType, []byte{mysql.MYSQL_TYPE_JSON}, []byte{mysql.MYSQL_TYPE_BLOB})
	}
}

// documentPrinter prints one document. After it has found the data invalid, it reads only zeros.
type documentPrinter struct {
	text    []byte
	invalid bool
	values  int // how many more the data can hold; offsets that overlap must not multiply the work
}

// printDocument returns the text of a document in the binary form.
func printDocument(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return data, nil
	}
	p := documentPrinter{text: make([]byte, 0, len(data)), values: len(data)}
	if p.value(data[0], data[1:], 0); p.invalid {
		return nil, errInvalidJSON
	}
	return p.text, nil
}

func (p *documentPrinter) slice(data []byte, at, size uint64) []byte {
	if at+size > uint64(len(data)) {
		p.invalid = true
		return nil
	}
	return data[at : at+size]
}

func (p *documentPrinter) number(data []byte, at, size uint64) uint64 {
	return mysql.FixedLengthInt(p.slice(data, at, size))
}

// sized returns the bytes that follow their length.
func (p *documentPrinter) sized(data []byte) []byte {
	size, at := binary.Uvarint(data)
	if at <= 0 || size > math.MaxUint32 {
		p.invalid = true
		return nil
	}
	return p.slice(data, uint64(at), size)
}

func (p *documentPrinter) value(kind byte, data []byte, depth int) {
	if p.values--; p.values < 0 || depth > maxJSONDepth {
		p.invalid = true
		return
	}
	switch kind {
	case replication.JSONB_SMALL_OBJECT, replication.JSONB_SMALL_ARRAY:
		p.container(data, kind == replication.JSONB_SMALL_OBJECT, 2, depth)
	case replication.JSONB_LARGE_OBJECT, replication.JSONB_LARGE_ARRAY:
		p.container(data, kind == replication.JSONB_LARGE_OBJECT, 4, depth)
	case replication.JSONB_LITERAL:
		p.text = append(p.text, []string{"null", "true", "false"}[min(p.number(data, 0, 1), 2)]...)
	case replication.JSONB_INT16:
		p.text = strconv.AppendInt(p.text, int64(int16(p.number(data, 0, 2))), 10)
	case replication.JSONB_INT32:
		p.text = strconv.AppendInt(p.text, int64(int32(p.number(data, 0, 4))), 10)
	case replication.JSONB_INT64:
		p.text = strconv.AppendInt(p.text, int64(p.number(data, 0, 8)), 10)
	case replication.JSONB_UINT16:
		p.text = strconv.AppendUint(p.text, p.number(data, 0, 2), 10)
	case replication.JSONB_UINT32:
		p.text = strconv.AppendUint(p.text, p.number(data, 0, 4), 10)
	case replication.JSONB_UINT64:
		p.text = strconv.AppendUint(p.text, p.number(data, 0, 8), 10)
	case replication.JSONB_DOUBLE:
		p.text = append(p.text, printDouble(math.Float64frombits(p.number(data, 0, 8)))...)
	case replication.JSONB_STRING:
		p.quote(p.sized(data))
	case replication.JSONB_OPAQUE:
		p.opaque(byte(p.number(data, 0, 1)), p.sized(data[min(1, len(data)):]))
	default:
		p.invalid = true
	}
}

// container prints an object or an array. It has a count and a size, an entry for each key, and an entry for each value. A
// value's entry has its type, and then its offset, or the value itself if that fits. width is the size of an offset.
func (p *documentPrinter) container(data []byte, isObject bool, width uint64, depth int) {
	count, keys, brackets := p.number(data, 0, width), 2*width, "[]"
	values := keys
	if isObject {
		values, brackets = keys+count*(width+2), "{}"
	}
	p.text = append(p.text, brackets[0])
	for i := uint64(0); i < count && !p.invalid; i++ {
		if i > 0 {
			p.text = append(p.text, ',')
		}
		if entry := keys + i*(width+2); isObject {
			p.quote(p.slice(data, p.number(data, entry, width), p.number(data, entry+width, 2)))
			p.text = append(p.text, ':')
		}
		entry := values + i*(1+width)
		kind, at := byte(p.number(data, entry, 1)), entry+1
		isShort := kind == replication.JSONB_LITERAL || kind == replication.JSONB_INT16 || kind == replication.JSONB_UINT16
		if isInline := isShort || width == 4 && (kind == replication.JSONB_INT32 || kind == replication.JSONB_UINT32); !isInline {
			at = p.number(data, at, width)
		}
		p.value(kind, data[min(at, uint64(len(data))):], depth+1)
	}
	p.text = append(p.text, brackets[1])
}

func (p *documentPrinter) quote(text []byte) {
	const special, letters = "\"\\\b\f\n\r\t", `"\bfnrt`
	p.text = append(p.text, '"')
	for _, b := range text {
		if b >= ' ' && b != '"' && b != '\\' {
			p.text = append(p.text, b)
		} else if at := strings.IndexByte(special, b); at >= 0 {
			p.text = append(p.text, '\\', letters[at])
		} else {
			p.text = fmt.Appendf(p.text, `\u%04x`, b)
		}
	}
	p.text = append(p.text, '"')
}

// opaque prints a value of an SQL type that JSON lacks.
func (p *documentPrinter) opaque(kind byte, data []byte) {
	switch kind {
	case mysql.MYSQL_TYPE_NEWDECIMAL:
		p.decimal(int(p.number(data, 0, 1)), int(p.number(data, 1, 1)), data[min(2, len(data)):])
	case mysql.MYSQL_TYPE_DATE, mysql.MYSQL_TYPE_TIME, mysql.MYSQL_TYPE_DATETIME, mysql.MYSQL_TYPE_TIMESTAMP:
		p.quote(printPackedTime(kind, int64(p.number(data, 0, 8))))
	case mysql.MYSQL_TYPE_VAR_STRING:
		p.quote(data)
	default:
		const lineLength = 76
		text, encoded := fmt.Appendf(nil, "base64:type%d:", kind), base64.StdEncoding.EncodeToString(data)
		for ; len(encoded) > lineLength; encoded = encoded[lineLength:] {
			text = append(append(text, encoded[:lineLength]...), '\n')
		}
		p.quote(append(text, encoded...))
	}
}

// decimal prints a number that is stored in groups of nine digits, with shorter groups at both ends. The first bit is set
// unless the number is negative, in which case all bits are inverted.
func (p *documentPrinter) decimal(precision, scale int, data []byte) {
	if len(data) == 0 || scale > precision {
		p.invalid = true
		return
	}
	var invert byte
	if data[0]&0x80 == 0 {
		invert, p.text = 0xff, append(p.text, '-')
	}
	var digits []byte
	at := uint64(0)
	group := func(count int) {
		var n uint64
		for _, b := range p.slice(data, at, []uint64{0, 1, 1, 2, 2, 3, 3, 4, 4, 4}[count]) {
			if at++; at == 1 {
				b ^= 0x80
			}
			n = n<<8 | uint64(b^invert)
		}
		digits = fmt.Appendf(digits, "%.*d", count, n)
	}
	whole := precision - scale
	group(whole % 9)
	for range whole/9 + scale/9 {
		group(9)
	}
	group(scale % 9)
	p.text = append(p.text, decimalText("0"+string(digits[:whole]))...)
	if scale > 0 {
		p.text = append(append(p.text, '.'), digits[whole:]...)
	}
}

func printPackedTime(kind byte, packed int64) (text []byte) {
	if packed < 0 {
		text, packed = append(text, '-'), -packed
	}
	microseconds, clock := packed&(1<<24-1), packed>>24
	if kind != mysql.MYSQL_TYPE_TIME {
		months, day := clock>>22, clock>>17&31
		if text = fmt.Appendf(text, "%04d-%02d-%02d", months/13, months%13, day); kind == mysql.MYSQL_TYPE_DATE {
			return text
		}
		text, clock = append(text, ' '), clock&(1<<17-1)
	}
	return fmt.Appendf(text, "%02d:%02d:%02d.%06d", clock>>12, clock>>6&63, clock&63, microseconds)
}

// printDouble prints the shortest digits that identify a number. As in MySQL, there is always a fraction or an exponent.
func printDouble(f float64) string {
	digits, suffix, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	exponent, _ := strconv.Atoi(suffix)
	plain := strconv.FormatFloat(f, 'f', -1, 64)
	switch hasFraction := strings.Contains(plain, "."); {
	case exponent < -15 || exponent >= 15 && !hasFraction:
		return digits + "e" + strconv.Itoa(exponent)
	case hasFraction:
		return plain
	}
	return plain + ".0"
}
