package server

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// boundedSockets returns a function that opens a connection to a bounded listener.
func boundedSockets(t *testing.T, limit int64) (*windows, func() (client, accepted net.Conn, w *window)) {
	s := New(Config{SocketBuffers: memory.NewPool(limit)}, &echo{})
	t.Cleanup(s.Close)
	listener, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	if err := s.BoundSockets(listener); err != nil {
		t.Fatal(err)
	}
	return &s.windows, func() (client, accepted net.Conn, w *window) {
		if client, err = net.Dial("tcp", listener.Addr().String()); err == nil {
			accepted, err = listener.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), accepted.Close() })
		w = new(window)
		s.windows.open(w, accepted, new(atomic.Int64))
		return client, accepted, w
	}
}

// unreadAfterFlood returns how much input the kernel holds once a client can send no more, and reads all of it.
func unreadAfterFlood(t *testing.T, client, accepted net.Conn) (unread int) {
	t.Helper()
	_ = client.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	sent, _ := client.Write(make([]byte, 32<<20))
	if err := control(socketOf(accepted), func(fd int) (err error) {
		unread, err = unix.IoctlGetInt(fd, unix.SIOCINQ)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, accepted, int64(sent)); err != nil {
		t.Fatal(err)
	}
	return unread
}

// fillWindow acts as if a connection with the given round trip were limited by its buffer.
func fillWindow(ws *windows, w *window, roundTrip time.Duration) (starved bool) {
	now := time.Now()
	w.roundTrip, w.measuredAt, w.reviewedAt, w.waited = roundTrip, now.Add(time.Hour), now, roundTrip
	starved = ws.received(w, int(w.size.Load()), now)
	w.usedUntil.Store(time.Now().Add(time.Hour).UnixNano()) // however slow this machine is
	return starved
}

// producer is a client on the same host, and the server's end of its connection.
type producer struct {
	client, accepted net.Conn
	window           *window
}

// send delivers bytes to a fast server. The server's clock starts at now, and send returns it.
func (p producer) send(t *testing.T, ws *windows, bytes int, now time.Time) time.Time {
	t.Helper()
	go p.client.Write(make([]byte, bytes))
	_ = p.accepted.SetReadDeadline(time.Now().Add(time.Minute))
	p.window.roundTrip, p.window.measuredAt = minRoundTrip, now.Add(time.Hour) // however slow this machine is
	piece := make([]byte, minReceiveBuffer/2)
	for range bytes / len(piece) {
		if _, err := io.ReadFull(p.accepted, piece); err != nil {
			t.Fatal(err)
		}
		now = now.Add(20 * time.Microsecond)
		ws.received(p.window, len(piece), now)
	}
	return now
}

// mayOverflow reports whether the client has been offered a window that is larger than the server's buffer.
func (p producer) mayOverflow(t *testing.T) bool {
	t.Helper()
	var info *unix.TCPInfo
	var buffer int
	clientErr := control(socketOf(p.client), func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	serverErr := control(socketOf(p.accepted), func(fd int) (err error) {
		buffer, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		return err
	})
	if err := errors.Join(clientErr, serverErr); err != nil {
		t.Fatal(err)
	}
	return int(info.Snd_wnd) > buffer
}

// The producers want more than the pool has, and each looks idle to those whose burst begins before its own.
func TestBurstsTakeBackNoWindow(t *testing.T) {
	const bursts, burstBytes, pause = 8, 1 << 20, 1500 * time.Millisecond
	ws, connect := boundedSockets(t, 25<<20)
	producers := make([]producer, 30)
	for i := range producers {
		p := &producers[i]
		p.client, p.accepted, p.window = connect()
	}
	now := time.Now()
	for burst := range bursts {
		for sender, p := range producers {
			now = p.send(t, ws, burstBytes, now)
			takenBack := 0
			for _, other := range producers {
				if other.mayOverflow(t) {
					takenBack++
				}
			}
			if takenBack > 0 {
				t.Fatalf("burst %d of producer %d has taken back %d windows", burst, sender, takenBack)
			}
		}
		now = now.Add(pause)
	}
	if enlarged := len(ws.enlarged); enlarged == 0 || enlarged == len(producers) {
		t.Errorf("%d buffers have grown, so the producers have not competed for the pool", enlarged)
	}
}

// limitFor acts as if a connection were limited by its buffer for some time. The clock starts at now, and limitFor returns it.
func limitFor(ws *windows, w *window, duration time.Duration, now time.Time) time.Time {
	w.roundTrip, w.measuredAt, w.reviewedAt = time.Millisecond, now.Add(time.Hour), now
	for range duration / w.roundTrip {
		now = now.Add(w.roundTrip)
		ws.received(w, int(w.size.Load()), now)
	}
	return now
}

// idleBuffers fills the pool with the buffers of clients that have fallen silent before now. The first is silent for longest.
func idleBuffers(ws *windows, connect func() (_, _ net.Conn, w *window), now time.Time) (idle []*window) {
	silentSince := now.Add(-time.Hour)
	for range 20 {
		_, _, w := connect()
		silentSince = limitFor(ws, w, 2*time.Millisecond, silentSince)
		if w.size.Load() > minReceiveBuffer {
			idle = append(idle, w)
		}
	}
	return idle
}

func TestOnlyALastingLimitTakesBuffersFromOthers(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	now := time.Now()
	idle := idleBuffers(ws, connect, now)
	_, _, w := connect()
	for range 10 {
		now = limitFor(ws, w, retransmissionTimeout/2, now).Add(2 * minUnused)
	}
	if len(ws.enlarged) != len(idle) || w.size.Load() != minReceiveBuffer {
		t.Fatalf("%d of %d buffers are left, and the bursts have got %d bytes", len(ws.enlarged), len(idle), w.size.Load())
	}
	limitFor(ws, w, retransmissionTimeout, now)
	if w.size.Load() == minReceiveBuffer || idle[0].size.Load() != minReceiveBuffer || len(ws.enlarged) != len(idle) {
		t.Errorf("the new buffer has %d bytes, and the oldest %d; %d of %d are enlarged",
			w.size.Load(), idle[0].size.Load(), len(ws.enlarged), len(idle))
	}
}

func TestShortageTakesNoMoreBuffersThanAreMissing(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	now := time.Now()
	idle := idleBuffers(ws, connect, now)
	ws.relieve(1, now)
	if len(ws.enlarged) != len(idle)-1 || idle[0].size.Load() != minReceiveBuffer {
		t.Errorf("%d of %d buffers are left, and the oldest has %d bytes", len(ws.enlarged), len(idle), idle[0].size.Load())
	}
}

func TestKernelHoldsNoMoreInputThanThePoolHasGranted(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	client, accepted, w := connect()
	for range 2 { // fast reads would make the kernel enlarge the buffer
		if unread := unreadAfterFlood(t, client, accepted); unread > minReceiveBuffer {
			t.Fatalf("the kernel holds %d bytes", unread)
		}
	}
	for range 3 {
		fillWindow(ws, w, 100*time.Millisecond)
	}
	granted := minReceiveBuffer + ws.pool.Used()
	eventually(t, "the client can use the larger buffer", func() bool {
		unread := int64(unreadAfterFlood(t, client, accepted))
		if unread > granted {
			t.Fatalf("the kernel holds %d bytes, but %d have been granted", unread, granted)
		}
		return unread > 10*minReceiveBuffer
	})
	if ws.close(w); ws.pool.Used() != 0 {
		t.Errorf("%d bytes are still charged", ws.pool.Used())
	}
}

func TestNearbyAndThrottledClientsLeaveBuffersForDistantOnes(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	for i := range 50 {
		_, _, w := connect()
		w.isThrottled = i%2 == 0
		for range 5 {
			fillWindow(ws, w, minRoundTrip)
		}
		if w.isThrottled && w.size.Load() > minReceiveBuffer {
			t.Fatal("the buffer of a throttled client has grown")
		}
	}
	_, _, distant := connect()
	for !fillWindow(ws, distant, 100*time.Millisecond) {
	}
	if size := distant.size.Load(); size < 500_000 || ws.pool.Free() < 0 {
		t.Errorf("the distant client has %d bytes, and %d are free", size, ws.pool.Free())
	}
}

// Producers that send a large request now and then have filled the pool. A busy one in the next zone must not stay at the minimum.
func TestBusyConnectionTakesBuffersFromIdleOnes(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	for range 50 {
		_, _, occasional := connect()
		for range 5 {
			fillWindow(ws, occasional, minRoundTrip)
		}
	}
	_, _, busy := connect()
	for range 3 {
		fillWindow(ws, busy, 2*time.Millisecond)
	}
	if !fillWindow(ws, busy, 2*time.Millisecond) {
		t.Fatal("a connection without a buffer does not count as starved, although it is 2 ms away")
	}
	for w := range ws.enlarged {
		w.usedUntil.Store(0) // but they are not idle yet
	}
	busy.usedUntil.Store(time.Now().Add(time.Hour).UnixNano())
	busy.limited = retransmissionTimeout
	for range 3 {
		ws.reclaimed = time.Time{}
		fillWindow(ws, busy, 2*time.Millisecond)
	}
	if size := busy.size.Load(); size < 500_000 || ws.pool.Free() < 0 {
		t.Errorf("the busy client has %d bytes, and %d are free", size, ws.pool.Free())
	}
}

func TestOnlyALastingWaitForTheNetworkIsReported(t *testing.T) {
	ws, connect := boundedSockets(t, 1)
	_, _, w := connect()
	receive := func(times int, waited time.Duration) {
		for range times {
			w.roundTrip, w.measuredAt = time.Second, time.Now().Add(time.Hour)
			w.reviewedAt, w.waited = time.Now().Add(-starvedTime/10), waited
			ws.received(w, minReceiveBuffer, time.Now())
		}
	}
	receive(100, 0) // the node is the bottleneck
	receive(1, time.Hour)
	if ws.stats.LastStarved.Load() != 0 {
		t.Fatal("reported too early")
	}
	if receive(10, time.Hour); ws.stats.LastStarved.Load() == 0 {
		t.Error("not reported")
	}
}

func TestUnusedBuffersGoToClientsThatNeedThem(t *testing.T) {
	ws, connect := boundedSockets(t, 4<<20)
	var earlier []*window
	client, accepted, w := connect()
	for range 20 {
		for !fillWindow(ws, w, 100*time.Millisecond) {
		}
		earlier = append(earlier, w)
		_, _, w = connect()
	}
	if !fillWindow(ws, w, 100*time.Millisecond) {
		t.Fatal("the pool is not exhausted")
	}
	earlier[0].usedUntil.Store(0)
	w.limited = retransmissionTimeout
	ws.reclaimed = time.Time{}
	if fillWindow(ws, w, 100*time.Millisecond) || earlier[0].size.Load() != minReceiveBuffer || earlier[1].size.Load() == minReceiveBuffer {
		t.Errorf("the buffers have %d and %d bytes, and the new one %d", earlier[0].size.Load(), earlier[1].size.Load(), w.size.Load())
	}
	if unread := unreadAfterFlood(t, client, accepted); unread > 2*minReceiveBuffer {
		t.Errorf("the kernel holds %d bytes in the buffer that was given up", unread)
	}
}

func TestKernelHoldsLittleOutputForAClientThatReadsNothing(t *testing.T) {
	_, connect := boundedSockets(t, 4<<20)
	_, accepted, _ := connect()
	_ = accepted.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	_, _ = accepted.Write(make([]byte, 32<<20))
	_ = control(socketOf(accepted), func(fd int) error {
		if unsent, err := unix.IoctlGetInt(fd, unix.SIOCOUTQNSD); err != nil || unsent > 4*minUnsent {
			t.Errorf("the kernel holds %d bytes: %v", unsent, err)
		}
		return nil
	})
}
