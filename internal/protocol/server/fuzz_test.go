package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"
)

// mirror responds to each request with the request's bytes.
type mirror struct{}

func (mirror) Open(Peer) Session { return mirror{} }
func (mirror) Drained()          {}
func (mirror) Closed()           {}
func (mirror) Request(frame []byte, slot Slot) error {
	slot.Send(echoFrame(slot, frame), nil)
	return nil
}

const fuzzMaxBytes = 5000

// endFrame is long enough to complete any incomplete frame that precedes it. Its remaining bytes form an invalid frame
// size.
var endFrame = bytes.Repeat([]byte{0xff}, fuzzMaxBytes+8)

// FuzzFrames sends arbitrary bytes in pieces of any size. The server echoes each request, so the responses must equal
// the frames that a simple parser finds in the whole stream.
func FuzzFrames(f *testing.F) {
	f.Add(frame([]byte("one")), uint16(0))
	f.Add(append(frame([]byte("one")), frame(nil)...), uint16(1))
	f.Add(append(frame(make([]byte, 4000)), frame([]byte("after a long one"))...), uint16(700))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), uint16(3))
	f.Add([]byte{0x16, 3, 1, 0, 200}, uint16(5))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff}, uint16(2))
	f.Add(append(frame([]byte("good")), 0, 0, 0x40, 0), uint16(9))
	f.Fuzz(func(t *testing.T, stream []byte, piece uint16) {
		s := New(Config{MaxRequestBytes: fuzzMaxBytes}, mirror{})
		defer s.Close()
		here, there := net.Pipe()
		_ = here.SetDeadline(time.Now().Add(3 * time.Second))
		served := make(chan struct{})
		go func() {
			newConn(s, there, Peer{}).serve()
			close(served)
		}()
		go send(here, stream, int(piece)+1)
		got, _ := io.ReadAll(here)
		here.Close()
		<-served
		if want := wholeFrames(stream); !bytes.Equal(got, want) {
			t.Fatalf("got %d bytes of responses, want %d", len(got), len(want))
		}
	})
}

// send writes a stream in pieces, followed by a frame that makes the server close the connection.
func send(c net.Conn, stream []byte, piece int) {
	for len(stream) > 0 {
		n := min(piece, len(stream))
		if _, err := c.Write(stream[:n]); err != nil {
			return
		}
		stream = stream[n:]
	}
	_, _ = c.Write(endFrame)
}

// wholeFrames returns the valid frames at the start of a stream. endFrame completes the last one if it is incomplete.
func wholeFrames(stream []byte) []byte {
	stream = append(bytes.Clone(stream), endFrame...)
	end := 0
	for len(stream)-end >= 4 {
		size := int32(binary.BigEndian.Uint32(stream[end:]))
		if size < 0 || size > fuzzMaxBytes || len(stream)-end-4 < int(size) {
			break
		}
		end += 4 + int(size)
	}
	return stream[:end]
}
