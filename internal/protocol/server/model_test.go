package server

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"
)

const (
	// The pools have the proportions of a node's.
	modelWork, modelClients = 8 << 20, 40 << 20
	// fastLimit is how long a request of a fast client may take, whatever the others do. patientLimit only rules out starvation.
	fastLimit, patientLimit = 2 * time.Second, 5 * time.Minute
)

// TestAdmissionIsFairAndLosesNothing runs the real server in virtual time, under clients with random arrivals, sizes, speeds and closes.
// Fast clients must not wait for slow ones, every request of a working client must finish, every write that has arrived must be
// handled, and all memory must come back.
func TestAdmissionIsFairAndLosesNothing(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	for seed := range uint64(12 * max(rounds, 1)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inWorld(t, modelWork, modelClients, func(w *world) { runModel(w, rand.New(rand.NewPCG(seed, 123))) })
		})
	}
}

func runModel(w *world, random *rand.Rand) {
	between := func(least, most int32) int32 { return least + random.Int32N(most-least+1) }
	// crowd starts up to most clients, at once or spread over a few seconds. Each gets its plan from draw.
	crowd := func(most int32, draw func() (rate int32, run func(c *client))) {
		spread := random.Int32N(2) * 4000
		for range random.Int32N(most + 1) {
			rate, run := draw()
			arrival := time.Second + time.Duration(between(0, spread))*time.Millisecond
			w.start(1, int(rate), func(c *client) {
				time.Sleep(arrival)
				run(c)
			})
		}
	}
	produce := func(kind Kind, least, most int32) job {
		j := job{Kind: kind, Size: between(least, most), Takes: time.Duration(between(0, 20)) * time.Millisecond}
		if j.Steps = between(0, 4); j.Steps > 0 {
			j.Work = j.Size / j.Steps * between(1, 3) // recompression
		}
		return j
	}

	w.start(1, 0, w.repeat("producer", job{Kind: Produce, Size: 100_000, Steps: 1, Work: 100_000}, 75, 200*time.Millisecond, fastLimit))
	w.start(1, 0, w.repeat("small producer", job{Kind: Produce, Size: 16_000}, 75, 200*time.Millisecond, fastLimit))
	w.start(1, 0, w.repeat("consumer", job{Kind: Read, Size: 12_000, Steps: 1, Work: 96_000, Parks: 150_000, Response: 100_000},
		75, 200*time.Millisecond, fastLimit))

	crowd(40, func() (int32, func(*client)) {
		return between(50_000, 300_000), w.repeat("slow uploader", produce(Produce, 20_000, 900_000), 2, 0, patientLimit)
	})
	crowd(20, func() (int32, func(*client)) {
		return 0, w.repeat("backlog", produce(Produce, 300_000, 900_000), 2, 0, patientLimit)
	})
	crowd(2, func() (int32, func(*client)) {
		return between(0, 1) * 2_000_000, w.repeat("huge", produce(Produce, 2_000_000, 4_000_000), 1, 0, patientLimit)
	})
	crowd(80, func() (int32, func(*client)) {
		poll := job{Kind: Read, Size: 16_000, Steps: 1, Work: 128_000, Parks: 350_000, Takes: 5 * time.Second, Built: 30_000}
		return 0, w.repeat("idle consumer", poll, 3, 500*time.Millisecond, patientLimit)
	})
	crowd(20, func() (int32, func(*client)) {
		return between(100_000, 500_000), w.repeat("slow reader", job{Kind: Read, Response: between(1, 900_000)}, 2, 0, patientLimit)
	})
	crowd(150, func() (int32, func(*client)) {
		fetch := job{Kind: Read, Response: 900_000}
		return 0, func(c *client) { _ = c.send(fetch) } // and it never reads
	})
	crowd(10, func() (int32, func(*client)) {
		j, closes := produce(Produce, 10_000, 900_000), random.IntN(2) == 0
		missing := between(1, j.Size-jobSize)
		return 0, func(c *client) {
			if _ = c.sendPart(j, int(missing)); closes {
				c.Close()
			}
		}
	})
	var hasty []*client
	const hastyWrites = 3
	hastyProducer := func(delay time.Duration) (int32, func(*client)) {
		write := produce(UnacknowledgedProduce, 5_000, 600_000)
		write.Takes += delay
		read := job{Kind: Read, Steps: between(0, 1), Work: 3 << 20, Takes: 100 * time.Millisecond}
		return 0, func(c *client) {
			w.mu.Lock()
			hasty = append(hasty, c)
			w.mu.Unlock()
			for _, j := range []job{write, write, read, write} {
				if err := c.send(j); err != nil {
					w.t.Errorf("producer with acks=0: %v", err)
				}
			}
			c.Close()
		}
	}
	crowd(30, func() (int32, func(*client)) { return hastyProducer(0) })
	w.finishes(2 * patientLimit)

	// Now the node is slow, so every producer waits for memory.
	crowd(30, func() (int32, func(*client)) { return hastyProducer(3 * time.Second) })
	w.finishes(patientLimit)
	time.Sleep(time.Minute)
	for _, c := range hasty {
		w.expectWrites(c, hastyWrites)
	}
	// The largest request may overdraw the shares of its frame and of its copy.
	if limit := int64(modelWork + modelClients + 4*4_000_000); w.peak > limit {
		w.t.Errorf("%d bytes were in use, want at most %d", w.peak, limit)
	}
}
