package server

import (
	"io"
	"testing"
	"time"
)

// The pools of a node with 256 MiB.
const nodeWork, nodeClients = 31 << 20, 140 << 20

func (w *world) startProducer(limit time.Duration) {
	w.start(1, 0, w.repeat("producer", job{Kind: Produce, Size: 100_000}, 100, 200*time.Millisecond, limit))
}

func (w *world) expectHolder(clientID, purpose string) {
	w.t.Helper()
	shortage := w.LastShortage()
	if shortage == nil || shortage.Holders[0].ClientID != clientID || shortage.Holders[0].Purpose != purpose {
		w.t.Errorf("the shortage is %+v, want one that blames the %s of %s", shortage, purpose, clientID)
	}
}

func TestWritesThatWaitForMemoryOutliveTheirClients(t *testing.T) {
	inWorld(t, 4<<20, nodeClients, func(w *world) {
		var producers []*client
		for range 60 {
			c := w.connect(0)
			producers = append(producers, c)
			w.clients.Go(func() {
				_ = c.send(job{Kind: UnacknowledgedProduce, Size: 200_000, Steps: 1, Work: 1 << 20, Takes: time.Second})
				c.Close()
			})
		}
		time.Sleep(time.Minute)
		for _, c := range producers {
			w.expectWrites(c, 1)
		}
		if w.Stats.Dropped.Load() != 0 {
			w.t.Error("writes count as dropped")
		}
	})
}

func TestWritesSurviveAResponseThatCannotBeSent(t *testing.T) {
	for _, first := range []job{{Kind: Read, Response: 1 << 20}, {Kind: Read, Aborts: true, Takes: time.Millisecond}} {
		inWorld(t, nodeWork, nodeClients, func(w *world) {
			c := w.connect(0)
			w.core <- struct{}{}
			_ = c.send(first)
			for range 10 {
				_ = c.send(job{Kind: UnacknowledgedProduce, Size: 3000})
			}
			c.Close()
			time.Sleep(time.Second)
			<-w.core
			time.Sleep(time.Second)
			w.expectWrites(c, 10)
		})
	}
}

func TestDroppedWritesAreCountedAndLogged(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		for _, kind := range []Kind{Read, Produce, UnacknowledgedProduce} {
			if w.log.has("WARN") {
				w.t.Errorf("a warning without a silent loss: %s", &w.log)
			}
			c := w.connect(0)
			_ = c.sendPart(job{Kind: kind, Size: 500_000}, 1)
			c.Close()
			time.Sleep(time.Second)
		}
		if dropped := w.Stats.Dropped.Load(); dropped != 2 || !w.log.has("records with acks=0 are lost") || !w.log.has("client_id=size-500000") {
			w.t.Errorf("%d writes count as dropped, and the log is: %s", dropped, &w.log)
		}
	})
}

func TestFastProducersDoNotWaitForSlowUploads(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		w.startProducer(time.Second)
		w.start(1, 0, w.repeat("producer of large batches", job{Kind: Produce, Size: 900_000}, 20, time.Second, 2*time.Second))
		time.Sleep(time.Second)
		w.start(90, 100_000, w.repeat("uploader", job{Kind: Produce, Size: 950_000}, 2, 0, time.Minute))
		w.finishes(time.Hour)
		w.expectHolder("size-950000", "slow uploads")
	})
}

func TestFewSlowUploadsKeepTheirSpeed(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		w.start(30, 100_000, w.repeat("uploader", job{Kind: Produce, Size: 950_000}, 2, 0, 11*time.Second))
		if w.finishes(time.Hour); w.LastShortage() != nil {
			w.t.Errorf("a shortage is reported: %+v", w.LastShortage())
		}
	})
}

func TestProducersDoNotWaitForIdleConsumers(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		w.startProducer(100 * time.Millisecond)
		poll := job{Kind: Read, Size: 16_000, Steps: 1, Work: 128_000, Parks: 350_000, Takes: 5 * time.Second, Built: 30_000}
		w.start(400, 0, w.repeat("consumer", poll, 8, 500*time.Millisecond, 6*time.Second))
		active := w.connect(0)
		time.Sleep(time.Second)
		w.repeat("active consumer", job{Kind: Read, Size: 2000, Parks: 40_000, Response: 100}, 50, 200*time.Millisecond, time.Second)(active)
		if w.finishes(time.Hour); w.shortened[active.id] > 0 {
			w.t.Error("the active consumer's fetches could not wait")
		}
		w.expectHolder("size-16000", "waiting fetches")
	})
}

