package keys

import (
	"errors"
	"math/rand/v2"
	"path"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// model has an index, and the key at each offset of its log.
type model struct {
	*Index
	t    *testing.T
	rand *rand.Rand
	keys []kafka.KeyHash
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 1))}
	directory, err := storage.OpenDirectory(sim.New(seed), vfs.NewMemory(), "/logs", storage.DirectoryConfig{NodeID: 1})
	m.check(err)
	log, _, err := directory.OpenLog(kafka.TopicPartition{Topic: "t"}, kafka.TopicID{1}, storage.DefaultOptions())
	m.check(err)
	m.Index = Open(log, new(atomic.Int64))
	return m
}

func (m *model) check(err error) {
	if m.t.Helper(); err != nil {
		m.t.Fatal(err)
	}
}

// key returns one of 256 keys, of which a few are frequent.
func (m *model) key() kafka.KeyHash {
	return kafka.HashKey(kafka.TopicID{1}, []byte{byte(m.rand.IntN(1 << m.rand.IntN(9)))})
}

func (m *model) append(epoch int32, count int) {
	b := record.NewBuilder(record.DefaultBatchOptions())
	for range count {
		b.Add(1, nil, nil)
		m.keys = append(m.keys, m.key())
	}
	m.check(m.Log.AppendAsLeader(epoch, 1, []*storage.Append{{Batch: b.Build()}}))
}

func (m *model) catchUp() {
	for at := m.State().Next; at < m.Log.End(); at++ {
		m.Add(m.State(), at, []Entry{{Key: m.keys[at], Place: record.Place{Bits: uint64(at), Timestamp: -at}}}, at+1)
	}
}

func (m *model) reopen() {
	if m.Close(); m.memory.Load() != 0 {
		m.t.Fatalf("a closed index counts %d bytes", m.memory.Load())
	}
	m.Index = Open(m.Log, m.memory)
}

// compare returns the errors of lookups, and fails the test if they give a wrong answer.
func (m *model) compare(key kafka.KeyHash, from, to int64, hint Hint) error {
	var want []Entry
	for at := from; at < to; at++ {
		if m.keys[at] == key {
			want = append(want, Entry{key, uint64(at) << flagBits, record.Place{Bits: uint64(at), Timestamp: -at}})
		}
	}
	last, found, err := m.Last(key, from, to, hint)
	if err == nil && (found != (want != nil) || found && last != want[len(want)-1]) {
		m.t.Fatalf("Last in [%d, %d) gives %d, %v for a key with %d records", from, to, last.Offset(), found, len(want))
	}
	got, unlisted := m.List(key, from, to, 100)
	if unlisted == nil && !slices.Equal(got, want[:min(len(want), 100)]) {
		m.t.Fatalf("List in [%d, %d) gives %v, want %v", from, to, got, want)
	}
	return errors.Join(err, unlisted)
}

func TestIndexAgreesWithAScan(t *testing.T) {
	for seed := range uint64(20) {
		m, start, epoch := newModel(t, seed), int64(0), int32(0)
		for range 200 {
			key := m.key()
			hint := m.Prepare(key)
			m.append(epoch, 1+m.rand.IntN(60))
			m.catchUp()
			switch n := m.rand.IntN(20); n {
			case 0, 1:
				_, err := m.Log.Truncate(max(m.Log.End()-m.rand.Int64N(200), start+60))
				m.check(err)
				if m.keys, epoch = m.keys[:m.Log.End()], epoch+1; n == 0 {
					m.Truncate(m.Log.End())
					break
				}
				m.append(epoch, 60) // the files were not removed before a crash
				fallthrough
			case 2:
				m.reopen()
				hint = Hint{}
			case 3:
				start += (m.Log.End() - start) / 3
			case 4:
				before := m.rand.Int64N(m.Log.End())
				m.check(m.Forget(map[kafka.KeyHash]int64{key: before}))
				for at := range before {
					if m.keys[at] == key {
						m.keys[at] = kafka.KeyHash{}
					}
				}
			default:
				m.check(errors.Join(m.Flush(m.Log.End()-m.rand.Int64N(30)), m.Merge(start, 0)))
			}
			m.catchUp()
			from := start + m.rand.Int64N(m.Log.End()-start+1)
			m.check(m.compare(key, start, m.Log.End(), hint))
			m.check(m.compare(m.key(), from, from+m.rand.Int64N(m.Log.End()-from+1), Hint{}))
		}
		if len(m.files) > 12 {
			t.Errorf("seed %d: %d files are left", seed, len(m.files))
		}
	}
}

