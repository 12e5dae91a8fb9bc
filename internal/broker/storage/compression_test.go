package storage

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func randomText(size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return string(b)
}

func TestCompressionBeginsWithinASecondOfSaturation(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	trickle := rounds{5 * s, ms, ms, 4 << 10, 3}
	slowStart := rounds{2 * s, 50 * ms, 5 * ms, 4 << 10, 1}
	full := rounds{900 * ms, 4 * ms, 4 * ms, 240 << 10, 3}
	for name, c := range map[string]struct { // any order
		series   []rounds
		cpuDelay time.Duration
		want     bool
	}{
		"full":               {series: []rounds{trickle, full}, want: true},
		"after a slow start": {series: []rounds{slowStart, {ms, ms, ms, 100 << 10, 1}, full}, want: true},
		"shortly afterwards": {series: []rounds{trickle, full, trickle}, want: true},
		"long afterwards":    {series: []rounds{trickle, full, {35 * s, 10 * ms, ms, 4 << 10, 1}}},
		"bandwidth to spare": {series: []rounds{trickle, {5 * s, ms, ms, 240 << 10, 3}}},
		"a lone producer":    {series: []rounds{trickle, {5 * s, 4 * ms, 4 * ms, 240 << 10, 1}}},
		"short of CPU":       {series: []rounds{trickle, full, full}, cpuDelay: 3 * ms},
	} {
		w := sim.New(1)
		m := &loadMeter{runtime: starved{w, c.cpuDelay}}
		for _, r := range c.series {
			r.run(w, m)
		}
		if got := m.roundBegan(w.Now()); got != c.want {
			t.Errorf("%s: the disk has looked saturated: %t", name, got)
		}
	}
}

func TestOnlyASaturatedVolumeGetsCompressedFrames(t *testing.T) {
	for _, write := range []time.Duration{100 * time.Microsecond, time.Millisecond} {
		for _, saturated := range []bool{false, true} {
			l := newTimedLog(t, write)
			if saturated {
				l.dir.flusher.load.saturated = l.rt.now
			}
			l.append(20_000)
			l.rt.run()
			if frames, _ := l.dir.JournalCompressed(); (frames > 0) != (saturated && write >= slowWrite) {
				t.Errorf("%d compressed frames at %v a write; saturated: %t", frames, write, saturated)
			}
		}
	}
}

func TestOnlyRecordsThatShrinkRaiseTheLightLoad(t *testing.T) {
	var c compression
	rounds := func(saved int) (attempts int, light int64) {
		for range 10 * retryRounds {
			var from int
			if from, light = c.plan(true); from > 0 {
				attempts++
				c.learn(1000, saved)
			}
		}
		return attempts, light
	}
	for range 2 {
		if attempts, light := rounds(0); attempts > 20 || light != lightLoad {
			t.Errorf("random records: %d attempts, and a light load of %d", attempts, light)
		}
		if attempts, light := rounds(900); attempts < 7*retryRounds || light < 2*lightLoad || light > 3*lightLoad {
			t.Errorf("text: %d attempts, and a light load of %d", attempts, light)
		}
		rounds(0)
	}
}

// shutsOutOlderVersions reports whether meta.properties has another value of "journal" than the one that they accept.
func shutsOutOlderVersions(t *testing.T, fs vfs.FS) bool {
	data, err := vfs.ReadFile(fs, "/data/"+metaFile, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(data), "\njournal=") && !strings.Contains(string(data), "\njournal=1\n")
}

func hasCompressedRecords(t *testing.T, fs vfs.FS) bool {
	names, err := fs.List("/data")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if data, _ := vfs.ReadFile(fs, "/data/"+name, journal.MaxSize); len(journaltest.Decompress(data)) > 0 {
			return true
		}
	}
	return false
}

func TestOlderVersionsAreShutOutBeforeRecordsAreCompressed(t *testing.T) {
	random, cuts := rand.New(rand.NewPCG(1, 1)), 0
	cutPower := func(fs *vfs.Memory) {
		fs.BeforeChange(func(c vfs.Change) {
			if left := fs.Crash(random); hasCompressedRecords(t, left) {
				if cuts++; !shutsOutOlderVersions(t, left) {
					t.Errorf("an older version would open the directory after a power cut at %s %s", c.Op, c.Name)
				}
			}
		})
	}
	l := newTimedLog(t, time.Millisecond)
	l.dir.flusher.compression.forced = func() bool { return true }
	mustAppend(t, l.Log, 0, batch(1, kv{"key", randomText(20_000)}))
	l.rt.run()
	if shutsOutOlderVersions(t, l.memory) {
		t.Error("older versions are shut out, although nothing has shrunk")
	}
	cutPower(l.memory)
	l.append(20_000)
	l.rt.run()
	if err := l.dir.SaveRegistration(Registration{Epoch: 7}); err != nil {
		t.Fatal(err)
	}

	fs := l.memory.Crash(random)
	if ends, err := InspectEnds(fs, "/data"); err != nil || len(ends) != 1 || ends[0].End != l.End() {
		t.Errorf("the log ends at %d, but InspectEnds returns %v, %v", l.End(), ends, err)
	}
	cutPower(fs)
	d := openDirectory(t, newManualRuntime(2), fs)
	openLog(t, d, *l.Options())
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	meta, _, err := ReadMeta(fs, "/data")
	if cuts == 0 || meta.Registration.Epoch != 7 {
		t.Errorf("after %d power cuts and a clean stop: %+v, %v", cuts, meta, err)
	}
}
