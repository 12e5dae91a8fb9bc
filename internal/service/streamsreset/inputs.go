package streamsreset

// What is each input for?
//
// A stream can resume anywhere. A table cannot: a reset deletes its rows, and the records before its offset never come
// again. So tables go back to their start, wherever the user sends the streams. A manifest says which inputs are tables.
// Without one, there are only signs, and an input that shows none is moved as the user asks, with a warning.
//
// An input that the application writes itself gets its records again in a replay, so the old ones would count twice. But only
// the user knows whether it has other writers, whose records would be lost if it were skipped.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Unknown is the use of an input that may be a stream or a table.
const Unknown manifest.Use = "unknown"

// Skipped is the use of an input that goes on at its end.
const Skipped manifest.Use = "skipped"

// tableMark is the metadata with which a reset commits the offsets of a table. The reset deletes all other evidence, so
// this tells a second reset what the input is for. It is valid Base64, because Java decodes it before it ignores it.
const tableMark = "GregorTableInput"

// skippedMark is the same for an input that is skipped.
const skippedMark = "GregorSkipsInput"

// Input is a topic whose offsets a reset moves.
type Input struct {
	Topic  string       `json:"topic"`
	ID     string       `json:"id"`
	Use    manifest.Use `json:"use"`
	Reason string       `json:"reason"`

	isRows    bool     // its records are the rows of a table, so only the last of each key counts
	policy    []string // its cleanup.policy
	policyErr error    // why that is not known
}

func (in Input) isCompacted() bool { return slices.Contains(in.policy, "compact") }

// judgeInputs returns the existing inputs, sorted by name.
func (s *survey) judgeInputs(ctx context.Context, plan *Plan) ([]Input, error) {
	internal := slices.Concat(plan.Names(Delete), plan.Names(Undecided))
	inputs := []Input{}
	for _, name := range slices.Sorted(maps.Keys(s.topics)) {
		isRead := s.app.inputs[name] || s.app.committed[name]
		if !isRead || s.app.internal[name] || slices.Contains(internal, name) {
			continue
		}
		in := Input{Topic: name, ID: s.topics[name].ID}
		in.policy, in.policyErr = s.client.cleanupPolicy(ctx, name)
		in.Use, in.Reason = s.useOf(in, plan)
		in.isRows = in.Use == manifest.Table && s.app.manifest.Inputs[name].Lookups != manifest.LookedUp
		if in.Use == manifest.Table && slices.Contains(s.request.Streams, name) {
			return nil, fmt.Errorf("invalid --stream-topic %q: it fills a table: %s", name, in.Reason)
		}
		inputs = append(inputs, in)
	}
	return inputs, ctx.Err()
}

func (s *survey) useOf(in Input, plan *Plan) (use manifest.Use, reason string) {
	declared := s.app.manifest.Inputs[in.Topic]
	isNamedStream := slices.Contains(s.request.Streams, in.Topic)
	switch changelog := s.changelogOfTable(in.Topic, plan); {
	case slices.Contains(s.request.Skip, in.Topic):
		return Skipped, "--skip-topic names it"
	case slices.Contains(s.request.Tables, in.Topic):
		return manifest.Table, "--table-topic names it"
	case declared.Lookups == manifest.LookedUp && !isNamedStream:
		return manifest.Table, "other inputs look up rows that come from it; to move it anyway, add --stream-topic " + in.Topic
	case declared.Use != "" && !s.mayBeLookedUp(in.Topic):
		return declared.Use, "the manifest says so"
	case s.app.ownChangelogs[in.Topic]:
		return manifest.Table, "the group's topology has it as the changelog of a store"
	case changelog != "":
		return manifest.Table, "its table has the changelog " + changelog
	case isNamedStream:
		return manifest.Stream, "--stream-topic names it"
	case s.wasSkipped(in.Topic):
		return Skipped, "an earlier reset has skipped it"
	case s.app.marked[in.Topic], s.journal.useOf(in.Topic) == manifest.Table:
		return manifest.Table, "an earlier reset took it for one"
	case s.journal.useOf(in.Topic) == manifest.Stream:
		return manifest.Stream, "an earlier reset took it for one"
	case in.isCompacted():
		return manifest.Table, "it is compacted; if it is a stream, add --stream-topic " + in.Topic
	}
	return Unknown, "the application does not say"
}

// mayBeLookedUp reports whether other inputs may depend on an aggregate of a topic.
func (s *survey) mayBeLookedUp(topic string) bool {
	m := s.app.manifest
	if declared := m.Inputs[topic]; declared.Lookups != "" || declared.Use != manifest.Stream {
		return declared.Lookups == manifest.LookedUp || declared.Lookups == manifest.PerhapsLookedUp
	}
	hasOtherStreams, fillsRows := false, false // the manifest is from 0.5, which did not say
	for name, in := range m.Inputs {
		hasOtherStreams = hasOtherStreams || name != topic && in.Use == manifest.Stream
	}
	for _, store := range m.Stores {
		fillsRows = fillsRows || store.Kind == "key-value store" && slices.Contains(store.Inputs, topic)
	}
	return hasOtherStreams && fillsRows
}

