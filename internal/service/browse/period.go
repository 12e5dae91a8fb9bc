package browse

// Producers choose the timestamps, so a partition can have them in any order. A broker finds the first record at or
// after a time. No earlier record can belong to a range that starts at that time, so that offset is an exact lower
// bound. The end of a range gives no such bound: the very last record can have an old timestamp. A read of a time range
// therefore continues to the end of each partition, and checks each record.

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// Period selects records by their timestamps, in ms since 1970. It includes From and excludes Until. A nil bound does
// not limit it, so the zero value selects all records.
type Period struct{ From, Until *int64 }

// PeriodOf returns the period that two positions select, and the position at which a read of it can stop.
func PeriodOf(from admin.Position, until *admin.Position) (p Period, stop *admin.Position) {
	if from.Kind == admin.AtTime {
		p.From = &from.N
	}
	if until == nil || until.Kind != admin.AtTime {
		return p, until
	}
	p.Until = new(until.N)
	return p, &admin.Position{Kind: admin.Latest}
}

// Has reports whether the period selects a timestamp.
func (p Period) Has(ms int64) bool {
	return (p.From == nil || ms >= *p.From) && (p.Until == nil || ms < *p.Until)
}

// IsAll reports whether the period has no bounds.
func (p Period) IsAll() bool { return p.From == nil && p.Until == nil }

// CheckOrder returns an error if a range starts after its end.
func CheckOrder(from admin.Position, until *admin.Position) error {
	switch {
	case until == nil || from.Kind != until.Kind || from.N <= until.N:
		return nil
	case from.Kind == admin.AtTime:
		return fmt.Errorf("the range ends at %s, before it starts at %s", TimeText(until.N), TimeText(from.N))
	case from.Kind == admin.AtOffset:
		return fmt.Errorf("the range ends at offset %d, before it starts at offset %d", until.N, from.N)
	}
	return nil
}
