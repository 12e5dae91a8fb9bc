package worker

import (
	"cmp"
	"fmt"

	"github.com/gregorhq/gregor/connect"
)

// SkipRecord is Skip for a record that a sink has received. It adds the record's place to the reason.
func (h Host) SkipRecord(r *connect.Record, reason error) {
	if r.Partition != nil && r.Offset != nil {
		reason = fmt.Errorf("the record at offset %d of partition %d: %w", *r.Offset, *r.Partition, reason)
	}
	h.Skip(cmp.Or(r.Origin, r.Topic), reason)
}
