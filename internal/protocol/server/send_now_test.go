package server

import (
	"bytes"
	"testing"
	"time"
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
