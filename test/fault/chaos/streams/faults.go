package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// fault is something that can happen to an instance.
type fault struct {
	name        string
	inject      func(d *testRun, i int) error
	maxDowntime time.Duration // the longest that the instance stays down
}

// An instance that restarts within a few seconds finds its old membership still in the group. One that is down for
// longer than the session timeout finds that its tasks have moved to other instances.
var faults = []fault{
	{"killed", (*testRun).kill, 2 * time.Second},
	{"killed for longer", (*testRun).kill, 20 * time.Second},
	{"stopped", (*testRun).stop, 10 * time.Second},
	{"killed, state lost", func(d *testRun, i int) error {
		if err := d.kill(i); err != nil {
			return err
		}
		return os.RemoveAll(d.stateDir(i))
	}, 5 * time.Second},
	{"all killed", func(d *testRun, _ int) error {
		for i := range d.instances {
			if err := d.kill(i); err != nil {
				return err
			}
		}
		return nil
	}, 3 * time.Second},
}

// settleTime lets instances that have started get their tasks before an absence.
const settleTime = 6 * time.Second

// injectFaults injects random faults until ctx is done, and then restarts the instances that are down.
func (d *testRun) injectFaults(ctx context.Context) error {
	begun := time.Now()
	back := [len(d.instances)]time.Time{}
	next := time.Now().Add(10 * time.Second)
	absenceIsNext := true
	for {
		over := ctx.Err() != nil
		for i := range d.instances {
			if d.instances[i] == nil && (over || time.Now().After(back[i])) {
				if err := d.start(i); err != nil {
					return err
				}
			}
		}
		if over {
			return nil
		}
		if absenceIsNext && slices.Contains(d.instances[:], nil) {
			next = time.Now().Add(settleTime)
		}
		if time.Now().After(next) && absenceIsNext {
			i, a := d.random.IntN(len(d.instances)), absences[d.random.IntN(len(absences))]
			away := minAbsence + time.Duration(d.random.Int64N(int64(minAbsence/2)))
			fmt.Printf("%6.1f s  instance %d: %s, for %v\n", time.Since(begun).Seconds(), i, a.name, away.Round(100*time.Millisecond))
			if err := d.injectAbsence(a, i, away); err != nil {
				return err
			}
			d.counts[a.name]++
			next = time.Now().Add(time.Duration(d.random.Int64N(int64(settleTime))))
			absenceIsNext = d.random.IntN(3) == 0
		} else if time.Now().After(next) {
			absenceIsNext = d.random.IntN(2) == 0
			i, w := d.random.IntN(len(d.instances)), faults[d.random.IntN(len(faults))]
			away := time.Duration(d.random.Int64N(int64(w.maxDowntime)))
			fmt.Printf("%6.1f s  instance %d: %s, restarts after %v\n", time.Since(begun).Seconds(), i, w.name, away.Round(100*time.Millisecond))
			if err := w.inject(d, i); err != nil {
				return err
			}
			d.counts[w.name]++
			for i := range d.instances {
				if d.instances[i] == nil && time.Now().After(back[i]) {
					back[i] = time.Now().Add(away)
				}
			}
			next = time.Now().Add(time.Second + time.Duration(d.random.Int64N(int64(9*time.Second))))
		}
		time.Sleep(20 * time.Millisecond)
	}
}
