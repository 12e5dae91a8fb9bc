package server

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// stalling keeps each request that begins with 'w' in Session.Request until it gets a token, as the wait for decompression does.
// It answers every request with its first byte.
type stalling struct {
	tokens      chan struct{}
	inside      atomic.Int64 // bytes of the requests that wait there
	throttlesOn atomic.Bool  // requests that begin with 't' are delayed
}

func newStalling(t *testing.T) (s *stalling, release func()) {
	s = &stalling{tokens: make(chan struct{})}
	var released atomic.Bool
	release = func() {
		if !released.Swap(true) {
			close(s.tokens)
		}
	}
	go func() {
		<-t.Context().Done() // before the cleanups, of which one waits for the sessions
		release()
	}()
	return s, release
}

func (s *stalling) Open(Peer) Session { return s }
func (s *stalling) Drained()          {}
func (s *stalling) Closed()           {}

func (s *stalling) Request(frame []byte, slot Slot) error {
	if frame[0] == 'w' {
		s.inside.Add(int64(len(frame)))
		<-s.tokens
		s.inside.Add(-int64(len(frame)))
	}
	if frame[0] == 'p' {
		slot.Exempt()
	}
	slot.Send(echoFrame(slot, frame[:1]), nil)
	return nil
}

func (s *stalling) Delay(frame []byte) time.Duration { return s.DelayStart(frame) }

func (s *stalling) DelayStart(start []byte) time.Duration {
	if start[0] == 't' && s.throttlesOn.Load() {
		return 10 * time.Millisecond
	}
	return 0
}

func requestOf(kind byte, size int) []byte { return frame(bytes.Repeat([]byte{kind}, size)) }

func sendAll(clients []net.Conn, request []byte) {
	for _, c := range clients {
		go func() { _, _ = c.Write(request) }()
	}
}

func expectAnswer(t *testing.T, c net.Conn, kind byte, size int) {
	t.Helper()
	sendAll([]net.Conn{c}, requestOf(kind, size))
	if got := readFrame(t, c); got[0] != kind {
		t.Fatalf("got %q, want %q", got, kind)
	}
}

func TestBurstOfRequestsStaysWithinThePool(t *testing.T) {
	const limit, crowd = 4 << 20, 150
	for _, size := range []int{40_000, 200_000, 900_000} {
		t.Run("", func(t *testing.T) {
			sessions, release := newStalling(t)
			s, c := startWith(t, Config{Memory: memory.NewPool(limit)}, sessions)
			node, clients := dialMore(t, c, 1)[0], dialMore(t, c, crowd)
			expectAnswer(t, node, 'p', 1)
			sendAll(clients, requestOf('w', size))
			eventually(t, "each request is read or waits", func() bool { return int(sessions.inside.Load())/size+s.WaitingForMemory() == crowd })
			if held, counted := sessions.inside.Load(), s.config.Memory.Used(); held > counted || counted > limit*3/2 {
				t.Errorf("requests of %d bytes hold %d, and %d are counted in a pool of %d", size, held, counted, limit)
			}
			expectAnswer(t, c, 'x', 1000)
			expectAnswer(t, node, 'p', 900_000)
			if size > smallRequest {
				expectAnswer(t, c, 'x', 20_000)
			}
			release()
			for _, client := range clients {
				readFrame(t, client)
			}
			eventually(t, "the pool is empty", func() bool { return s.config.Memory.Used() == 0 })
		})
	}
}

func TestClientsWithABacklogTakeTurns(t *testing.T) {
	sessions, _ := newStalling(t)
	s, c := startWith(t, Config{Memory: memory.NewPool(2 << 20)}, sessions)
	backlog := bytes.Repeat(requestOf('x', 900_000), 4)
	for _, busy := range dialMore(t, c, 3) {
		go func() { _, _ = io.Copy(io.Discard, busy) }()
		go func() {
			for err := error(nil); err == nil; {
				_, err = busy.Write(backlog)
			}
		}()
	}
	eventually(t, "a request waits", func() bool { return s.WaitingForMemory() > 0 })
	for range 3 {
		expectAnswer(t, c, 'y', 900_000)
	}
}

func TestThrottledClientsHoldNoBuffers(t *testing.T) {
	sessions, _ := newStalling(t)
	sessions.throttlesOn.Store(true)
	s, c := startWith(t, Config{Memory: memory.NewPool(4 << 20)}, sessions)
	throttled := dialMore(t, c, 20)
	sendAll(throttled, requestOf('t', 900_000))
	eventually(t, "all have begun", func() bool { return s.Stats.BytesIn.Load() >= 20*smallBufferSize })
	expectAnswer(t, c, 'x', 900_000)
	eventually(t, "the pool is empty", func() bool { return s.config.Memory.Used() == 0 })
	sessions.throttlesOn.Store(false)
	for _, client := range throttled {
		readFrame(t, client)
	}
}

func TestRequestThatWouldKillTheNodeIsNotRead(t *testing.T) {
	s, c := start(t, Config{Available: func() int64 { return 4 << 20 }})
	ask(t, c, bytes.Repeat([]byte("n"), 1<<20))
	sendAll([]net.Conn{c}, requestOf('n', 3<<20))
	expectClosed(t, c)
	if s.Stats.Stalled.Load() != 1 {
		t.Error(s.Stats.Closures())
	}
}
