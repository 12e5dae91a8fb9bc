package backup

// A restore needs the packs of every step since its oldest run, which are over 100,000 objects with the default settings. A
// summary repeats many of them in one. It is only a short cut: a reader that lacks it reads the steps.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

const (
	summariesDir = "backup/summaries/"
	// summaryFormat has the last step first, so that a summary expires after all of its steps.
	summaryFormat = summariesDir + "%016x-%016x"
	// A summary is full with summarySteps steps that have packs, or with summaryExtents extents.
	summarySteps, summaryExtents = 256, 100_000
)

// summarized is a step in a summary.
type summarized struct {
	Step  Number `json:"step"`
	Packs []Pack `json:"packs"`
}

// summarize adds the step to those that wait for a summary, and stores that if it is full.
func (s *Step) summarize(h bucket.Home, waiting []summarized) ([]summarized, error) {
	if len(s.Packs) == 0 {
		return waiting, nil
	}
	waiting = append(slices.Clip(waiting), summarized{s.Number, s.Packs})
	extents := 0
	for _, step := range waiting {
		for _, p := range step.Packs {
			extents += len(p.Extents)
		}
	}
	if len(waiting) < summarySteps && extents < summaryExtents {
		return waiting, nil
	}
	return nil, s.writeJSON(h, fmt.Sprintf(summaryFormat, s.Number, waiting[0].Step), waiting)
}

// summary is what the name of one says.
type summary struct {
	name        string
	first, last Number
}

func listSummaries(h bucket.Home) (all []summary, err error) {
	err = h.Walk(summariesDir, func(name string) bool {
		s := summary{name: name}
		if _, err := fmt.Sscanf(name, summaryFormat, &s.last, &s.first); err == nil {
			all = append(all, s)
		}
		return true
	})
	return all, err
}

// readSteps calls visit with the packs of some steps, in order.
func (s Source) readSteps(steps []chained, visit func([]Pack) error) error {
	steps = slices.DeleteFunc(slices.Clone(steps), func(c chained) bool { return c.packs == 0 })
	var summaries []summary
	err := s.try(func() (err error) {
		summaries, err = listSummaries(s.Home)
		return err
	})
	known := map[Number][]Pack{}
	for some := range slices.Chunk(steps, windowObjects) {
		for ; len(summaries) > 0 && summaries[0].first <= some[len(some)-1].number && err == nil; summaries = summaries[1:] {
			if summaries[0].last >= some[0].number {
				err = s.readSummary(summaries[0].name, known)
			}
		}
		if err != nil {
			return err
		}
		packs := make([][]Pack, len(some))
		err = s.each(len(some), func(i int) error {
			if packs[i] = known[some[i].number]; packs[i] != nil {
				return nil
			}
			return readDocument(s.Home, some[i].name, &packs[i])
		})
		for _, step := range some {
			delete(known, step.number)
		}
		if err == nil {
			err = visit(slices.Concat(packs...))
		}
	}
	return err
}

func (s Source) readSummary(name string, into map[Number][]Pack) error {
	var steps []summarized
	if err := s.try(func() error { return readDocument(s.Home, name, &steps) }); err != nil && !bucket.IsPermanent(err) {
		return err
	}
	for _, step := range steps {
		into[step.Step] = step.Packs
	}
	return nil
}