func (s *survey) wasSkipped(topic string) bool {
	metadata := s.commits[admin.TopicPartition{Topic: topic}].Metadata
	return metadata != nil && *metadata == skippedMark || s.journal.useOf(topic) == Skipped
}

// isOwnOutput reports whether the last version of the application writes to a topic.
func (s *survey) isOwnOutput(topic string) bool {
	versions := s.app.manifest.Topologies
	return len(versions) > 0 && slices.Contains(versions[len(versions)-1].Outputs, topic)
}

// repeatedOutputs returns the inputs whose old records would count twice, and about which the user has not decided.
func (s *survey) repeatedOutputs(plan *Plan, h *history) (topics []string) {
	for _, in := range plan.Inputs {
		isDecided := in.Use == Skipped || slices.Contains(slices.Concat(s.request.Streams, s.request.Tables), in.Topic)
		isReadAgain := slices.ContainsFunc(plan.Offsets, func(o admin.OffsetReset) bool {
			return o.Topic == in.Topic && o.After < h.logs[admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}].End
		})
		if s.isOwnOutput(in.Topic) && isReadAgain && !isDecided && !in.isRows {
			topics = append(topics, in.Topic)
		}
	}
	return topics
}

// changelogOfTable returns the changelog that is named after an input, as that of a table without a name is, or "".
func (s *survey) changelogOfTable(input string, plan *Plan) string {
	for _, t := range plan.Topics {
		kind, stem := streamsapp.ParseName(s.app.id, t.Name)
		source, found := streamsapp.SourceOfStore(stem)
		if kind == streamsapp.Changelog && t.Action != Keep && found && source == input {
			return t.Name
		}
	}
	return ""
}

func (c *Client) cleanupPolicy(ctx context.Context, topic string) ([]string, error) {
	configs, err := c.admin.Configs(ctx, admin.TopicResource(topic))
	for _, one := range configs {
		if one.Key == "cleanup.policy" && one.Value != nil {
			return config.SplitList(*one.Value), nil
		}
	}
	return nil, err
}

// planOffsets returns the new offsets of all partitions of the inputs, including those without a committed offset.
func (s *survey) planOffsets(ctx context.Context, inputs []Input) ([]admin.OffsetReset, error) {
	to := s.request.To
	if to.Kind == admin.FromGroup && s.journal != nil && s.journal.To == to && s.journal.hasMoved(s.commits) {
		to.N = 0 // the run that was cut off has done that
	}
	partitions := map[admin.Position][]admin.TopicPartition{}
	for _, in := range inputs {
		position := to
		switch in.Use {
		case manifest.Table:
			position = admin.Position{Kind: admin.Earliest}
		case Skipped:
			position = admin.Position{Kind: admin.Latest}
		}
		partitions[position] = append(partitions[position], s.partitionsOf(in.Topic)...)
	}
	offsets := []admin.OffsetReset{}
	for position, some := range partitions { // any order: sorted below
		planned, err := s.client.admin.Groups.PlanReset(ctx, s.app.id, some, position, true)
		if err != nil {
			return nil, err
		}
		offsets = append(offsets, planned...)
	}
	slices.SortStableFunc(offsets, func(a, b admin.OffsetReset) int { return strings.Compare(a.Topic, b.Topic) })
	return offsets, nil
}

func (s *survey) partitionsOf(topic string) (partitions []admin.TopicPartition) {
	for _, p := range s.topics[topic].Partitions {
		partitions = append(partitions, admin.TopicPartition{Topic: topic, Partition: p.Partition})
	}
	return partitions
}

// inputsFor returns the topics of the inputs with a use.
func (p *Plan) inputsFor(use manifest.Use) (topics []string) {
	for _, in := range p.Inputs {
		if in.Use == use {
			topics = append(topics, in.Topic)
		}
	}
	return topics
}

// tableWarnings names the inputs that may fill a table, but are not read from their start.
func (s *survey) tableWarnings(plan *Plan, h *history) []string {
	warnings := []string{}
	for _, topic := range plan.inputsFor(Unknown) {
		var skipped int64
		for _, o := range plan.Offsets {
			if o.Topic == topic {
				skipped += o.After - h.logs[admin.TopicPartition{Topic: topic, Partition: o.Partition}].Start
			}
		}
		hasState := len(h.stores) > 0 || s.journal.hasChangelog()
		if skipped > 0 && hasState {
			warnings = append(warnings, fmt.Sprintf(
				"cannot tell whether topic %[1]s fills a table, which would lack the rows of its first %[2]s: "+
					"if it does, reset with --table-topic %[1]s, and otherwise with --stream-topic %[1]s",
				topic, diagnose.Count(skipped, "offset")))
		}
	}
	return warnings
}
