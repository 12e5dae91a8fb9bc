package eventstore

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func (f fixture) put(key string, expected Version, words string) {
	_, err := f.Append(f.ctx, key, expected, eventsOf(words)...)
	f.is(err, nil)
}

func (f fixture) trim(before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	_, err := kadm.NewClient(f.connect()).DeleteRecords(f.ctx, offsets)
	f.is(err, nil)
}

// reads checks the iterator, a strict load and an update from a snapshot, which must all agree.
func (f fixture) reads(key string, after Version, want string, wantErr error) {
	f.Helper()
	compare := func(events []Event, err error) {
		f.Helper()
		var got []string
		for _, e := range events {
			if e.Erased() {
				e.Value = []byte("ERASED")
			}
			got = append(got, string(e.Value))
		}
		if !errors.Is(err, wantErr) || fmt.Sprint(got) != "["+want+"]" {
			f.Errorf("%s after %v: got %v and %v, want [%s] and %v", key, after, got, err, want, wantErr)
		}
	}
	events, _, err := f.Strict().LoadAfter(f.ctx, key, after)
	compare(events, err)
	events = nil
	_, err = f.UpdateAfter(f.ctx, key, after, func(later []Event) ([]Event, error) {
		events = later
		return nil, nil
	})
	compare(events, err)
	events, err = nil, nil
	for e, failure := range f.Events(f.ctx, key, after) {
		if err = failure; err == nil {
			events = append(events, e)
		}
	}
	compare(events, err)
}

func TestHistoryIsWholeOrSaysThatItIsNot(t *testing.T) {
	f := start(t, 1)
	f.put("gone", None, "1")    // 0
	f.put("ann", None, "100")   // 1
	f.put("ann", 1, "-90")      // 2
	f.put("bob", None, "a b c") // 3 to 5
	f.put("ann", 2, "5")        // 6
	f.put("young", None, "x y") // 7 and 8
	f.reads("ann", None, "100 -90 5", nil)
	f.reads("ann", 1, "-90 5", nil)
	f.reads("ann", 6, "", nil)
	f.reads("new", None, "", nil)
	f.reads("ann", 5000, "", ErrStaleSnapshot)
	f.reads("ann", 3, "", ErrStaleSnapshot)

	f.trim(4)
	f.reads("ann", None, "", ErrIncomplete)
	f.reads("ann", 1, "", ErrIncomplete)
	f.reads("ann", 2, "5", nil)
	f.reads("bob", None, "", ErrIncomplete)
	f.reads("bob", 4, "c", nil)
	f.reads("gone", None, "", ErrIncomplete)
	f.reads("gone", 0, "", ErrIncomplete)
	f.reads("young", None, "x y", nil)
	f.reads("young", 2, "", ErrStaleSnapshot)
	if events, version, err := f.Load(f.ctx, "ann"); len(events) != 1 || version != 6 || err != nil {
		t.Errorf("a store that is not strict returns %v, %v and %v", events, version, err)
	}
}

func TestIteratorSpansPagesAndStops(t *testing.T) {
	f, version := start(t, 1), None
	for range 10 {
		next, err := f.UpdateAfter(f.ctx, "a", version, func([]Event) ([]Event, error) { return make([]Event, 250), nil })
		f.is(err, nil)
		version = next
	}
	want := Version(11)
	for e, err := range f.Events(f.ctx, "a", 10) {
		if f.is(err, nil); e.Version != want {
			t.Fatalf("got version %v, want %v", e.Version, want)
		}
		if want++; want == 2200 {
			break
		}
	}
	if want != 2200 {
		t.Errorf("the events end before %v", want)
	}
}

func TestErasedKeyIsToldFromAnEventAndVoidsItsSnapshots(t *testing.T) {
	f := start(t, 1)
	f.put("ann", None, "100 -90")
	erasure, err := f.Erase(f.ctx, "ann")
	if f.is(err, nil); !erasure.Found || !erasure.Recorded || erasure.KeyHash == "" {
		t.Errorf("got %+v", erasure)
	}
	f.reads("ann", 1, "", ErrStaleSnapshot)
	_, err = f.Append(f.ctx, "ann", 2, Event{Headers: []kgo.RecordHeader{{Key: "type"}}}, Event{Value: []byte("7")})
	f.is(err, nil)
	f.reads("ann", None, "ERASED  7", nil)
	if _, err := New(f.connect(), "missing").Erase(f.ctx, "ann"); err == nil {
		t.Error("erased from a topic that does not exist")
	}
}

func TestCreateCanBeRepeated(t *testing.T) {
	f := start(t, 1, gregortest.Start(t).Addr())
	store := New(f.connect(), "new")
	f.is(store.Create(f.ctx, 3, nil), nil)
	_, err := store.Append(f.ctx, "a", None, Event{})
	f.is(err, nil)
	f.is(store.Create(f.ctx, 3, nil), nil)
	f.create("plain", 1, "false")
	f.is(New(f.connect(), "plain").Create(f.ctx, 1, nil), ErrNoIndex)
	f.is(New(f.connect(), "other").Create(f.ctx, 1, map[string]string{"retention.ms": "x"}), kerr.InvalidConfig)
}
