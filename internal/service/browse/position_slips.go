package browse

// A read from a wrong time can be repeated, but a trim or a reset cannot. They get these further checks.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// clockSkew is how far ahead the clock may be from which a time was taken, such as a browser's.
	clockSkew = 5 * time.Minute
	// routineAge is more than the age of any record in a topic that is trimmed to its last minutes once a day.
	routineAge = 48 * time.Hour
)

// ParsePastPosition is like ParsePosition, but refuses a time in the future, which stands for the end of every partition.
func ParsePastPosition(text string, now time.Time) (admin.Position, error) {
	p, err := ParsePosition(text, now)
	if err == nil && p.Kind == admin.AtTime && p.N > now.Add(clockSkew).UnixMilli() {
		return p, fmt.Errorf("the time %s is in the future: check its year and its time zone; for the end of each partition, use latest",
			TimeText(p.N))
	}
	return p, err
}

// CheckTrimUnit refuses a trim before a position such as @-6m, if that may have been meant as months: the partitions have
// records that are days old. A job that regularly trims them to their last minutes passes.
func CheckTrimUnit(ctx context.Context, c *admin.Client, partitions []admin.TopicPartition, before string) error {
	n := timetext.Months(before)
	if n == 0 {
		return nil
	}
	spellings := fmt.Sprintf("for months, use @-%dd; for minutes, use @-%dmin", timetext.DaysIn(n), n)
	old, err := c.PlanTrim(ctx, partitions, admin.Position{Kind: admin.AtTime, N: time.Now().Add(-routineAge).UnixMilli()})
	if err != nil {
		return fmt.Errorf("check whether %s means months (%s): %w", before, spellings, err)
	}
	if i := slices.IndexFunc(old, func(t admin.Trim) bool { return t.After > t.Before }); i >= 0 {
		return fmt.Errorf("%s counts minutes, and would delete days of records from topic %q: %s", before, old[i].Topic, spellings)
	}
	return nil
}
