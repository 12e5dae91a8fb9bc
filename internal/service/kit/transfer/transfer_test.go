package transfer

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// connect returns a watched connection, and its other end. Both close after a minute, which ends a test that hangs.
func connect(t *testing.T, m *Meter) (client, server net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if server, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	context.AfterFunc(ctx, func() { _, _ = socket.Close(), server.Close() })
	return m.Watch(socket), server
}

// trickle writes single bytes until the connection closes.
func trickle(c net.Conn) {
	for err := error(nil); err == nil; time.Sleep(time.Millisecond) {
		_, err = c.Write([]byte{0})
	}
}

func wantTimeout(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v, want a timeout", err)
	}
}

func TestOtherTrafficDoesNotHideSilence(t *testing.T) {
	m := new(Meter)
	client, server := connect(t, m)
	sibling, talker := connect(t, m)
	go trickle(client)
	go io.Copy(io.Discard, server)
	go trickle(talker)
	go io.Copy(io.Discard, sibling)
	client.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
	_, err := client.Read(make([]byte, 1))
	wantTimeout(t, err)
}

func TestWriteToFrozenPeerTimesOutAndEarnsNoTime(t *testing.T) {
	m := new(Meter)
	client, _ := connect(t, m)
	client.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
	_, err := client.Write(make([]byte, 64<<20))
	wantTimeout(t, err)
	if busy := m.busy.Load(); busy != 0 {
		t.Errorf("a failed write counts as %v of progress", time.Duration(busy))
	}
}

func TestPastDeadlineCancelsMovingTransfer(t *testing.T) {
	client, server := connect(t, new(Meter))
	go trickle(server)
	client.SetReadDeadline(time.Now().Add(time.Hour))
	time.AfterFunc(50*time.Millisecond, func() { client.SetDeadline(time.Now()) })
	_, err := io.Copy(io.Discard, client)
	wantTimeout(t, err)
}

func TestRequestAllocatesNothing(t *testing.T) {
	client, server := connect(t, new(Meter))
	buffer := make([]byte, 1)
	allocations := testing.AllocsPerRun(1000, func() {
		client.SetDeadline(time.Now().Add(time.Minute))
		client.Write(buffer)
		server.Write(buffer)
		client.Read(buffer)
		client.SetDeadline(time.Time{})
	})
	if allocations > 0 {
		t.Errorf("%v allocations for each request", allocations)
	}
}

func TestTimeoutEndsLikeDeadline(t *testing.T) {
	offline := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	client, err := kgo.NewClient(Options(offline)...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := WithTimeout(t.Context(), client, 10*time.Millisecond)
	defer cancel()
	derived, cancel := context.WithCancel(ctx)
	defer cancel()
	<-derived.Done()
	for _, err := range []error{ctx.Err(), derived.Err(), context.Cause(derived)} {
		if err != context.DeadlineExceeded {
			t.Errorf("got %v", err)
		}
	}
}
