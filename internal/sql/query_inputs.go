package sql

// This file checks the topics that a continuous query reads, before a statement creates or resets it.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// retentionCautions names the tables whose start retention will remove, as far as the user may see their configs.
func (s *Session) retentionCautions(ctx context.Context, p *continuous.Plan) (cautions []string) {
	for _, source := range p.Sources {
		t := source.Table
		if t.Read != tables.CurrentRows || t.MayLackStart {
			continue
		}
		configs, err := s.Cluster.Configs(ctx, t.Name)
		hasLimit := configs["retention.ms"] != "-1" || configs["retention.bytes"] != "-1"
		if err != nil || !hasLimit || !strings.Contains(configs["cleanup.policy"], "delete") {
			continue
		}
		fix := "cleanup.policy=compact"
		needsVersions := slices.ContainsFunc(p.Lookups, func(l *continuous.Lookup) bool { return l.Source == source && l.IsTemporal() })
		// Compaction would remove versions, go by another key, or refuse records.
		if needsVersions || t.PrimaryKey != nil || t.UsesBefore || !s.hasKeys(ctx, t) {
			fix = "retention.ms=-1 retention.bytes=-1"
		}
		cautions = append(cautions, fmt.Sprintf("retention will remove the oldest rows of %s, and the query can then not start over; "+
			`to keep them, run "gregor config set --topic %[1]s %s"`, t.Name, fix))
	}
	return slices.Compact(cautions)
}

// hasKeys is false if the sample cannot be read, or has a record without a key.
func (s *Session) hasKeys(ctx context.Context, t *tables.Table) bool {
	topic, err := s.Cluster.Topic(ctx, syntax.Name{Text: t.Name})
	if err != nil {
		return false
	}
	sample, err := s.Cluster.Sample(ctx, topic)
	return err == nil && !slices.ContainsFunc(sample, func(r tables.Record) bool { return r.Key == nil })
}

// existingRowsCautions is for a new query. INSERT INTO keeps the rows that its topic has.
func (s *Session) existingRowsCautions(ctx context.Context, p *continuous.Plan) []string {
	output := p.Output.Topic
	if !p.Output.IsUpdating || !p.Create.IsInsert {
		return nil
	}
	topic, err := s.Cluster.Topic(ctx, syntax.Name{Text: output})
	if err != nil {
		return nil // the worker reports all but a new topic
	}
	if ranges, _ := s.Cluster.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, false); browse.Length(ranges) == 0 {
		return nil
	}
	if p.Output.Sink != nil { // it probably takes over from Flink
		return []string{output + " has rows already, and the query does not delete those that its result lacks"}
	}
	return []string{output + " has rows already, and the query does not delete those that its result lacks; a view needs a topic of its own"}
}

// checkLetters refuses to read a topic that gets dead letters with masked fields. It may have none yet.
func (s *Session) checkLetters(p *continuous.Plan, all map[string]storedQuery) error {
	for _, source := range p.Sources {
		for _, q := range all {
			if q.Info.Config[wire.QueryLettersOption] != source.Table.Name {
				continue
			}
			for origin := range strings.SplitSeq(q.Info.Config[wire.QueryInputsOption], ",") {
				if browse.InheritedFields(s.Cluster.Masks, source.Table.Name, origin) != nil {
					return syntax.Errorf(source.Syntax.Span, "%s gets dead letters with masked fields of %s", source.Table.Name, origin).
						Try("ask a user who may see them")
				}
			}
		}
	}
	return nil
}
