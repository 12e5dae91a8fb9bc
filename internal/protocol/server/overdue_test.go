package server

import (
	"io"
	"net"
	"testing"
	"time"
)

// stuck echoes requests, but those that start with 'w' block their connection until the gate opens.
type stuck struct {
	echoSession
	entered, gate chan struct{}
}

func (s *stuck) Open(Peer) Session { return s }

func (s *stuck) Request(frame []byte, slot Slot) error {
	if frame[0] == 'w' {
		s.entered <- struct{}{}
		<-s.gate
	}
	return s.echoSession.Request(frame, slot)
}

func TestCloseOverdueClosesOnlyConnectionsThatWait(t *testing.T) {
	protocol := &stuck{echoSession{echo: &echo{}}, make(chan struct{}), make(chan struct{})}
	s, waiting := startWith(t, Config{}, protocol)
	defer close(protocol.gate)
	idle, err := net.Dial("tcp", waiting.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	_, _ = idle.Write(frame([]byte("n")))
	readFrame(t, idle)
	_, _ = waiting.Write(frame([]byte("w")))
	<-protocol.entered

	s.CloseOverdue(200*time.Millisecond, false)
	if _, err := waiting.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the waiting client reads %v", err)
	}
	_, _ = idle.Write(frame([]byte("n")))
	readFrame(t, idle)
}
