package layout

import (
	"encoding/binary"
	"fmt"
)

// WithHeaders prefixes a row with its headers (KIP-1271). This encoding is used only inside stores. In the changelog,
// the headers are ordinary record headers.
//
//	encoding: size | count | header ... | row
//	header:   key length | key | value length (-1 for null) | value
//
// All numbers are varints. The size is the number of bytes in the count and the headers. Without headers, the size is 0
// and the count is omitted.
func WithHeaders(headers []Header, row []byte) []byte {
	var b []byte
	if len(headers) > 0 {
		b = binary.AppendVarint(nil, int64(len(headers)))
		for _, h := range headers {
			b = append(binary.AppendVarint(b, int64(len(h.Key))), h.Key...)
			if h.Value == nil {
				b = binary.AppendVarint(b, -1)
				continue
			}
			b = append(binary.AppendVarint(b, int64(len(h.Value))), h.Value...)
		}
	}
	out := make([]byte, 0, binary.MaxVarintLen32+len(b)+len(row))
	return append(append(binary.AppendVarint(out, int64(len(b))), b...), row...)
}

// ParseWithHeaders decodes a row that was encoded with [WithHeaders]. The returned row is a subslice of b.
func ParseWithHeaders(b []byte) (headers []Header, row []byte, err error) {
	size, b, err := readLength(b, 0)
	if err != nil {
		return nil, nil, err
	}
	b, row = b[:size], b[size:]
	if size == 0 {
		return nil, row, nil
	}
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 || count > int64(len(b)) {
		return nil, nil, fmt.Errorf("layout: invalid header count %d in %d bytes", count, len(b))
	}
	for b = b[n:]; count > 0; count-- {
		var h Header
		if size, b, err = readLength(b, 0); err != nil {
			return nil, nil, err
		}
		h.Key, b = string(b[:size]), b[size:]
		if size, b, err = readLength(b, -1); err != nil {
			return nil, nil, err
		}
		if size >= 0 {
			h.Value, b = append([]byte{}, b[:size]...), b[size:]
		}
		headers = append(headers, h)
	}
	return headers, row, nil
}

// readLength decodes a length and checks that b has that many more bytes. The smallest valid length is min: 0, or -1 if
// the length may stand for null.
func readLength(b []byte, min int64) (size int64, rest []byte, err error) {
	size, n := binary.Varint(b)
	if n <= 0 || size < min || size > int64(len(b)-n) {
		return 0, nil, fmt.Errorf("layout: invalid length %d in %d bytes", size, len(b))
	}
	return size, b[n:], nil
}
