package main

import (
	"math"
	"testing"
)

func TestUnknownSystemsAreRejected(t *testing.T) {
	for _, c := range []struct {
		config
		valid bool
	}{
		{config{systems: []string{"gregor", "kafka, flush.messages=1"}}, true},
		{config{systems: []string{"gregor", "kafak"}}, false},
		{config{systems: []string{"earlier gregor"}}, false},
		{config{systems: []string{"earlier gregor"}, earlier: "old"}, true},
		{config{systems: []string{"kafka"}, cluster: 3}, true},
		{config{systems: []string{"kafka, flush.messages=1"}, cluster: 3}, false},
	} {
		if err := checkSelection(c.config); (err == nil) != c.valid {
			t.Errorf("systems %q, cluster %d, earlier %q: %v", c.systems, c.cluster, c.earlier, err)
		}
	}
}

func TestRatio(t *testing.T) {
	// The machine is twice as fast on every other turn.
	var a, b []figures
	for i := range 2 * turns {
		speed := float64(100 * (1 + i%2))
		a, b = append(a, figures{"x": 1.1 * speed}), append(b, figures{"x": speed})
	}
	if mean, deviation := ratio(a, b, 2, "x"); math.Abs(mean-1.1) > 1e-9 || deviation > 1e-7 {
		t.Error(mean, deviation)
	}
	if _, deviation := ratio(a[:turns], b[:turns], 1, "x"); !math.IsInf(deviation, 1) {
		t.Error("the standard error of a single round is finite, want +Inf")
	}
	if mean, _ := ratio(a, b, 2, "unknown"); mean != 0 {
		t.Error("got a ratio for a column without figures, want 0")
	}
}
