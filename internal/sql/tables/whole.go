package tables

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// ReadAll visits the committed records of a small topic, without masks. It reports whether the topic exists.
func (c *Cluster) ReadAll(ctx context.Context, name string, visit func(*browse.Record)) (exists bool, err error) {
	topics, err := c.Admin().FreshTopics(ctx, name)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		return false, nil
	} else if err != nil {
		return false, err
	}
	ranges, err := c.Ranges(ctx, topics[0], admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return true, err
	}
	source := browse.NewSource(c.Client, topics[0], c.Timeout)
	for _, r := range ranges {
		err := source.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
			if found.Transaction == "" {
				visit(found)
			}
			return nil
		})
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// SnapshotMark returns the JSON of source.snapshot, if a value is the change event of a snapshot.
func (d *Decoder) SnapshotMark(ctx context.Context, data []byte) string {
	text, err := d.text(ctx, browse.ValuesOf(d.table.Name), data, nil)
	if err != nil {
		return ""
	}
	c, isChange := parseChange(jsonscan.Trim(text))
	if !isChange || c.op != 'r' || c.source == nil {
		return ""
	}
	return string(jsonscan.Member(c.source, "snapshot"))
}
