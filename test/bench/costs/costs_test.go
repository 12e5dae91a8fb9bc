//go:build integration && linux

// Package costs times the everyday work of a compiled gregor binary. "make bench-costs" runs it, and test/bench/README.md has the method.
package costs

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
)

var (
	gregor     = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	earlier    = flag.String("earlier", "", "path of an earlier binary, which takes turns with the first")
	results    = flag.String("results", "../reports", "directory for the report")
	chosen     = flag.String("rows", "*", "names of rows, separated by commas; * stands for any text")
	seed       = flag.Uint64("seed", uint64(rand.Uint32()), "decides the names, types, widths and values of the columns; random by default")
	scale      = flag.Float64("scale", 1, "multiplies each number of records")
	rounds     = flag.Int("rounds", 3, "turns of each row, at each size and on each binary")
	quietTurns = flag.Duration("quiet", 4*time.Second, "length of a turn of quiet queries")
)

// row is a kind of work, and what it is compared with.
type row struct {
	name     string
	baseline string  // the name of a row above it
	target   float64 // the highest ratio to the baseline that is wanted, if there is one
	size     int     // the smaller size is a tenth of it
	work     work
}

// work sets up what all turns of a row share.
type work func(*site) turn

// turn does the work once, at a size. It returns an error if the work fails, or gives a wrong number of results.
type turn func(size int) (cost, error)

// cost is what a turn has used.
type cost struct {
	seconds float64 // of CPU time
	per     float64 // the records or seconds that share them
	written float64 // bytes that the node has written for each record; 0 if the node's work does not count
}

func (r row) sizes() [2]int { return [2]int{max(r.size/10, 1), r.size} }

// isOutside reports whether the row times another program, which is the same beside each binary.
func (r row) isOutside() bool {
	return strings.HasPrefix(r.name, "duckdb-") || strings.HasPrefix(r.name, "kcat-")
}

func scaled(records int) int { return max(int(float64(records)**scale), 100) }

// choose returns the rows that the flag names, with their baselines.
func choose(t *testing.T, all []row) []row {
	wanted := map[string]bool{}
	for pattern := range strings.SplitSeq(*chosen, ",") {
		var matches int
		for _, r := range all {
			if isMatch, _ := path.Match(pattern, r.name); isMatch { // a malformed pattern matches nothing
				wanted[r.name], wanted[r.baseline] = true, true
				matches++
			}
		}
		if matches == 0 {
			t.Fatalf("there is no row %q; test/bench/README.md lists them", pattern)
		}
	}
	return slices.DeleteFunc(all, func(r row) bool { return !wanted[r.name] })
}

func TestCosts(t *testing.T) {
	fmt.Printf("The seed is %d.\n", *seed)
	shapes := drawShapes(*seed)
	rows := choose(t, allRows(shapes))
	report := newReport(t)
	sites := []site{startSite(t, *gregor, shapes)}
	if *earlier != "" {
		sites = append(sites, startSite(t, *earlier, shapes))
	}
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			sides := r.takeTurns(t, sites)
			report.add(r, sides)
			if err := sides[0].err; err != nil {
				t.Error(err)
			}
		})
	}
	report.write(t)
}

// side is a row on one binary.
type side struct {
	turn  turn
	costs [2][]cost // of each round, for the smaller and the larger size
	err   error     // has ended its turns
}

func (r row) takeTurns(t *testing.T, sites []site) (sides []*side) {
	if r.isOutside() {
		sites = sites[:1]
	}
	for _, s := range sites {
		s.T = t
		sides = append(sides, &side{turn: r.work(&s)})
	}
	for i, size := range r.sizes() {
		for round := range *rounds {
			for _, s := range steady.Order(sides, round) {
				s.take(i, size)
			}
		}
	}
	return sides
}

func (s *side) take(sizeIndex, size int) {
	if s.err != nil {
		return
	}
	c, err := s.turn(size)
	if err != nil {
		s.err = fmt.Errorf("at the size %d: %w", size, err)
		return
	}
	s.costs[sizeIndex] = append(s.costs[sizeIndex], c)
}

// expect compares a number of results with the right one.
func expect(got, want int) error {
	if got != want {
		return fmt.Errorf("there are %d results, want %d", got, want)
	}
	return nil
}
