package server

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// job is a request to a world's server. It says what handling it takes.
type job struct {
	Kind           Kind
	Client, Number int32
	Size           int32 // of the frame
	Steps, Work    int32 // it reserves Work bytes, Steps times
	Parks          int32 // bytes with which it waits for Takes; if 0, it holds its work for that long
	Takes          time.Duration
	Response       int32 // bytes that are sent from a file
	Built          int32 // bytes of the response that are in memory
	Aborts         bool
	Exempts        bool
}

var zeros = make([]byte, 16<<20)

func (j job) header() []byte {
	header, _ := binary.Append(binary.BigEndian.AppendUint32(nil, uint32(max(j.Size, jobSize))), binary.BigEndian, j)
	return header
}

var jobSize = int32(binary.Size(job{}))

func jobOf(frame []byte) (j job) {
	_, _ = binary.Decode(frame, binary.BigEndian, &j)
	return j
}

// world is a server with clients in memory, in virtual time.
type world struct {
	*Server
	t       *testing.T
	clients sync.WaitGroup
	log     lockedBuffer

	mu        sync.Mutex
	ids       int32
	pipes     []*pipe
	handled   map[int32][]int32 // the numbers of each client's writes
	shortened map[int32]int     // how many of its fetches could not wait
	peak      int64
	core      chan struct{} // one write is handled at a time
}

type lockedBuffer struct {
	sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.Lock()
	defer b.Unlock()
	return b.Buffer.Write(p)
}

func (b *lockedBuffer) has(text string) bool {
	b.Lock()
	defer b.Unlock()
	return bytes.Contains(b.Bytes(), []byte(text))
}

// inWorld runs f, and then checks that all memory comes back.
func inWorld(t *testing.T, work, clients int64, f func(w *world)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		w := &world{t: t, handled: map[int32][]int32{}, shortened: map[int32]int{}, core: make(chan struct{}, 1)}
		w.Server = New(Config{MaxRequestBytes: 16 << 20, Memory: memory.NewPool(work), BusyClients: memory.NewPool(clients),
			Logger: slog.New(slog.NewTextHandler(&w.log, nil))}, w)
		w.windows.unsentLimit.Store(minUnsent)
		defer w.end()
		f(w)
	})
}

func (w *world) end() {
	w.mu.Lock()
	for _, p := range w.pipes {
		p.Close()
	}
	w.mu.Unlock()
	time.Sleep(time.Minute)
	if open := w.Stats.Connections.Load(); open > 0 {
		w.t.Errorf("%d connections have outlived their clients", open)
	}
	for u := noUse + 1; u < uses; u++ {
		if used := w.shares[u].Used(); used != 0 {
			w.t.Errorf("share %d (%s) has leaked %d bytes", u, purposes[u], used)
		}
	}
	if used := w.config.Memory.Used() + w.config.BusyClients.Used() + w.config.Responses.Used(); used != 0 {
		w.t.Errorf("the pools have leaked %d bytes", used)
	}
	w.Close()
	w.clients.Wait()
}

// finishes waits for all clients.
func (w *world) finishes(within time.Duration) {
	w.t.Helper()
	finished := make(chan struct{})
	go func() {
		w.clients.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-time.After(within):
		w.t.Fatalf("clients have not finished after %v; %d requests wait for memory", within, w.WaitingForMemory())
	}
}

func (w *world) Open(Peer) Session { return w }
func (w *world) Drained()          {}
func (w *world) Closed()           {}

func (w *world) Inspect(start []byte) (Kind, []byte) {
	j := jobOf(start)
	return j.Kind, fmt.Appendf(nil, "size-%d", j.Size)
}

