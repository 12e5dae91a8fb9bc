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
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxWindow limits the memory for decompressing a value. zstd needs special options to use more.
	maxWindow = 8 << 20
	// Arbitrary binary data often happens to parse as Protobuf. Limiting the field numbers (maxField) and the nesting
	// depth (maxDepth) rejects many of these false matches.
	maxField, maxDepth = 2047, 16
	// listProtobufBytes is the largest value that a list tries to read as Protobuf. The attempt has to parse the whole
	// value, and may encode it once for each level of nesting.
	listProtobufBytes = 16 << 10
)

// zstdReaders holds idle decoders. A frame of a few bytes can ask for the largest window, so a new decoder for each
// record would allocate gigabytes for one list.
var zstdReaders = sync.Pool{New: func() any {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), // cannot fail
		zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow))
	return z
}}

// interpret returns what a binary value probably means, in at most limit bytes. It returns nil if it cannot tell.
func interpret(topic string, key, value []byte, limit int) *Reading {
	kind, text := decompress(value, limit+1)
	switch {
	case kind != "":
	case topic == "__consumer_offsets":
		kind, text = "commit", commitOf(key, value)
	case len(value) <= max(limit, listProtobufBytes):
		kind, text = "protobuf", appendFields(nil, value, 0)
	}
	start := clip(text, limit)
	if len(start) == 0 || !isText(start) {
		return nil
	}
	c := Content{Format: "text", Text: string(start), Truncated: len(start) < len(text)}
	if !c.Truncated && json.Valid(text) {
		c.Format = "json"
	}
	return &Reading{kind, c}
}

// decompress returns the codec of a value and its first n decompressed bytes. The codec is "" for other values.
func decompress(value []byte, n int) (codec string, data []byte) {
	var r io.Reader
	var err error
	switch {
	case bytes.HasPrefix(value, []byte{0x1f, 0x8b}):
		codec = "gzip"
		r, err = gzip.NewReader(bytes.NewReader(value))
	case bytes.HasPrefix(value, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		z := zstdReaders.Get().(*zstd.Decoder)
		defer func() {
			_ = z.Reset(nil) // releases the value
			zstdReaders.Put(z)
		}()
		codec, r, err = "zstd", z, z.Reset(bytes.NewReader(value))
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
