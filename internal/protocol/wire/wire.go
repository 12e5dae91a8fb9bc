// Package wire encodes and decodes Kafka protocol messages. It handles frames and headers, and has its own codecs for
// Produce and Fetch, which avoid allocating and do not copy records. All other messages are encoded by kmsg, which is
// generated from Kafka's schemas. Responses must be created with the kmsg.New functions, because the zero value of a
// kmsg struct does not have the protocol's defaults.
//
// Decoding never panics, whatever the input. It allocates at most a fixed multiple of the input's size. Decoded
// messages may alias the frame that they were read from.
//
// The package also defines the requests that the nodes of a cluster send to each other. It does not manage connections,
// and does not know what a request means.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Keys of APIs that need special treatment.
const (
	KeyProduce          = 0
	KeyFetch            = 1
	KeySaslHandshake    = 17
	KeyAPIVersions      = 18
	KeySaslAuthenticate = 36
	maxKey              = 94 // the largest key in Kafka's protocol
)

// ErrMalformed is wrapped by all decoding errors. The connection that sent the message must be closed.
var ErrMalformed = errors.New("malformed message")

// Header is a decoded request header (v1 or v2).
type Header struct {
	Key, Version int16
	Correlation  int32
	ClientID     []byte // aliases the frame; nil if it is null
	Body         []byte // the rest of the frame
}

// flexibleFrom contains, for each API key, the first version with compact encodings and tagged fields (KIP-482).
var flexibleFrom = func() (from [maxKey + 1]int16) {
	for key := range from {
		from[key] = 32767
		request := kmsg.RequestForKey(int16(key))
		if request == nil {
			continue
		}
		for version := int16(0); version <= request.MaxVersion(); version++ {
			if request.SetVersion(version); request.IsFlexible() {
				from[key] = version
				break
			}
		}
	}
	return from
}()

// KnownKey reports whether an API with this key exists, in Kafka's protocol or
// between nodes. Gregor may not support it.
func KnownKey(key int16) bool { return key >= 0 && key <= maxKey || isPeerKey(key) }

// kafkaNames contains the names of the supported APIs that kmsg spells differently.
var kafkaNames = map[kmsg.Key]string{
	kmsg.SASLHandshake:                "SaslHandshake",
	kmsg.InitProducerID:               "InitProducerId",
	kmsg.DescribeACLs:                 "DescribeAcls",
	kmsg.CreateACLs:                   "CreateAcls",
	kmsg.DeleteACLs:                   "DeleteAcls",
	kmsg.SASLAuthenticate:             "SaslAuthenticate",
	kmsg.AlterPartitionAssignments:    "AlterPartitionReassignments",
	kmsg.AllocateProducerIDs:          "AllocateProducerIds",
	kmsg.DescribeUserSCRAMCredentials: "DescribeUserScramCredentials",
	kmsg.AlterUserSCRAMCredentials:    "AlterUserScramCredentials",
}

// Name returns Kafka's name for an API.
func Name(key int16) string {
	if name, ok := kafkaNames[kmsg.Key(key)]; ok {
		return name
	}
	return kmsg.NameForKey(key)
}

// isPeerKey reports whether requests with the key are sent between nodes.
func isPeerKey(key int16) bool { return key >= KeyProgress && key < endOfPeerKeys }

// Flexible reports whether a version of an API uses compact encodings and tagged fields.
func Flexible(key, version int16) bool {
	return isPeerKey(key) || KnownKey(key) && version >= flexibleFrom[key]
}

// ParseHeader decodes the header of a request frame without its size prefix. It accepts unknown versions, because an
// ApiVersions request must be answered whatever version the client asks for.
func ParseHeader(frame []byte) (Header, error) {
	var h Header
	if len(frame) < 8 {
		return h, fmt.Errorf("%w: frame of %d bytes is too short for a header", ErrMalformed, len(frame))
	}
	h.Key = int16(binary.BigEndian.Uint16(frame))
	h.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.Correlation = int32(binary.BigEndian.Uint32(frame[4:]))
	if !KnownKey(h.Key) {
		return h, fmt.Errorf("%w: unknown API key %d", ErrMalformed, h.Key)
	}
	r := reader{b: frame[8:]}
	h.ClientID = r.nullableString()
	if Flexible(h.Key, h.Version) {
		r.skipTags()
	}
	if r.failed {
		return h, fmt.Errorf("%w: invalid header for API key %d version %d", ErrMalformed, h.Key, h.Version)
	}
	h.Body = r.b
	return h, nil
}

