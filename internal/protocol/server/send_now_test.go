package server

import (
	"bytes"
	"encoding/binary"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// deferring hands each request's slot to the test.
type deferring chan Slot

func (d deferring) Open(Peer) Session { return d }
func (d deferring) Drained()          {}
func (d deferring) Closed()           {}

func (d deferring) Request(_ []byte, slot Slot) error {
	d <- slot
	return nil
}

// The test's goroutine stands for a flusher. It would hang if it waited for a client that does not read.
func TestLateResponsesNeverWaitForTheClient(t *testing.T) {
	slots := make(deferring, 1)
	_, c := startWith(t, Config{}, slots)
	const responses = 120 // more than the sockets' buffers hold, but less than maxPending
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, maxSendNowBytes-1000) }
	for i := range responses {
		if _, err := c.Write(frame([]byte("?"))); err != nil {
			t.Fatal(err)
		}
		slot := <-slots
		time.Sleep(time.Millisecond) // the reading goroutine would otherwise send most responses
		slot.Send(echoFrame(slot, body(i)), nil)
	}
	for i := range responses {
		if !bytes.Equal(readFrame(t, c), body(i)) {
			t.Fatalf("response %d is wrong", i)
		}
	}
}

func TestSendAllowanceIsRenewedInEachWindow(t *testing.T) {
	var allowance sendAllowance
	for window := range 3 {
		taken := 0
		for range 100 {
			if allowance.take(time.Unix(1, 0).Add(time.Duration(window) * sendNowWindow)) {
				taken++
			}
		}
		if taken != maxSendsNow {
			t.Errorf("window %d allowed %d sends", window, taken)
		}
	}
}

// coldFile is a file on a disk that answers only once spunUp is closed.
type coldFile struct {
	vfs.File
	spunUp chan struct{}
}

func (f coldFile) ReadAt(p []byte, offset int64) (int, error) {
	<-f.spunUp
	return f.File.ReadAt(p, offset)
}

// sendRecords answers a request with records between two words, from the goroutine of the test, which stands for a flusher.
func sendRecords(t *testing.T, slots deferring, c net.Conn, records vfs.File) {
	t.Helper()
	if _, err := c.Write(frame([]byte("?"))); err != nil {
		t.Fatal(err)
	}
	s := (<-slots).(*slot)
	for draining := true; draining; runtime.Gosched() { // the reading goroutine would otherwise send the response
		s.conn.mu.Lock()
		draining = s.conn.draining
		s.conn.mu.Unlock()
	}
	response := append(binary.BigEndian.AppendUint32(s.Buffer(), 15), "headtail"...)
	s.Send(response, []wire.Splice{{At: 8, Range: wire.Range{File: records, Position: 2, Size: 7}}})
}

func TestLateResponsesNeverWaitForADisk(t *testing.T) {
	slots := make(deferring, 1)
	_, c := startWith(t, Config{}, slots)
	records := vfs.NewBuffer([]byte("..records.."))
	cold := coldFile{records, make(chan struct{})}
	watchdog := time.AfterFunc(time.Minute, func() { close(cold.spunUp) })
	sendRecords(t, slots, c, cold)
	if !watchdog.Stop() {
		t.Fatal("Send has waited for the disk")
	}
	close(cold.spunUp)
	if got := readFrame(t, c); string(got) != "headrecordstail" {
		t.Errorf("from the disk: got %q", got)
	}
	sendRecords(t, slots, c, records)
	if got := readFrame(t, c); string(got) != "headrecordstail" {
		t.Errorf("from memory: got %q", got)
	}
}
