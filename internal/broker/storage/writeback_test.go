package storage

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// writebackFS counts the bytes whose writeback has been started.
type writebackFS struct {
	roomyFS
	started *int64
}

func (fs writebackFS) Create(name string) (vfs.File, error) {
	file, err := fs.roomyFS.Create(name)
	return writebackFile{file, fs.started}, err
}

type writebackFile struct {
	vfs.File
	started *int64
}

func (f writebackFile) StartWriteback(_, length int64) { *f.started += length }

func TestOnlyLargeLocalRoundsStartTheWriteback(t *testing.T) {
	for _, test := range []struct {
		name     string
		batch    int // bytes for each of six logs in a round
		isVolume bool
		byRounds bool
	}{
		{name: "large rounds", batch: 30_000, byRounds: true},
		{name: "small rounds", batch: 8_000},
		{name: "network volume", batch: 30_000, isVolume: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var started, byAppends int64
			w := sim.New(1)
			d := openJournaled(t, w, writebackFS{roomyFS{vfs.NewMemory()}, &started})
			d.flusher.latency.assumeHigh, d.journal.FirstSize = test.isVolume, 32<<20
			var logs []*Log
			for i := range int32(6) {
				l, _, err := d.OpenLog(kafka.TopicPartition{Topic: "orders", Partition: i}, ordersA, DefaultOptions())
				if err != nil {
					t.Fatal(err)
				}
				logs = append(logs, l)
			}
			value := randomText(test.batch)
			for range 18 << 20 / len(logs) / test.batch {
				before := started
				for _, l := range logs {
					mustAppend(t, l, 0, batch(1, kv{"key", value}))
				}
				byAppends += started - before
				w.Run(time.Millisecond)
			}
			total, byRounds := d.flushedBytes(), started-byAppends
			want, unwanted := byAppends, byRounds
			if test.byRounds {
				want, unwanted = byRounds, byAppends
			}
			if want < total*3/4 || unwanted > 0 {
				t.Errorf("of %d bytes, rounds have started the writeback of %d, and appends of %d", total, byRounds, byAppends)
			}
		})
	}
}
