package backup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// chained is what the name of a step says.
type chained struct {
	name             string
	number, previous Number
	packs            int
}

func listSteps(h bucket.Home, upTo Number) (all []chained, err error) {
	err = h.Walk(stepsDir, func(name string) bool {
		s := chained{name: name}
		if _, err := fmt.Sscanf(name, stepFormat, &s.number, &s.previous, &s.packs); err == nil {
			all = append(all, s)
		}
		return s.number <= upTo
	})
	return all, err
}

func missingStep(h bucket.Home, n Number) error {
	return h.Explain(fmt.Sprintf(stepsDir+"%016x-*", n), bucket.ErrMissing)
}

// chain returns the steps that lead to a state, oldest first. The bucket may have others, which no controller has gone on
// from. After a missing step, it goes on with the one before it, unless missing returns an error.
func chain(h bucket.Home, to Cut, missing func(error) error) (steps []chained, err error) {
	all, err := listSteps(h, to.Number)
	next := to.Number
	for _, s := range slices.Backward(append([]chained{{}}, all...)) {
		if err == nil && next >= to.Oldest && s.number < next {
			next, err = s.number, missing(missingStep(h, next))
		}
		if next >= to.Oldest && s.number == next {
			steps, next = append(steps, s), s.previous
		}
	}
	slices.Reverse(steps)
	return steps, err
}

// Audit returns bucket.ErrMissing if the bucket lacks an object that later steps would build on. It lists the packs, but
// does not read them.
func Audit(h bucket.Home, head Cut) (listed int, err error) {
	state, err := ReadState(h, head)
	if err == nil {
		_, err = readStoredMetadata(h, state)
	}
	steps, broken := chain(h, head, func(err error) error { return err })
	packs := map[Number]int{}
	err = cmp.Or(err, broken, h.Walk(packsDir, func(name string) bool {
		var n Number
		_, _ = fmt.Sscanf(name, packsDir+"%016x", &n) // any other object counts for no step
		packs[n]++
		listed++
		return true
	}))
	if i := slices.IndexFunc(steps, func(s chained) bool { return packs[s.number] < s.packs }); err == nil && i >= 0 {
		err = h.Explain(fmt.Sprintf(packsDir+"%016x-*", steps[i].number), bucket.ErrMissing)
	}
	return listed + len(steps), err
}

// Progress is how far a backup has got, according to the bucket.
type Progress struct {
	Step           Number // the last one
	Oldest, Newest Cut    // that can be restored; zero if there is none
	// Committed is the last cut that another step goes on from. Some controller must have committed it.
	Committed Number
}

// ReadProgress lists the backup's states and steps.
func ReadProgress(h bucket.Home) (p Progress, err error) {
	cuts, err := Source{Home: h}.Cuts()
	if err != nil {
		return p, err
	}
	complete := map[Number]bool{}
	for _, c := range cuts {
		complete[c.Number] = true
		p.Oldest, p.Newest = cmp.Or(p.Oldest, c), c
	}
	err = h.Walk(stepsDir, func(name string) bool {
		var s chained
		_, _ = fmt.Sscanf(name, stepFormat, &s.number, &s.previous, &s.packs) // any other object counts as step 0
		p.Step = max(p.Step, s.number)
		if complete[s.previous] {
			p.Committed = max(p.Committed, s.previous)
		}
		return true
	})
	return p, err
}
