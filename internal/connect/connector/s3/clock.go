package s3

// If folders depend on the wall clock, a task that writes a file again after a crash would choose another folder, and the records
// would be in both. So before a task uploads files, it notes with the committed offset which time it has given to which records.
// Its successor gives them the same times.

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// maxSteps keeps a note within the size of an offset's metadata. It is more than maxFiles.
const maxSteps = 240

// clock gives times to the records of one partition.
type clock struct {
	steps []step // by offset
	end   int64  // the records before it have their times
}

// step is the time of the records from an offset on, in Unix milliseconds. It lasts as long as their folder.
type step struct{ from, millis int64 }

// timeOf returns the time for the record at an offset.
func (c *clock) timeOf(offset int64, now time.Time, l *layout) time.Time {
	if i := c.find(offset); i >= 0 {
		noted := time.UnixMilli(c.steps[i].millis)
		if offset < c.end || len(c.steps) >= maxSteps || l.folderStart(noted).Equal(l.folderStart(now)) {
			c.end = max(c.end, offset+1)
			return noted
		}
	} else {
		c.steps = nil // they are of later records
	}
	c.steps, c.end = append(c.steps, step{offset, now.UnixMilli()}), offset+1
	return now
}

// find returns the index of an offset's step, or -1.
func (c *clock) find(offset int64) int {
	i := len(c.steps) - 1
	for i >= 0 && c.steps[i].from > offset {
		i--
	}
	return i
}

// note drops the steps before an offset, and returns the others. Each number is a difference, and the last one leads to the end.
func (c *clock) note(from int64) string {
	c.steps = slices.Delete(c.steps, 0, max(c.find(from), 0))
	var numbers []string
	var last step
	for _, s := range c.steps {
		numbers = append(numbers, strconv.FormatInt(s.from-last.from, 36), strconv.FormatInt(s.millis-last.millis, 36))
		last = s
	}
	return strings.Join(append(numbers, strconv.FormatInt(c.end-last.from, 36)), ",")
}

// parseClock returns an empty clock for anything but a result of clock.note.
func parseClock(note string) *clock {
	var numbers []int64
	for text := range strings.SplitSeq(note, ",") {
		n, err := strconv.ParseInt(text, 36, 64)
		if err != nil {
			return &clock{}
		}
		numbers = append(numbers, n)
	}
	c, last := &clock{}, step{}
	for ; len(numbers) > 2; numbers = numbers[2:] {
		last = step{last.from + numbers[0], last.millis + numbers[1]}
		c.steps = append(c.steps, last)
	}
	c.end = last.from + numbers[0]
	return c
}

// newClock returns nil unless a partition's folders depend on the wall clock.
func (s *sink) newClock(id connect.Partition) *clock {
	if !s.layout.clock() || s.layout.path == nil || s.host.Notes == nil {
		return nil
	}
	return parseClock(s.host.Notes.Get(id))
}

// noteClocks commits the times of the records in files that are about to be uploaded.
func (s *sink) noteClocks(ctx context.Context, full []*partition) error {
	offsets := map[connect.Partition]int64{}
	for _, p := range full {
		if p.clock == nil || p.records == 0 {
			continue
		}
		from, isInBatch := s.batchStarts[p]
		if !isInBatch {
			from = p.first
		}
		offsets[p.id] = from
		s.host.Notes.Set(p.id, p.clock.note(from))
	}
	if len(offsets) == 0 {
		return nil
	}
	return s.host.Notes.Commit(ctx, offsets)
}
