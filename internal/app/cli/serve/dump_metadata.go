package serve

import (
	"fmt"
	"reflect"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/service/browse"
)

func (d *dumper) metadataLog(name string) error {
	return raft.InspectLog(d.fs, name, func(i raft.LogItem) error {
		fields := []any{"position", i.Position, "frame", i.Frame}
		if i.Kind == "state" {
			return d.line("", i.Kind, append(fields, "term", i.Term, "vote", fmt.Sprintf("%016x", i.Vote), "commit", i.Commit)...)
		}
		fields = append(fields, "index", i.Index, "term", i.Term)
		if i.Kind != "entry" || len(i.Data) == 0 {
			return d.line("", i.Kind, fields...)
		}
		return d.metadataBatch(i.Kind, fields, i.Data)
	})
}

func (d *dumper) metadataSnapshot(name string) error {
	index, term, batches, err := raft.InspectSnapshot(d.fs, name)
	if err != nil {
		return err
	}
	if err := d.line("", "snapshot", "index", index, "term", term, "batches", len(batches)); err != nil {
		return err
	}
	for _, batch := range batches {
		if err := d.metadataBatch("batch", nil, batch); err != nil {
			return err
		}
	}
	return nil
}

func (d *dumper) metadataBatch(kind string, fields []any, batch []byte) error {
	b, err := metadata.Inspect(batch)
	if err != nil {
		return err
	}
	if err := d.line("", kind, append(fields, "base", b.Base, "time", orNil(browse.TimeText(b.Time)), "records", len(b.Records))...); err != nil {
		return err
	}
	for _, r := range b.Records {
		fields := pairs(withoutSecret(r))
		if d.json {
			fields = withDeprecatedFields(fields)
		}
		if err := d.line("  ", reflect.TypeOf(r).Elem().Name(), fields...); err != nil {
			return err
		}
	}
	return nil
}

// withoutSecret hides erasures and their ledger, with which a reader could test guesses of the keys.
func withoutSecret(r metadata.Record) metadata.Record {
	if c, is := r.(*metadata.ConfigRecord); is && c.Resource.Type >= metadata.ErasureResource && c.Resource.Type <= metadata.LedgerResource && c.Value != nil {
		return &metadata.ConfigRecord{Resource: c.Resource, Key: c.Key, Value: new("•••")}
	}
	return r
}

// deprecatedFields pairs the names of fields with the names that they had in the first release.
var deprecatedFields = [][2]string{{"excluded_from_quorum", "barred"}, {"awaiting_replicas", "newcomer"}}

// withDeprecatedFields repeats the renamed fields of a record, and of the broker in it, under their earlier names.
func withDeprecatedFields(fields []any) []any {
	for i, n := 0, len(fields); i < n; i += 2 {
		for _, names := range deprecatedFields {
			if fields[i] == names[0] {
				fields = append(fields, names[1], fields[i+1])
			} else if inner, ok := fields[i+1].(map[string]any); ok && inner[names[0]] != nil {
				inner[names[1]] = inner[names[0]]
			}
		}
	}
	return fields
}
