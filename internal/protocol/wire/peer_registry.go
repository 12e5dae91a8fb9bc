package wire

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RegistryRequest forwards an HTTP request to the node that can answer it. Despite its name, it carries requests not
// only for the schema registry, but also for connectors, the HTTP gateway's consumers and the console.
type RegistryRequest struct {
	peerMessage
	Method string // the HTTP method
	Path   string // with the query; begins with /connect/, /rest/ or /console/ unless it is for the schema registry
	Body   []byte
	Header []string // alternating names and values
}

// Key implements kmsg.Request.
func (*RegistryRequest) Key() int16 { return KeyRegistry }

// ResponseKind implements kmsg.Request.
func (*RegistryRequest) ResponseKind() kmsg.Response { return new(RegistryResponse) }

// MaxWait returns how long the request may take.
func (*RegistryRequest) MaxWait() time.Duration { return 30 * time.Second }

// AppendTo implements kmsg.Request.
func (r *RegistryRequest) AppendTo(b []byte) []byte {
	return appendHeader(appendCompact(appendCompact(appendCompact(b, r.Method), r.Path), r.Body), r.Header)
}

// appendHeader appends the headers of an HTTP message. Earlier releases do not send them.
func appendHeader(b []byte, header []string) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(header)))
	for _, text := range header {
		b = appendCompact(b, text)
	}
	return b
}

func (r *reader) header() (header []string) {
	if len(r.b) == 0 {
		return nil
	}
	for n := r.arrayLength(false, 1); n > 0; n-- {
		header = append(header, r.string())
	}
	return header
}

// ReadFrom implements kmsg.Request.
func (r *RegistryRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Method, r.Path, r.Body, r.Header = in.string(), in.string(), in.compactBytes(), in.header()
	return in.finish("Registry request")
}

// RegistryResponse contains the HTTP response for the client, or an error code if the receiver cannot answer the
// request.
type RegistryResponse struct {
	peerMessage
	ErrorCode int16
	Status    int16 // the HTTP status code
	Body      []byte
	Header    []string // as in the request
}

// Key implements kmsg.Response.
func (*RegistryResponse) Key() int16 { return KeyRegistry }

// RequestKind implements kmsg.Response.
func (*RegistryResponse) RequestKind() kmsg.Request { return new(RegistryRequest) }

// AppendTo implements kmsg.Response.
func (r *RegistryResponse) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode))
	b = binary.BigEndian.AppendUint16(b, uint16(r.Status))
	return appendHeader(appendCompact(b, r.Body), r.Header)
}

// ReadFrom implements kmsg.Response.
func (r *RegistryResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Status, r.Body, r.Header = in.int16(), in.int16(), in.compactBytes(), in.header()
	return in.finish("Registry response")
}
