package search

// A document's version is the offset of its record, so the server ignores a record that arrives again after a later one. But offsets
// of another partition, or of an earlier topic with the same name, say nothing about the order, and the server would ignore new
// records too. The error names the document's version. If the record is merely old, its partition has the document at that offset.

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

const conflictOption = "behavior.on.version.conflict"

var currentVersion = regexp.MustCompile(`current version \[(\d+)\]`)

// checksConflicts reports whether the sink finds out why a document has a later version.
func (s *sink) checksConflicts() bool {
	return s.config[conflictOption] == "" && s.config["external.version.header"] == ""
}

// checkConflicts returns an error if the server has ignored one of the first actions, although it is no older than its document.
func (s *sink) checkConflicts(ctx context.Context, items []map[string]result) error {
	if !s.checksConflicts() || s.host.RecordsAt == nil {
		return nil
	}
	ignored := map[connect.Partition]map[int64][]*action{} // by the version of their documents
	for i, item := range items {
		for _, r := range item {
			a := s.actions[i]
			if r.Status < 300 || !a.versioned || classify(r.Status, r.Error) != conflict {
				continue
			}
			match := currentVersion.FindStringSubmatch(r.Error.Reason)
			if match == nil {
				return fmt.Errorf("cannot write to index %s: %w; to skip such records, set %s=warn", a.index, &r.Error, conflictOption)
			}
			version, _ := strconv.ParseInt(match[1], 10, 64) // the largest number stands for any larger one
			p := connect.Partition{Topic: s.records[a.record].Origin, Number: *s.records[a.record].Partition}
			if ignored[p] == nil {
				ignored[p] = map[int64][]*action{}
			}
			ignored[p][version] = append(ignored[p][version], a)
		}
	}
	for p, byVersion := range ignored {
		later, err := s.host.RecordsAt(ctx, p, slices.Sorted(maps.Keys(byVersion)))
		if err != nil {
			return err
		}
		for version, r := range later {
			if i := slices.IndexFunc(byVersion[version], func(a *action) bool { return !s.isOfDocument(r, a) }); i >= 0 {
				return s.foreignVersion(byVersion[version][i], version, p)
			}
		}
	}
	return nil
}

// isOfDocument reports whether a record, which may be nil, is for the document of an action.
func (s *sink) isOfDocument(r *connect.Record, a *action) bool {
	if r == nil {
		return false
	}
	other := &action{index: s.index(r.Topic)}
	_, err := s.identify(other, r, false)
	return err == nil && other.index == a.index && other.id == a.id
}

func (s *sink) foreignVersion(a *action, version int64, p connect.Partition) error {
	command := func(arguments ...string) string {
		return diagnose.Command(slices.Concat([]string{"connector"}, slices.Insert(arguments, 1, s.config["name"]))...)
	}
	return fmt.Errorf(`the document %.200q in index %s has the version %d, which is not from %s-%d, `+
		`so the server would ignore its changes. If the topic was created again, run "%s", delete the index, and run "%s" and "%s"; `+
		`if the key has moved to another partition or topic, set write.method=UPSERT, which has no versions; `+
		`to skip such records, set %s=warn`,
		a.id, a.index, version, p.Topic, p.Number, command("stop"), command("offsets", "--reset"), command("resume"), conflictOption)
}
