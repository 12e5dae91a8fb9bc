//go:build integration

package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

// reader is something that reads the cell's topic for a user.
type reader interface {
	// start begins to read, where stop has left off.
	start()
	stop()
	// hold keeps a running reader from reading, until the caller releases it.
	hold() (release func())
	// poll returns all that the user has got so far.
	poll() output
}

// output is what a reader's user gets.
type output struct {
	values   []string
	warnings []string
	// knowsTopic means that the reader still had the id of a deleted topic, so it must report its successor.
	knowsTopic bool
	// lossWords are in the warning about deleted records. By default, those are their offsets.
	lossWords string
}

// reads returns the test of a reader.
func reads(open func(*cell) reader) func(*cell) {
	return func(c *cell) { c.readThroughEvent(open(c)) }
}

func (c *cell) readThroughEvent(r reader) {
	check := func() error { return c.judge(r.poll()) }
	c.create()
	r.start()
	c.write(before)
	c.expect(check)
	switch {
	case c.mode == stopped:
		r.stop()
		c.happen()
		r.start()
	case c.column.overtakes:
		release := r.hold()
		c.happen()
		release()
	default:
		c.happen()
	}
	c.expect(check)
	c.write(1) // the reader still works, and has had time to repeat a record or a warning
	c.expect(check)
	r.stop()
}

// judge compares a reader's output with the model.
func (c *cell) judge(got output) error {
	var lost []int // indexes in the model, which are also offsets
	mayRepeat := c.restored && (got.knowsTopic || c.groupWarned)
	repeats := len(slices.Compact(slices.Sorted(slices.Values(got.values)))) < len(got.values)
	for i, r := range c.records {
		first := slices.Index(got.values, r.value)
		switch {
		case first >= 0 && slices.Contains(got.values[first+1:], r.value) && !mayRepeat:
			return wrong("%s was read twice: %+v", r.value, got)
		case first >= 0 && r.fate == erased && c.mode == stopped:
			return wrong("%s was read after its erasure: %+v", r.value, got)
		case first < 0 && r.fate == kept:
			return fmt.Errorf("%s has not been read: %+v", r.value, got)
		case first < 0 && r.fate == deleted:
			lost = append(lost, i)
		}
	}
	told := strings.Join(got.warnings, "\n")
	switch {
	case c.restored && !repeats && told == "": // it has gone on at its restored position
	case c.recreated && got.knowsTopic && strings.Count(told, "created again") != 1:
		return wrong("want one report of the new topic: %+v", got)
	case c.recreated && got.knowsTopic:
	case len(lost) == 0 && told != "":
		return wrong("a warning although nothing is wrong: %+v", got)
	case len(lost) > 0 && got.lossWords != "" && !strings.Contains(told, got.lossWords):
		return wrong("the records %v are lost in silence: %+v", lost, got)
	case len(lost) > 0 && got.lossWords == "" && !slices.Equal(reportedOffsets(got.warnings), lost):
		return wrong("want a report of exactly the offsets %v: %+v", lost, got)
	}
	return nil
}

// reportedOffsets returns the offsets that warnings call deleted.
func reportedOffsets(warnings []string) (offsets []int) {
	for _, warning := range warnings {
		_, rest, _ := strings.Cut(warning, "offset")
		var first, last int
		if n, _ := fmt.Sscanf(strings.TrimPrefix(rest, "s"), "%d to %d", &first, &last); n == 0 {
			return nil
		}
		for offset := first; offset <= max(first, last); offset++ {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}
