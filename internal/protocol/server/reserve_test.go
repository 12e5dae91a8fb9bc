package server

import (
	"runtime"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// reserving reserves as many MiB as a request's first byte says, and leaves the response to the test.
type reserving chan admitted

type admitted struct {
	Slot
	number byte
}

func (r reserving) Open(Peer) Session { return r }
func (r reserving) Drained()          {}
func (r reserving) Closed()           {}

func (r reserving) Inspect([]byte) (Kind, []byte) { return Read, nil }

func (r reserving) Request(frame []byte, slot Slot) error {
	if slot.Reserve(int64(frame[0])<<20 + 100) {
		r <- admitted{slot, frame[1]}
	} else {
		slot.Abort()
	}
	return nil
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out: " + what)
		}
	}
}

func TestCrowdIsServedInTurn(t *testing.T) {
	const crowd = 100
	requests := make(reserving, crowd+1)
	s, c := startWith(t, Config{Memory: memory.NewPool(9 << 20)}, requests)
	for i, client := range dialMore(t, c, crowd) {
		_, _ = client.Write(frame([]byte{8, byte(i)}))
		eventually(t, "the request waits", func() bool { return len(requests) == 1 && s.WaitingForMemory() == i })
	}
	if s.config.Memory.Free() < 0 {
		t.Fatalf("the waiting requests take memory: %d bytes are in use", s.config.Memory.Used())
	}
	holder := <-requests
	_, _ = c.Write(frame([]byte{0, crowd}))
	if small := <-requests; small.number != crowd {
		t.Fatalf("request %d came before the small one", small.number)
	}
	for want := byte(1); want < crowd; want++ {
		holder.Skip()
		if holder = <-requests; holder.number != want {
			t.Fatalf("request %d came in the place of %d", holder.number, want)
		}
	}
}

func TestRequestThatCannotFitIsCounted(t *testing.T) {
	s, c := startWith(t, Config{Memory: memory.NewPool(1 << 20)}, make(reserving, 1))
	_, _ = c.Write(frame([]byte{3, 0}))
	expectClosed(t, c)
	if closures := s.Stats.Closures(); closures["memory"] != 1 || closures["request"] != 0 {
		t.Error(closures)
	}
}

func TestQueueOutlivesClientsThatHangUp(t *testing.T) {
	requests := make(reserving, 2)
	s, c := startWith(t, Config{Memory: memory.NewPool(9 << 20)}, requests)
	_, _ = c.Write(frame([]byte{8, 0}))
	holder := <-requests
	impatient := dialMore(t, c, 1)[0]
	_, _ = impatient.Write(frame([]byte{8, 1}))
	eventually(t, "the request waits", func() bool { return s.WaitingForMemory() == 1 })
	impatient.Close()
	if runtime.GOOS != "linux" {
		holder.Skip()
		<-requests
	}
	eventually(t, "the queue is empty", func() bool { return s.WaitingForMemory() == 0 })
	if len(requests) > 0 {
		t.Error("the request of a client that has left was admitted")
	}
}
