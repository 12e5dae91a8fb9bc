package main

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// seeds is a series of consecutive seeds. Its functions get the number of seeds that have run.
type seeds struct {
	first    uint64
	enough   func(done int) bool
	progress func(done int) string
}

func countedSeeds(first uint64, n int) seeds {
	return seeds{
		first:    first,
		enough:   func(done int) bool { return done >= n },
		progress: func(done int) string { return fmt.Sprintf("%d of %d seeds", done, n) },
	}
}

// freshSeeds begins at a random seed, and ends after some time. The progress names the next seed, in case a run hangs.
func freshSeeds(duration time.Duration) seeds {
	first, end := 1+rand.Uint64N(1e12), time.Now().Add(duration)
	fmt.Printf("searching for %v, from seed %d\n", duration, first)
	return seeds{
		first:  first,
		enough: func(done int) bool { return done > 0 && time.Now().After(end) },
		progress: func(done int) string {
			return fmt.Sprintf("at seed %d with %v left: %d seeds", first+uint64(done), time.Until(end).Round(time.Second), done)
		},
	}
}
