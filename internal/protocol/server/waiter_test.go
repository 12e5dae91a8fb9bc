package server

import (
	"io"
	"net"
	"testing"
	"time"
)

// stuckSession waits for a disk that does not answer. It passes each request's slot to the test.
type stuckSession struct {
	slot    Slot
	waiting chan Slot
	disk    chan struct{}
}

func (s *stuckSession) Open(Peer) Session                 { return s }
func (s *stuckSession) Request(_ []byte, slot Slot) error { s.slot = slot; return nil }
func (s *stuckSession) Drained()                          {}
func (s *stuckSession) DrainedAlone()                     { s.waiting <- s.slot; <-s.disk }
func (s *stuckSession) Closed()                           {}

func TestResponseDoesNotWaitForStuckDisk(t *testing.T) {
	session := &stuckSession{waiting: make(chan Slot), disk: make(chan struct{})}
	s := New(Config{MaxRequestBytes: 100}, session)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		err = s.Serve("PLAINTEXT", listener)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	defer close(session.disk)
	c, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("\x00\x00\x00\x01p")); err != nil {
		t.Fatal(err)
	}
	slot := <-session.waiting
	time.Sleep(maxDrainWait)
	slot.Send(echoFrame(slot, []byte("timeout")), nil)
	got := make([]byte, 11)
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadFull(c, got); err != nil || string(got[4:]) != "timeout" {
		t.Errorf("got %q, %v", got, err)
	}
}