func TestClientsThatDoNotReadAreClosedBeforeOthersAreRefused(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		w.start(1, 0, w.repeat("consumer", job{Kind: Read, Response: 900_000}, 100, 200*time.Millisecond, 100*time.Millisecond))
		w.start(3, 100_000, w.repeat("slow consumer", job{Kind: Read, Response: 900_000}, 2, 0, time.Minute))
		time.Sleep(time.Second)
		w.start(2200, 0, func(c *client) { _ = c.send(job{Kind: Read, Response: 900_000}) })
		time.Sleep(time.Second)
		w.startProducer(100 * time.Millisecond)
		w.start(1, 0, w.repeat("new consumer", job{Kind: Read, Response: 900_000}, 1, 0, 2*time.Second))
		w.finishes(time.Hour)
		blocked := 0
		for c := range w.conns {
			if unsent, _ := c.socket.unsent(); unsent > 0 {
				blocked++
			}
		}
		if held := int64(blocked) * (blockedSenderBytes + minUnsent + overshootBytes); blocked == 0 || held > w.config.BusyClients.Used() {
			w.t.Errorf("%d senders hold %d bytes, and %d are counted", blocked, held, w.config.BusyClients.Used())
		}
		if w.config.BusyClients.Free() < 0 || w.Stats.Stalled.Load() != int64(2200-blocked) {
			w.t.Errorf("%d bytes are free after these closures: %v", w.config.BusyClients.Free(), w.Stats.Closures())
		}
	})
}

// Java's consumer sends its next fetch, and then processes records.
func TestConsumersMayPauseWhileMemoryLasts(t *testing.T) {
	inWorld(t, nodeWork, nodeClients, func(w *world) {
		w.start(600, 0, func(c *client) {
			for range 2 {
				_ = c.send(job{Kind: Read, Response: 200_000})
				time.Sleep(4 * time.Second)
				if _, err := io.CopyN(io.Discard, c, 4+200_000); err != nil {
					w.t.Error(err)
				}
			}
		})
		w.finishes(time.Minute)
	})
}

func TestHugeRequestsDoNotWaitForASlowOneWhileMemoryLasts(t *testing.T) {
	inWorld(t, 8<<20, 60<<20, func(w *world) {
		w.start(1, 500_000, w.repeat("uploader", job{Kind: Produce, Size: 14 << 20}, 1, 0, time.Minute))
		w.start(1, 0, w.repeat("producer", job{Kind: Produce, Size: 3 << 20}, 30, time.Second, time.Second))
		w.finishes(time.Hour)
	})
}

func TestOnlyLargeResponsesWaitForSlowReaders(t *testing.T) {
	inWorld(t, 8<<20, nodeClients, func(w *world) {
		w.start(1, 0, w.repeat("consumer", job{Kind: Read, Size: 12_000, Steps: 1, Work: 96_000}, 100, 200*time.Millisecond, 10*time.Millisecond))
		w.start(20, 1<<20, w.repeat("laptop", job{Kind: Read, Steps: 1, Work: 5 << 20, Built: 5 << 20}, 1, 0, 2*time.Minute))
		time.Sleep(time.Second)
		if used := w.config.Responses.Used(); used > 21<<20 {
			w.t.Errorf("responses take %d bytes", used)
		}
		w.finishes(time.Hour)
	})
}

func TestIdleConnectionsMakeRoomForNewOnes(t *testing.T) {
	inWorld(t, nodeWork, 100*connectionBytes, func(w *world) {
		w.startProducer(time.Second)
		for range 300 {
			w.start(1, 0, w.repeat("newcomer", job{Kind: Produce, Size: 5000}, 1, 0, time.Second))
			time.Sleep(minIdle / 50)
		}
		if w.finishes(time.Hour); w.config.BusyClients.Free() < 0 || !w.log.has("closed idle connection") {
			w.t.Errorf("%d bytes are free, and the log is: %s", w.config.BusyClients.Free(), &w.log)
		}
	})
}

func TestWaitersBeyondWhatMemoryAllowsAreClosedAndCounted(t *testing.T) {
	inWorld(t, 1<<20, 2<<20, func(w *world) {
		w.core <- struct{}{}
		w.start(100, 0, func(c *client) { _, _ = c.call(job{Kind: Produce, Size: 900_000}) })
		time.Sleep(2 * lastingExcess)
		closed := w.Stats.Stalled.Load()
		if closed == 0 || closed > 70 || w.config.BusyClients.Free() < 0 || w.Stats.Dropped.Load() != closed {
			w.t.Errorf("%d bytes are free after %d closures, with %d dropped writes", w.config.BusyClients.Free(), closed, w.Stats.Dropped.Load())
		}
		<-w.core
		if w.finishes(time.Minute); int64(len(w.handled)) != 100-closed {
			w.t.Errorf("%d requests were handled", len(w.handled))
		}
	})
}

// Any client can claim to be a node.
func TestUploadsThatStopAreClosedOnlyWhileOthersWait(t *testing.T) {
	for _, claimsToBeNode := range []bool{false, true} {
		inWorld(t, 4<<20, nodeClients, func(w *world) {
			stop := func(clients int) {
				w.start(clients, 0, func(c *client) {
					_, _ = c.call(job{Kind: Write, Exempts: claimsToBeNode})
					_ = c.sendPart(job{Kind: Produce, Size: 900_000}, 890_000)
				})
				time.Sleep(frameTimeout / 2)
			}
			if stop(2); w.Stats.Stalled.Load() > 0 {
				w.t.Error("connections were closed although memory was not short")
			}
			w.startProducer(time.Second)
			if stop(30); w.Stats.Stalled.Load() == 0 {
				w.t.Error("no connection was closed")
			}
			w.finishes(time.Hour)
		})
	}
}
