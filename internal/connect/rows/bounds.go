package rows

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
)

const (
	// boundLength is the number of characters or bytes in a bound.
	boundLength = 16
	// deletedPathID is the column of a position delete that names a file. Readers need its whole bounds.
	deletedPathID = 2147483546
)

// bounds holds the least and greatest of some values other than NaN, in the plain encoding without a length. Both are
// nil if there are none. Of a long value, it keeps a prefix that is longer than any bound.
type bounds struct {
	least, most []byte
	nans        int64
}

// addPage includes plain values of the column n.
func (b *bounds) addPage(n *node, plain []byte) {
	kind, size := n.Type.physical()
	compare := orderOf(&n.Type)
	floats := kind == parquet.Float || kind == parquet.Double
	var page bounds
	for len(plain) > 0 {
		var value []byte
		value, plain = cutPlain(plain, size)
		switch {
		case floats && math.IsNaN(plainFloat(value)):
			page.nans++
		case page.least == nil:
			page.least, page.most = value, value
		case compare(value, page.most) >= 0:
			page.most = value
		case compare(value, page.least) < 0:
			page.least = value
		}
	}
	b.add(n, page)
}

func (b *bounds) add(n *node, other bounds) {
	b.nans += other.nans
	if other.least == nil {
		return
	}
	keep := func(value []byte) []byte {
		if n.hasShortBounds() {
			value = value[:min(len(value), (boundLength+1)*utf8.UTFMax)]
		}
		return append([]byte{}, value...)
	}
	compare := orderOf(&n.Type)
	if b.least == nil || compare(other.least, b.least) < 0 {
		b.least = keep(other.least)
	}
	if b.most == nil || compare(other.most, b.most) > 0 {
		b.most = keep(other.most)
	}
}

func (n *node) hasShortBounds() bool {
	return (n.Type.Kind == String || n.Type.Kind == Binary) && n.ID != deletedPathID
}

// orderOf returns a function that compares plain values.
func orderOf(t *Type) func(a, b []byte) int {
	switch kind, _ := t.physical(); {
	case kind == parquet.Int32:
		return func(a, b []byte) int {
			return cmp.Compare(int32(binary.LittleEndian.Uint32(a)), int32(binary.LittleEndian.Uint32(b)))
		}
	case kind == parquet.Int64:
		return func(a, b []byte) int {
			return cmp.Compare(int64(binary.LittleEndian.Uint64(a)), int64(binary.LittleEndian.Uint64(b)))
		}
	case kind == parquet.Float || kind == parquet.Double:
		return func(a, b []byte) int { return cmp.Compare(plainFloat(a), plainFloat(b)) }
	case t.Kind == Decimal:
		return func(a, b []byte) int { return cmp.Or(cmp.Compare(int8(a[0]), int8(b[0])), bytes.Compare(a, b)) }
	}
	return bytes.Compare
}

func plainFloat(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(value))
}

// stored returns the bounds that a reader may rely on. Each is nil if there is none.
func (b *bounds) stored(n *node) (lower, upper []byte) {
	lower, upper = bytes.Clone(b.least), bytes.Clone(b.most)
	switch {
	case lower == nil:
	case n.Type.Kind == UUID: // Java compares them as signed numbers, and other readers as bytes
		return nil, nil
	case n.Type.Kind == Float || n.Type.Kind == Double: // readers differ on whether -0 is less than 0
		if plainFloat(lower) == 0 {
			lower[len(lower)-1] = 0x80
		}
		if plainFloat(upper) == 0 {
			clear(upper)
		}
	case !n.hasShortBounds():
	case n.Type.Kind == String:
		runes := bytes.Runes(lower)
		return []byte(string(runes[:min(len(runes), boundLength)])), textAbove(upper)
	default:
		return lower[:min(len(lower), boundLength)], bytesAbove(upper)
	}
	return lower, upper
}

// textAbove returns a short text that is not less than text, or nil.
func textAbove(text []byte) []byte {
	runes := bytes.Runes(text)
	if len(runes) <= boundLength {
		return text
	}
	for i := boundLength - 1; i >= 0; i-- {
		runes[i]++
		if utf8.ValidRune(runes[i]) {
			return []byte(string(runes[:i+1]))
		}
	}
	return nil
}

// bytesAbove is like textAbove for bytes, which it changes.
func bytesAbove(b []byte) []byte {
	if len(b) <= boundLength {
		return b
	}
	for i := boundLength - 1; i >= 0; i-- {
		if b[i] < 0xff {
			b[i]++
			return b[:i+1]
		}
	}
	return nil
}
