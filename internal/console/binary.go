package console

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"strconv"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxWindow limits the memory for unpacking a value. It is the largest window that zstd uses by default.
	maxWindow = 8 << 20
	// Arbitrary binary data often happens to parse as Protobuf. Limiting the field numbers (maxField) and the nesting
	// depth (maxDepth) rejects many of these false matches.
	maxField, maxDepth = 2047, 16
)

// interpret guesses the format of a binary value and decodes it into at most limit bytes of text. It returns nil if it
// does not recognize the format.
func interpret(topic string, key, value []byte, limit int) *Reading {
	kind, text := unpack(value, limit+1)
	switch {
	case kind != "":
	case topic == "__consumer_offsets":
		kind, text = "commit", commitOf(key, value)
	case len(value) <= detailBytes:
		kind, text = "protobuf", appendFields(nil, value, 0)
	}
	start := clip(text, limit)
	if len(start) == 0 || !isText(start) {
		return nil
	}
	c := Content{Format: "text", Text: string(start), Truncated: len(start) < len(text)}
	if json.Valid(text) && !c.Truncated {
		c.Format = "json"
	}
	return &Reading{kind, c}
}

// unpack decompresses a value, and returns the name of the codec and the first n bytes of the result. The name is ""
// if the value is not compressed with gzip or zstd.
func unpack(value []byte, n int) (codec string, data []byte) {
	var r io.Reader
	var err error
	switch {
	case bytes.HasPrefix(value, []byte{0x1f, 0x8b}):
		codec = "gzip"
		r, err = gzip.NewReader(bytes.NewReader(value))
	case bytes.HasPrefix(value, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		var z *zstd.Decoder
		if z, err = zstd.NewReader(bytes.NewReader(value), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow)); err == nil {
			defer z.Close()
		}
		codec, r = "zstd", z
	default:
		return "", nil
	}
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, int64(n)))
	}
	if err != nil {
		return codec, nil
	}
	return codec, data
}

// commitOf describes a record of __consumer_offsets. It returns nil if the record is not an offset commit.
func commitOf(key, value []byte) []byte {
	k, v := kmsg.NewOffsetCommitKey(), kmsg.NewOffsetCommitValue()
	if len(key) < 2 || binary.BigEndian.Uint16(key) > 1 || k.ReadFrom(key) != nil || v.ReadFrom(value) != nil {
		return nil
	}
	return fmt.Appendf(nil, "%s committed %s/%d at %d", k.Group, k.Topic, k.Partition, v.Offset)
}

// appendFields appends a Protobuf message as a JSON object with the fields' numbers as keys. The key of a repeated
// field appears once for each element. appendFields returns nil if data is not a Protobuf message.
func appendFields(to, data []byte, depth int) []byte {
	if len(data) == 0 || depth > maxDepth {
		return nil
	}
	for separator := byte('{'); len(data) > 0; separator = ',' {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 || number > maxField {
			return nil
		}
		to = append(strconv.AppendInt(append(to, separator, '"'), int64(number), 10), '"', ':')
		data = data[n:]
		switch kind {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(data)
			to = strconv.AppendInt(to, int64(v), 10)
		case protowire.Fixed32Type, protowire.Fixed64Type: // without a schema, this may be an integer or a float
			if n = protowire.ConsumeFieldValue(number, kind, data); n > 0 {
				to = fmt.Appendf(to, `"% x"`, data[:n])
			}
		case protowire.BytesType:
			var v []byte
			v, n = protowire.ConsumeBytes(data)
			to = appendBytesField(to, v, depth)
		default:
			return nil
		}
		if n < 0 {
			return nil
		}
		data = data[n:]
	}
	return append(to, '}')
}

// appendBytesField appends a field that is a string, a message, or other bytes in Base64.
func appendBytesField(to, field []byte, depth int) []byte {
	if isText(field) && !bytes.HasPrefix(field, []byte("\n")) { // a leading '\n' may be the tag of field 1
		text, _ := json.Marshal(string(field)) // cannot fail
		return append(to, text...)
	} else if message := appendFields(to, field, depth+1); message != nil {
		return message
	}
	return append(base64.StdEncoding.AppendEncode(append(to, '"'), field), '"')
}
