package jdbc

// A truncation deletes all rows of a table. That is right only if all of them came from earlier records, or if the
// later records arrive again. Both hold when the table's records are in one partition: after a crash, a repeated
// truncation is followed by everything that followed it before. Records in another partition or topic may be newer than
// the truncation and already committed, so the sink refuses it wherever there can be such records.
//
// The statement is DELETE, because SQLite has no TRUNCATE, and in MySQL it would commit the transaction.

import (
	"cmp"
	"context"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// truncation returns the batch that empties a table. It returns nil if there is nothing to do, or it rejects the record.
func (s *sink) truncation(ctx context.Context, p *policy, r *connect.Record, index int) (*batch, error) {
	t := parseTable(p.table)
	obstacle, err := s.truncationObstacle(ctx, p, r)
	if err != nil {
		return nil, err
	}
	if obstacle != "" {
		s.rejected[index] = debezium.RefuseTruncation(t.String(), obstacle)
		return nil, nil
	}
	delete(s.known, t.String())
	known, err := s.target(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(known.folded) == 0 && p.creates {
		return nil, nil
	}
	return &batch{policy: p, table: t, truncate: true}, nil
}

// truncationObstacle returns why a truncation cannot be applied, and the remedy. It returns "" if it can.
func (s *sink) truncationObstacle(ctx context.Context, p *policy, r *connect.Record) (string, error) {
	topic := cmp.Or(r.Origin, r.Topic)
	format := s.config["table.name.format"]
	namedAfterTopic := topic == r.Topic && (format == "" || strings.Contains(format, "${topic}"))
	switch {
	case !s.config.Bool("truncate.enabled"):
		return debezium.TruncationOff, nil
	case p.update:
		return "insert.mode=update would never fill it again; set insert.mode=upsert", nil
	case !namedAfterTopic && len(s.config.List("topics")) != 1:
		return "it may also hold rows from other topics; use a connector whose option topics names only " + topic, nil
	}
	return debezium.TruncationObstacle(ctx, s.host, r)
}
