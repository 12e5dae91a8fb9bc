package usage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOnlyRepeatedRefusalsAreLasting(t *testing.T) {
	for name, c := range map[string]struct {
		seconds []int64
		want    int
	}{
		"one burst":            {[]int64{0, 0, 0, 1, 1, 2}, 0},
		"two mistakes":         {[]int64{0, 0, 0, 60, 60}, 0},
		"a short while":        {[]int64{0, 10, 20, 29}, 0},
		"half a minute":        {[]int64{0, 15, 30}, 1},
		"once a minute":        {[]int64{0, 60, 120}, 1},
		"a mistake afterwards": {[]int64{0, 15, 30, 150}, 0},
	} {
		var l Losses
		var last time.Time
		for _, second := range c.seconds {
			last = time.Unix(second, 0)
			l.Add(NewLedger().Open("ann", fmt.Sprint("producer-", second), "here"), Mishap{Topic: "t", Reason: wire.LossNoKey}, last)
		}
		if got := l.Lasting(last.Add(119 * time.Second)); len(got) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		if got := l.Lasting(last.Add(2 * time.Minute)); len(got)+len(l.byKey)+len(l.taken) > 0 {
			t.Errorf("%s: still has %v and %v", name, got, l.taken)
		}
	}
}

func TestFloodNeitherDisplacesLossesNorKeepsThemOut(t *testing.T) {
	type source struct{ id, host, topic string }
	for name, c := range map[string]struct {
		flood     func(word string) source
		isMissing bool // the topic of the real clients
	}{
		"topics":         {func(w string) source { return source{"flood", "here", w} }, true},
		"ids":            {func(w string) source { return source{w, "here", "flooded"} }, true},
		"ids and topics": {func(w string) source { return source{w, "there", w} }, true},
		"everything":     {func(w string) source { return source{w, w, w} }, false},
	} {
		var l Losses
		var at time.Time
		lines := 0
		add := func(s source, missing bool) {
			if l.Add(NewLedger().Open("ann", s.id, s.host), Mishap{Topic: s.topic, Missing: missing, Reason: wire.LossDenied}, at) != nil {
				lines++
			}
		}
		for round := range int64(6) {
			at = time.Unix(10*round, 0)
			add(source{"early", "here", "t"}, c.isMissing)
			for i := range rune(1000) {
				add(c.flood(string('一'+i)), true)
			}
			add(source{"late", "here", "t"}, c.isMissing)
		}
		real := slices.DeleteFunc(l.Lasting(at), func(l wire.Loss) bool { return l.Topic != "t" })
		if len(real) != 2 || !real[0].Crowded || len(l.entries) > lossesOfClass+2 || lines < 2 || lines > 3 {
			t.Errorf("%s: %d entries, %d log lines, and %v", name, len(l.entries), lines, real)
		}
	}
}

func TestLossesOfJobWithNewIDInEachRun(t *testing.T) {
	for _, gap := range []int64{2, 40} {
		var l Losses
		var at time.Time
		add := func(id string) {
			l.Add(NewLedger().Open("ann", id, "here"), Mishap{Topic: "t", Reason: wire.LossNoKey}, at)
		}
		for run := range int64(40) {
			at = time.Unix(gap*run, 0)
			add(string('一' + rune(run)))
			if run == 19 && len(l.Lasting(at)) != 1 {
				t.Errorf("every %d s: the job has the warnings %v", gap, l.Lasting(at))
			}
			if run >= 20 {
				add("steady")
			}
		}
		if got := l.Lasting(at); len(got) != 1 || got[0].ClientID != "steady" {
			t.Errorf("every %d s: got %v, want the steady client", gap, got)
		}
	}
}

func TestLossesLogEachFalseRetryOnce(t *testing.T) {
	var l Losses
	client, at := NewLedger().Open("ann", "old", "here"), time.Unix(0, 0)
	for _, topic := range []string{"a", "b"} {
		m := Mishap{Topic: topic, Reason: wire.LossFalseRetry}
		first, second := l.Add(client, m, at), l.Add(client, m, at)
		if first == nil || second != nil {
			t.Errorf("%s: logged %v and %v", topic, first, second)
		}
	}
}
