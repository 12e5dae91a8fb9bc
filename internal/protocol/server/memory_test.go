package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// dialMore opens n more connections to the server that c is connected to.
func dialMore(t *testing.T, c net.Conn, n int) []net.Conn {
	t.Helper()
	more := make([]net.Conn, n)
	for i := range more {
		conn, err := net.Dial("tcp", c.RemoteAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
		more[i] = conn
	}
	return more
}

// ask sends a request and checks its response.
func ask(t *testing.T, c net.Conn, request []byte) {
	t.Helper()
	if _, err := c.Write(frame(request)); err != nil {
		t.Fatal(err)
	}
	if got := readFrame(t, c); !bytes.Equal(got, request) {
		t.Fatalf("got a response of %d bytes, want %d", len(got), len(request))
	}
}

func TestSlowSendersDoNotBlockLargeRequests(t *testing.T) {
	s, c := start(t, Config{MaxRequestBytes: 100 << 20, Memory: memory.NewPool(4 << 20)})
	for _, slow := range dialMore(t, c, 20) {
		go func() { _, _ = slow.Write(append([]byte{5, 0, 0, 0}, make([]byte, readBufferSize)...)) }() // the start of 80 MiB
	}
	eventually(t, "they have been read", func() bool { return s.Stats.BytesIn.Load() >= 20*readBufferSize })
	ask(t, c, bytes.Repeat([]byte("n"), 900<<10))
}

func TestClientsThatReadNothingAreClosedWhenMemoryIsShort(t *testing.T) {
	s, c := start(t, Config{Memory: memory.NewPool(4 << 20)})
	stalled := dialMore(t, c, 10)
	for _, d := range stalled {
		go func() { _, _ = d.Write(bytes.Repeat(frame([]byte("big")), 200)) }()
	}
	for s.Stats.Stalled.Load() == 0 {
		ask(t, c, []byte("x"))
	}
	for s.config.Responses.Free() < 0 {
		time.Sleep(time.Millisecond)
	}
	ask(t, c, bytes.Repeat([]byte("n"), 900<<10))
}

// TestIncompleteRequestsHoldLittleMemory sends part of a small request on each of many connections, and checks that the
// server does not hold a whole buffer for every connection.
func TestIncompleteRequestsHoldLittleMemory(t *testing.T) {
	const limit = 2 << 20
	s, c := start(t, Config{Memory: memory.NewPool(limit)})
	more := dialMore(t, c, 100)
	request := frame(bytes.Repeat([]byte("n"), 1000))
	for _, m := range more {
		_, _ = m.Write(request[:600])
	}
	for s.Stats.BytesIn.Load() < 100*600 {
		time.Sleep(time.Millisecond)
	}
	if used := s.config.Memory.Used(); used > limit+100*2000 {
		t.Errorf("%d bytes in use, want at most %d", used, limit+100*2000)
	}
	for _, m := range more {
		_, _ = m.Write(request[600:])
		if got := readFrame(t, m); len(got) != 1000 {
			t.Fatalf("got a response of %d bytes", len(got))
		}
	}
}

// TestLargeRequestsTakeTurns checks that all requests are served even if they do not fit in memory at the same time.
func TestLargeRequestsTakeTurns(t *testing.T) {
	_, c := start(t, Config{Memory: memory.NewPool(4 << 20)})
	request := bytes.Repeat([]byte("n"), 3<<20)
	answered := make(chan bool)
	for _, m := range dialMore(t, c, 6) {
		go func() {
			_, _ = m.Write(frame(request))
			response := make([]byte, 4+len(request))
			_, err := io.ReadFull(m, response)
			answered <- err == nil && bytes.Equal(response, frame(request))
		}()
	}
	for range 6 {
		if !<-answered {
			t.Error("a request got a wrong response")
		}
	}
}

// useMemory keeps a server short of memory until the test ends. It opens connections that read no responses, and
// replaces them regularly, because the server closes them.
func useMemory(t *testing.T, s *Server, c net.Conn) {
	t.Helper()
	stop := make(chan struct{})
	t.Cleanup(func() { close(stop) })
	for range 5 {
		go func() {
			for {
				stalled, err := net.Dial("tcp", c.RemoteAddr().String())
				if err != nil {
					return
				}
				_, _ = stalled.Write(bytes.Repeat(frame([]byte("big")), 300))
				_, _ = stalled.Read(nil)
				select {
				case <-stop:
					stalled.Close()
					return
				case <-time.After(500 * time.Millisecond):
					stalled.Close()
				}
			}
		}()
	}
	for s.config.Responses.Free() >= 0 {
		time.Sleep(time.Millisecond)
	}
}

func TestActiveConnectionsSurviveMemoryShortage(t *testing.T) {
	s, c := start(t, Config{Memory: memory.NewPool(4 << 20)})
	more := dialMore(t, c, 2)
	useMemory(t, s, c)
	answered := make(chan bool)
	go func() { // reads large responses steadily
		const n = 200
		go func() { _, _ = more[0].Write(bytes.Repeat(frame([]byte("big")), n)) }()
		for range n {
			readFrame(t, more[0])
			time.Sleep(2 * time.Millisecond)
		}
		answered <- true
	}()
	go func() { // waits for slow responses to requests that use memory
		for range 5 {
			_, _ = more[1].Write(frame([]byte("held")))
			readFrame(t, more[1])
		}
		answered <- true
	}()
	for range 2 {
		<-answered
	}
}

// fileRanges answers each request with a range of a file that has to be copied, as all are with TLS.
type fileRanges struct{ file vfs.File }

func (f fileRanges) Open(Peer) Session { return f }
func (f fileRanges) Drained()          {}
func (f fileRanges) Closed()           {}

func (f fileRanges) Request(_ []byte, slot Slot) error {
	size, _ := f.file.Size()
	f.file.Retain()
	slot.Send(binary.BigEndian.AppendUint32(nil, uint32(size)), []wire.Splice{{At: 4, Range: wire.Range{File: f.file, Size: int(size)}}})
	return nil
}

func TestSlowReadersShareTheSendBuffers(t *testing.T) {
	const limit, readers = 1 << 20, 12
	content := make([]byte, 12<<20+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	s, c := startWith(t, Config{Memory: memory.NewPool(limit)}, fileRanges{struct{ vfs.File }{vfs.NewBuffer(content)}})
	slow, buffers := dialMore(t, c, readers), s.shares[sendBuffer]
	sendAll(slow, frame([]byte("x")))
	eventually(t, "the buffers are counted", func() bool { return s.Stats.Requests.Load() == readers && buffers.Used() > limit/4 })
	for _, reader := range slices.Backward(slow) {
		if used := buffers.Used(); used > limit/2 {
			t.Fatalf("%d bytes are in use", used)
		}
		if !bytes.Equal(readFrame(t, reader), content) {
			t.Fatal("a response has the wrong content")
		}
	}
	eventually(t, "the pool is empty", func() bool { return buffers.Used() == 0 })
}