func TestDamagedFileNeverGivesAWrongAnswer(t *testing.T) {
	m, noticed := newModel(t, 1), 0
	m.append(0, 200)
	for round := range 300 {
		m.StartAt(0)
		m.catchUp()
		m.check(m.Flush(200))
		fs, dir := m.Log.Place()
		f, err := fs.Open(path.Join(dir, m.files[0].name()))
		m.check(err)
		if _, size := m.Sizes(); round%10 == 0 {
			err = f.Truncate(m.rand.Int64N(size))
		} else {
			_, err = f.WriteAt([]byte{byte(round)}, m.rand.Int64N(size>>m.rand.IntN(5)))
		}
		m.check(errors.Join(err, f.Release()))
		for _, key := range m.keys {
			if errors.Is(m.compare(key, 0, 200, Hint{}), ErrDamaged) {
				noticed++
				m.catchUp()
			}
			m.check(m.compare(key, 0, 200, Hint{}))
		}
	}
	if noticed < 150 {
		t.Errorf("only %d of the files were dropped", noticed)
	}
}

func TestWhatWasReadDuringATruncationIsNotIndexed(t *testing.T) {
	m := newModel(t, 1)
	m.append(0, 10)
	thaw, seen := m.Freeze(), m.State()
	m.Add(seen, 0, nil, 10)
	thaw(10)
	m.Add(seen, 0, nil, 10)
	m.catchUp()
	m.check(m.compare(m.keys[0], 0, 10, Hint{}))
}

func TestMergeDropsWhatCompactionHasReplaced(t *testing.T) {
	m := newModel(t, 1)
	for range mergeFactor {
		m.append(0, 1000)
		m.catchUp()
		m.check(m.Flush(m.Log.End()))
	}
	if m.check(m.Merge(0, m.Log.End())); len(m.files) != 1 || m.files[0].count > 256 {
		t.Fatalf("%d files, the first with %d entries", len(m.files), m.files[0].count)
	}
	for at, key := range m.keys {
		if e, found, _ := m.Last(key, 0, m.Log.End(), Hint{}); !found || e.Offset() < int64(at) {
			t.Fatalf("the key at offset %d has version %d", at, e.Offset())
		}
	}
}

func TestReadOfAHistoryVisitsEachRowAboutOnce(t *testing.T) {
	visits := func(events int) int {
		m, key := newModel(t, 1), kafka.KeyHash{1}
		end := int64(2 * events)
		for at := int64(0); at < end; at += 2 {
			m.Add(m.State(), at, []Entry{{Key: key}, {Key: m.key(), value: 1 << flagBits}}, at+2)
		}
		read := 0
		for from := int64(0); from < end; from += 2000 { // as after a compressed batch, the row before is another key's
			page, err := m.List(key, from, end, 1000)
			m.check(err)
			_, _, err = m.Last(key, 0, from, Hint{})
			m.check(err)
			read += len(page)
		}
		if read != events {
			t.Fatalf("read %d of %d events", read, events)
		}
		return m.visited
	}
	if few, many := visits(10_000), visits(100_000); few < 10_000 || many > 11*few {
		t.Errorf("%d rows for 10,000 events, and %d for 100,000", few, many)
	}
}
