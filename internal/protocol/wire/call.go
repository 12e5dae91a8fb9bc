package wire

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxResponseBytes limits the size of responses from other nodes. Metadata snapshots can be large.
const maxResponseBytes = 1 << 30

// WaitingRequest is a request between nodes whose response may take longer than usual. MaxWait returns how much longer.
type WaitingRequest interface{ MaxWait() time.Duration }

// AppendRequest appends a request frame. The request's version must be set.
func AppendRequest(buffer []byte, correlation int32, clientID string, request kmsg.Request) []byte {
	// The formatter accepts only an empty buffer, so pass it the spare capacity after the existing content.
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(buffer[len(buffer):], request, correlation)
	return append(buffer, frame...)
}

// ReadResponse decodes a response frame, without its size prefix, into response. The decoded fields may alias the
// frame.
func ReadResponse(frame []byte, correlation int32, response kmsg.Response) error {
	r := reader{b: frame}
	if got := r.int32(); r.failed || got != correlation {
		return fmt.Errorf("%w: response has correlation id %d, want %d", ErrMalformed, got, correlation)
	}
	if response.IsFlexible() && response.Key() != KeyAPIVersions {
		r.skipTags()
	}
	if r.failed {
		return fmt.Errorf("%w: invalid response header for API key %d", ErrMalformed, response.Key())
	}
	if err := response.ReadFrom(r.b); err != nil {
		return fmt.Errorf("%w: response for API key %d: %v", ErrMalformed, response.Key(), err)
	}
	return nil
}

// FrameReader reads frames from a stream.
type FrameReader struct{ in *bufio.Reader }

// NewFrameReader returns a FrameReader for in.
func NewFrameReader(in io.Reader) *FrameReader { return &FrameReader{bufio.NewReaderSize(in, 16<<10)} }

// Next reads one frame into a new buffer, without its size prefix. It grows the buffer as data arrives, instead of
// trusting the size in the prefix and allocating it all at once.
func (f *FrameReader) Next() ([]byte, error) { return f.NextIn(func(int) []byte { return nil }) }

// NextIn is like Next, but reads the frame into the buffer that buffer returns for the frame's size, unless that is nil.
func (f *FrameReader) NextIn(buffer func(size int) []byte) ([]byte, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(f.in, prefix[:]); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(prefix[:])))
	if size < 4 || size > maxResponseBytes {
		return nil, fmt.Errorf("%w: invalid response size %d", ErrMalformed, size)
	}
	frame := buffer(size)[:0]
	if frame == nil {
		frame = make([]byte, 0, min(size, 1<<20))
	}
	for len(frame) < size {
		if len(frame) == cap(frame) {
			frame = append(make([]byte, 0, min(size, 4*cap(frame))), frame...)
		}
		n, err := io.ReadFull(f.in, frame[len(frame):min(size, cap(frame))])
		frame = frame[:len(frame)+n]
		if err != nil {
			return nil, err
		}
	}
	return frame, nil
}

// NodeClientID is the client id in requests between nodes.
const NodeClientID = "gregor-node"
