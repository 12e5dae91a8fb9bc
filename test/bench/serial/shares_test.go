package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestSamplesAreAttributedToStages(t *testing.T) {
	stages := []stage{
		{name: "round", functions: names{"s.(*round).run", "s.(*round).complete"}},
		{name: "lock", functions: names{"r.(*all)."}, except: names{"r.(*one)."}},
		{name: "fetcher", scope: perFetcher, functions: names{"r.fetch"}},
		{name: "without instances", scope: perFollower, functions: names{"r.fetch"}},
	}
	samples := []sample{
		{[]string{"syscall.Syscall", "s.(*round).complete", "s.(*round).run"}, 12}, // counts once
		{[]string{"s.(*round).run", "r.fetch"}, 8},                                 // counts for both stages
		{[]string{"s.(*round).complete.func1"}, 30},                                // was handed to another goroutine
		{[]string{"r.fetch"}, 40},
		{[]string{"r.(*all).open"}, 3},
		{[]string{"r.(*one).update", "r.(*all).open"}, 7},
	}
	got := attribute(samples, stages, map[scope]float64{perNode: 1, perFetcher: 4})
	want := []share{{"round", 1, 20, 12, 8}, {"lock", 1, 3, 0, 3}, {"fetcher", 4, 12, 0, 12}}
	if !slices.Equal(got, want) || usableCores(got) != 5 {
		t.Errorf("got %v and %v cores, want %v and 5", got, usableCores(got), want)
	}
}

func TestWaitsAreAttributedToTheHolderOfALock(t *testing.T) {
	got := longestWaits([]sample{
		{[]string{"sync.(*Mutex).Unlock", "a.f"}, 3},
		{[]string{"sync.(*Mutex).Unlock", "b.f", "a.f"}, 2},
		{[]string{"sync.(*Mutex).Unlock", "sync.(*RWMutex).Unlock", "b.f"}, 2},
		{[]string{"runtime.unlock", "a.f"}, 9},
	})
	if want := []lockWait{{"b.f", 4}, {"a.f", 3}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMissingFunctionIsAnError(t *testing.T) {
	program, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := checkNames(program, []stage{{functions: names{"serial.attribute", "serial.names."}}}); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"serial.attrib", "serial.(*gone)."} {
		if err := checkNames(program, []stage{{functions: names{name}}}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
