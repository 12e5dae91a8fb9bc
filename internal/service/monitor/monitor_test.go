package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// TestLagInTimeMatchesArrivals compares the estimated lag in time with the lag computed from each record's true arrival
// time. It simulates a day of uneven traffic, of which the group reads half.
func TestLagInTimeMatchesArrivals(t *testing.T) {
	random, k := rand.New(rand.NewPCG(1, 2)), &track{}
	var ends []mark
	for now, end := int64(1), int64(0); now < 86_400_000; now += 10_000 {
		if hour := now / 3_600_000; hour%4 != 3 && now > 1 {
			end += random.Int64N(100 * (hour%5 + 1))
		}
		ends = append(ends, mark{now, end})
		p := &diagnose.Position{Committed: end / 2, Lag: end - end/2}
		k.update(p, &diagnose.Partition{End: end}, now, minGroupSpan)
		if p.Lag == 0 {
			continue
		}
		arrived := ends[sort.Search(len(ends), func(i int) bool { return ends[i].offset > p.Committed })].time
		if want := float64(now - arrived); math.Abs(float64(p.Waiting.Milliseconds())-want) > want/5+10_000 {
			t.Fatalf("after %d ms: lag is %v, want %v ms", now, p.Waiting, want)
		}
		if len(k.ends) > 200 {
			t.Fatalf("%d marks", len(k.ends))
		}
	}
}

func TestOldTimestampsCountOnlyBeforeTheFirstMark(t *testing.T) {
	now := time.Now()
	k := &track{probe: &probe{first: now.Add(-time.Hour).UnixMilli()}}
	observe := func(committed, end int64) time.Duration {
		now = now.Add(10 * time.Second)
		p := &diagnose.Position{Committed: committed, Lag: end - committed}
		k.update(p, &diagnose.Partition{End: end}, now.UnixMilli(), minGroupSpan)
		k.applyProbe(p, now, time.Minute)
		return p.Waiting
	}
	if got := observe(0, 100); got < time.Hour {
		t.Errorf("records from before the first snapshot have a waiting time of %v, want at least 1h", got)
	}
	if got := observe(100, 200); got > 10*time.Second {
		t.Errorf("records that have just arrived have a waiting time of %v", got)
	}
}

func TestTransactionMarkersDoNotWait(t *testing.T) {
	k := &track{}
	for now := int64(1000); now <= 3_600_000; now += 1000 { // the partition ends with a marker
		k.update(&diagnose.Position{Committed: 5}, &diagnose.Partition{End: 6}, now, minGroupSpan)
	}
	p := &diagnose.Position{Committed: 5, Lag: 1}
	if k.update(p, &diagnose.Partition{End: 8}, 3_601_000, minGroupSpan); p.Waiting > time.Second {
		t.Errorf("a record that has just arrived has waited for %v", p.Waiting)
	}
}

func TestPartitionWithoutLeaderHasNoKnownWaitingTime(t *testing.T) {
	k, p := &track{}, &diagnose.Position{Committed: 5, LagUnknown: true}
	k.update(&diagnose.Position{Committed: 5}, &diagnose.Partition{End: 5}, 1000, minGroupSpan)
	k.update(p, &diagnose.Partition{Start: diagnose.Unknown, End: diagnose.Unknown}, 2000, minGroupSpan)
	g := diagnose.Group{Positions: []diagnose.Position{*p, {Committed: 7}}}
	if got := g.Progress(); !got.LagUnknown || got.Waiting != diagnose.Unknown {
		t.Errorf("got %+v", got)
	}
}

func TestForecastKnowsWhoseFilesGrow(t *testing.T) {
	for ownShare, want := range map[float64]bool{0: true, 0.1: true, 0.5: false, 1: false} {
		var r Recorder
		now := time.Unix(1_800_000_000, 0)
		for i := range 720 {
			growth := float64(i) / 36_000
			now = now.Add(RecordInterval)
			r.Record(&Stats{Counters: Counters{Time: now}, DiskUsed: 0.7 + growth, DiskOwn: 0.5 + ownShare*growth})
		}
		if got := r.OthersFillDisk(now); got != want {
			t.Errorf("with %v of the growth in its records: got %v", ownShare, got)
		}
	}
}

func TestSeriesSurviveARestartWithAGap(t *testing.T) {
	var before, after Recorder
	now := time.Unix(1_800_000_000, 0)
	record := func(r *Recorder, n int) {
		for i := range n {
			now = now.Add(RecordInterval)
			r.Record(&Stats{Counters: Counters{Time: now, BytesIn: int64(i) * 500}, DiskUsed: 0.5 + float64(i)/36_000})
		}
	}
	record(&before, 720)
	if left := before.DiskFullAt(now).Sub(now); left < 46*time.Hour || left > 50*time.Hour {
		t.Errorf("a disk that grows by 1%% per hour from 52%% is full in %v", left)
	}
	if data, err := before.Save(); err != nil || after.Load(data) != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Minute)
	record(&after, 2)
	s := after.Samples("bytes_in", now, time.Hour)
	if want := []float32{50, -1, -1, -1, -1, -1, -1, -1, 50}; len(s.Values) != 360 || !slices.Equal(s.Values[351:], want) {
		t.Errorf("%d values that end with %v", len(s.Values), s.Values[351:])
	}
	if s := after.Samples("bytes_in", now, 24*time.Hour); s.Step != 120 || s.Values[10] != 50 {
		t.Errorf("a day: %+v", s)
	}
}

func TestOnlyTheBusiestTopicsHaveSeries(t *testing.T) {
	var c charted
	for i := range 5 * maxCharted {
		c.add(fmt.Sprint(i), time.Now(), float64(i/(5*maxCharted-1)), 1)
	}
	if len(c.subjects) != maxCharted || c.subjects[fmt.Sprint(5*maxCharted-1)] == nil {
		t.Errorf("%d topics have series", len(c.subjects))
	}
}

func TestNotifiersShareWhatTheyHaveReported(t *testing.T) {
	notes, statuses := make(chan string, 10), make(chan int, 1)
	webhook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var n Notification
		select {
		case status := <-statuses:
			w.WriteHeader(status)
		default:
			_ = json.NewDecoder(r.Body).Decode(&n)
			notes <- n.Text
		}
	}))
	defer webhook.Close()
	shared, s := "", &diagnose.Snapshot{Time: time.Now()}
	node := func() *Notifier {
		return &Notifier{URL: webhook.URL, Cluster: "shop", Delay: 10 * time.Second, Load: func() string { return shared },
			Store: func(_ context.Context, text string) error { shared = text; return nil }}
	}
	down := []diagnose.Problem{{ID: "a", Severity: diagnose.Critical, Sentence: "<!here> is down", Cause: "Why."},
		{ID: "b", Severity: diagnose.Warning}}
	first, second := node(), node()
	for i, step := range []struct {
		n        *Notifier
		problems []diagnose.Problem
		want     string
	}{
		{first, down, ""}, {first, nil, ""}, // too short
		{first, down, ""}, {first, down, "503"}, {first, down, "shop: &lt;!here&gt; is down. Why."}, {first, down, ""},
		{second, down, ""}, {second, down, ""}, {second, nil, ""}, {second, nil, "resolved"},
		{first, nil, ""}, {first, nil, ""},
	} {
		if s.Time = s.Time.Add(10 * time.Second); step.want == "503" {
			statuses <- http.StatusServiceUnavailable
		}
		got := ""
		if err := step.n.Observe(t.Context(), s, step.problems); err != nil {
			got = err.Error()
		} else if len(notes) > 0 {
			got = <-notes
		}
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