func (w *world) Request(frame []byte, slot Slot) error {
	j := jobOf(frame)
	if j.Exempts {
		slot.Exempt()
	}
	for range j.Steps {
		if !slot.Reserve(int64(j.Work)) {
			slot.Abort()
			return nil
		}
		time.Sleep(100 * time.Microsecond)
	}
	w.mu.Lock()
	w.peak = max(w.peak, w.config.Memory.Used()+w.config.BusyClients.Used())
	if j.Kind != Read {
		w.handled[j.Client] = append(w.handled[j.Client], j.Number)
	}
	w.mu.Unlock()
	if j.Kind.isProduce() {
		w.core <- struct{}{}
		time.Sleep(time.Duration(j.Size) * 20) // 50 MB/s
		<-w.core
	}
	if j.Parks > 0 && !slot.(Parker).Park(int64(j.Parks), j.Response > 0) {
		j.Takes = 0
		w.mu.Lock()
		w.shortened[j.Client]++
		w.mu.Unlock()
	}
	time.AfterFunc(j.Takes, func() { j.answer(slot) })
	return nil
}

func (j job) answer(slot Slot) {
	switch {
	case j.Aborts:
		slot.Abort()
	case j.Kind == UnacknowledgedProduce:
		slot.Skip()
	default:
		frame := make([]byte, 4+j.Built)
		binary.BigEndian.PutUint32(frame, uint32(j.Response+j.Built))
		file := struct{ vfs.File }{vfs.NewBuffer(zeros)}
		slot.Send(frame, []wire.Splice{{At: 4, Range: wire.Range{File: file, Size: int(j.Response)}}})
	}
}

// client is a connection to a world.
type client struct {
	*pipe
	id, sent int32
	rate     int // in bytes per second, in both directions; 0 for no limit
}

func (w *world) connect(rate int) *client {
	near, far := newPipes()
	w.mu.Lock()
	w.ids++
	c := &client{pipe: near, id: w.ids, rate: rate}
	w.pipes = append(w.pipes, near)
	w.mu.Unlock()
	w.admit("PLAINTEXT", far, nil)
	return c
}

// start runs n clients.
func (w *world) start(n, rate int, f func(c *client)) {
	for range n {
		c := w.connect(rate)
		w.clients.Go(func() { f(c) })
	}
}

// transfer calls step for parts of size bytes, at the client's rate.
func (c *client) transfer(size int, step func(bytes int) error) error {
	for size > 0 {
		part := size
		if c.rate > 0 {
			part = min(size, 8<<10)
			time.Sleep(time.Duration(part) * time.Second / time.Duration(c.rate))
		}
		if err := step(part); err != nil {
			return err
		}
		size -= part
	}
	return nil
}

// sendPart sends a request, except for its last bytes.
func (c *client) sendPart(j job, missing int) error {
	j.Client, j.Number = c.id, c.sent
	c.sent++
	if _, err := c.Write(j.header()); err != nil {
		return err
	}
	return c.transfer(int(j.Size-jobSize)-missing, func(bytes int) error {
		_, err := c.Write(zeros[:bytes])
		return err
	})
}

func (c *client) send(j job) error { return c.sendPart(j, 0) }

// call sends a request and reads its response.
func (c *client) call(j job) (took time.Duration, err error) {
	began := time.Now()
	var size uint32
	if err = c.send(j); err == nil {
		err = binary.Read(c, binary.BigEndian, &size)
	}
	if err == nil {
		err = c.transfer(int(size), func(bytes int) error {
			_, err := io.CopyN(io.Discard, c, int64(bytes))
			return err
		})
	}
	return time.Since(began), err
}

// repeat returns a client whose requests must all succeed, each within the limit.
func (w *world) repeat(what string, j job, times int, pause, limit time.Duration) func(c *client) {
	return func(c *client) {
		for range times {
			if took, err := c.call(j); err != nil || took > limit {
				w.t.Errorf("%s: a request took %v, and got the error %v", what, took, err)
				return
			}
			time.Sleep(pause)
		}
	}
}

// expectWrites checks that all writes of a client have been handled, in order.
func (w *world) expectWrites(c *client, want int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	got := w.handled[c.id]
	for i := 1; i < len(got); i++ {
		if got[i] <= got[i-1] {
			w.t.Errorf("writes were handled in the order %v", got)
		}
	}
	if len(got) != want {
		w.t.Errorf("%d of %d writes were handled", len(got), want)
	}
}
