package storage

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// roomyFS is a disk that allows a large journal.
type roomyFS struct{ vfs.FS }

func (roomyFS) Usage(string) (total, free int64, err error) { return 100 << 30, 100 << 30, nil }

// pipeline is a producer that sends a few requests shortly after one another, each with a batch of 15 kB for every log.
type pipeline struct {
	logs, requests int
	saturated      bool
}

// bypassed returns the share of the bytes that a network volume has written only once. The first requests arrive together, as
// they do during a slow round.
func (p pipeline) bypassed(t *testing.T) float64 {
	w := sim.New(1)
	d := openJournaled(t, w, roomyFS{vfs.NewMemory()})
	d.flusher.latency.assumeHigh, d.journal.FirstSize = true, 8<<20
	if p.saturated {
		d.flusher.load.saturated, d.flusher.load.trial.without = w.Now(), 80e6
	}
	var logs []*Log
	for i := range p.logs {
		l, _, err := d.OpenLog(kafka.TopicPartition{Topic: "orders", Partition: int32(i)}, ordersA, DefaultOptions())
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	request := func() {
		for _, l := range logs {
			mustAppend(t, l, 0, batch(1, kv{"key", randomText(15_000)}))
		}
	}
	request() // a log's first round does not count its bytes
	w.Run(time.Millisecond)
	for range p.requests {
		request()
	}
	w.Run(time.Millisecond)
	before, bypassedBefore := d.flushedBytes(), d.Flushed(PathSegments)
	for range 2 * gatherRounds * p.requests {
		request()
		w.Run(maxGather / 7) // the timer of one round's linger fires during the next one's
	}
	share := float64(d.Flushed(PathSegments)-bypassedBefore) / float64(d.flushedBytes()-before)

	for range gatherRounds {
		request()
		w.Run(maxGather)
		if logs[0].Durable() != logs[0].End() {
			t.Errorf("%+v: a single request has waited for more than %v", p, maxGather)
		}
	}
	if d.flusher.gathering.active() {
		t.Errorf("%+v: rounds still gather after the load has ended", p)
	}
	return share
}

func TestRoundsGatherOnlyIfThatSparesASaturatedVolumeTheSecondCopy(t *testing.T) {
	for p, want := range map[pipeline]float64{ // any order
		{logs: 6, requests: 5, saturated: true}: 1,
		{logs: 6, requests: 5}:                  0,
		{logs: 6, requests: 3, saturated: true}: 0,
		{logs: 2, requests: 5, saturated: true}: 0,
	} {
		if got := p.bypassed(t); got != want {
			t.Errorf("%+v: a share of %.2f has bypassed the journal, want %v", p, got, want)
		}
	}
}

func TestADiskStaysSaturatedWhileRoundsGather(t *testing.T) {
	const took, pause = 3 * time.Millisecond, time.Millisecond
	w := sim.New(1)
	m := &loadMeter{runtime: w}
	for _, want := range []bool{false, true} {
		for range loadSeconds * time.Second / 2 / (took + pause) {
			m.roundBegan(w.Now())
			w.Run(took)
			m.roundEnded(w.Now(), took, 460_000, 0, 30)
			m.roundGathered(took)
			w.Run(pause)
		}
		if got := m.summary(w.Now()).Saturated; got != want {
			t.Errorf("after %v, the disk is saturated: %t", w.Now().Sub(sim.Epoch), got)
		}
	}
}

func TestRoundsGatherOnlyWhileThatIsFaster(t *testing.T) {
	const ms, seconds = time.Millisecond, 70
	for _, c := range []struct {
		roundTrip   time.Duration
		least, most time.Duration // of gathering
	}{{ms, 65 * time.Second, seconds * time.Second}, {5 * ms, 4 * time.Second, 8 * time.Second}} {
		w := sim.New(1)
		m := &loadMeter{runtime: w}
		var gathered time.Duration
		for w.Now().Sub(sim.Epoch) < seconds*time.Second {
			m.roundBegan(w.Now())
			if !m.gatheringPays() {
				w.Run(3 * ms)
				m.roundEnded(w.Now(), 3*ms, 240_000, 240_000, 15)
				continue
			}
			w.Run(3 * ms)
			m.roundEnded(w.Now(), 3*ms, 460_000, 0, 30)
			m.roundGathered(3 * ms)
			w.Run(c.roundTrip)
			gathered += 3*ms + c.roundTrip
		}
		if gathered < c.least || gathered > c.most {
			t.Errorf("with a round trip of %v, rounds have gathered for %v of %d s", c.roundTrip, gathered, seconds)
		}
	}
}
