package main

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestInjectorUsesEachFaultBeforeItRepeatsOne(t *testing.T) {
	kinds := slices.Concat(processFaults, networkFaults, diskFaults, deviceFaultKinds)
	i := &injector{rand: rand.New(rand.NewPCG(1, 1)), kinds: kinds}
	var rounds [][]string
	for range 3 {
		var round []string
		for range kinds {
			round = append(round, i.nextKind())
		}
		if !slices.Equal(slices.Sorted(slices.Values(round)), slices.Sorted(slices.Values(kinds))) {
			t.Errorf("got %v, want each of %v once", round, kinds)
		}
		rounds = append(rounds, round)
	}
	if slices.Equal(rounds[0], rounds[1]) && slices.Equal(rounds[1], rounds[2]) {
		t.Errorf("the order is always %v", rounds[0])
	}
}
