package lease

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

const sessionTimeout = 8 * time.Second

func TestRowsWaitInDoubtAndNoLateAnswerRevivesTheLease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := New()
		l.Renew(time.Now(), sessionTimeout)
		if err := l.AwaitSure(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(sessionTimeout / 2)
		if err := l.AwaitSure(t.Context()); !errors.Is(err, ErrLost) {
			t.Fatalf("in doubt, and without an answer: %v", err)
		}
		l.Renew(time.Now(), sessionTimeout)
		if err := l.AwaitSure(t.Context()); !errors.Is(err, ErrLost) {
			t.Fatalf("after a late answer: %v", err)
		}
	})
}

func TestOnlyALaterHeartbeatConfirms(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, before, confirmed := New(), time.Now(), make(chan error, 1)
		time.Sleep(time.Second)
		go func() { confirmed <- l.Confirm(t.Context()) }()
		<-l.Wanted()
		l.Renew(before, sessionTimeout)
		time.Sleep(time.Second)
		if len(confirmed) > 0 {
			t.Fatal("the answer to an earlier heartbeat has confirmed the lease")
		}
		l.Renew(time.Now(), sessionTimeout)
		if err := <-confirmed; err != nil {
			t.Fatal(err)
		}
	})
}

func TestEndDropsWhatASocketUnderTLSHolds(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	broker, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	l := New()
	l.sockets.OnBrokerConnect(kgo.BrokerMetadata{}, 0, tls.Client(conn, new(tls.Config)), nil)
	written := 0
	for written == 0 {
		_ = conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		written, _ = conn.Write(make([]byte, 32<<20)) // more than both buffers take
	}
	l.End(ErrLost)
	if read, err := io.Copy(io.Discard, broker); err == nil || read >= int64(written) {
		t.Errorf("%d of %d bytes have arrived: %v", read, written, err)
	}
}