// Decode decodes the body of a request. The result may alias body.
func Decode(key, version int16, body []byte) (request kmsg.Request, err error) {
	if request = newPeerRequest(key); request == nil {
		request = kmsg.RequestForKey(key)
	}
	if request == nil {
		return nil, fmt.Errorf("%w: unknown API key %d", ErrMalformed, key)
	}
	request.SetVersion(version)
	if err := request.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("%w: %s version %d: %v", ErrMalformed, Name(key), version, err)
	}
	return request, nil
}

// A response frame is built in one buffer. BeginFrame reserves space for the size prefix and appends the response
// header. The caller appends the body. EndFrame sets the size.

// BeginFrame starts a response frame. The buffer must be empty.
func BeginFrame(buffer []byte, correlation int32, flexibleHeader bool) []byte {
	buffer = append(buffer, 0, 0, 0, 0)
	buffer = binary.BigEndian.AppendUint32(buffer, uint32(correlation))
	if flexibleHeader {
		buffer = append(buffer, 0) // no tagged fields
	}
	return buffer
}

// EndFrame sets the size prefix. extra is the size of the file ranges that are sent in addition to the buffer.
func EndFrame(buffer []byte, extra int64) []byte {
	binary.BigEndian.PutUint32(buffer, uint32(int64(len(buffer))-4+extra))
	return buffer
}

// AppendResponse encodes a response frame into an empty buffer. The response's version must be set. It returns nil
// if the protocol cannot hold the response.
func AppendResponse(buffer []byte, correlation int32, response kmsg.Response) []byte {
	// The client does not know the broker's versions yet, so the response header of ApiVersions is always v0 (KIP-511).
	flexible := response.IsFlexible() && response.Key() != KeyAPIVersions
	buffer = BeginFrame(buffer, correlation, flexible)
	frame := response.AppendTo(buffer)
	if frame == nil { // a string is too long
		shortenMessages(reflect.ValueOf(response))
		frame = response.AppendTo(buffer)
	}
	if frame == nil {
		return nil
	}
	return EndFrame(frame, 0)
}

// reader reads primitive types from a slice. After the first error, failed is set and all reads return zero values.
type reader struct {
	b      []byte
	failed bool
}

func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.b) {
		r.failed, r.b = true, nil
		return nil
	}
	out := r.b[:n:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) bool() bool {
	b := r.take(1)
	return b != nil && b[0] != 0
}

func (r *reader) int16() int16 {
	if b := r.take(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (r *reader) int32() int32 {
	if b := r.take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (r *reader) int64() int64 {
	if b := r.take(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

func (r *reader) uvarint() uint32 {
	v, n := binary.Uvarint(r.b[:min(len(r.b), 5)])
	if n <= 0 || v > 1<<32-1 {
		r.failed, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return uint32(v)
}

func (r *reader) nullableString() []byte {
	n := r.int16()
	if n < 0 || r.failed {
		return nil
	}
	return r.take(int(n))
}

// compactBytes reads a compact string or byte array. It returns nil for null.
func (r *reader) compactBytes() []byte {
	n := r.uvarint()
	if n == 0 || r.failed {
		return nil
	}
	return r.take(int(n - 1))
}

func (r *reader) string() string { return string(r.compactBytes()) }

// arrayLength reads the length of an array whose elements each take at least min bytes. The length of a null array is
// 0.
func (r *reader) arrayLength(compact bool, min int) int {
	var n int64
	if compact {
		n = int64(r.uvarint()) - 1
	} else {
		n = int64(r.int32())
	}
	if n < 0 || r.failed {
		return 0
	}
	if n > int64(len(r.b)/min) {
		r.failed, r.b = true, nil
		return 0
	}
	return int(n)
}

func (r *reader) skipTags() {
	for n := r.uvarint(); n > 0 && !r.failed; n-- {
		r.uvarint()
		r.take(int(r.uvarint()))
	}
}
