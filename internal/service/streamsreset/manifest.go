package streamsreset

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// addManifest adds the topics that an application's manifest lists. After an error, it has added nothing.
func (c *Client) addManifest(ctx context.Context, a *application) error {
	last, err := streamsapp.LastRecords(ctx, c.admin, a.id+manifestSuffix)
	if err != nil || last[manifest.Key] == nil || last[manifest.Key].Value == nil {
		return err
	}
	m, err := manifest.Parse(last[manifest.Key].Value)
	if err != nil {
		return err
	}
	a.manifest = m
	a.add(streamsapp.TopicsOfManifest(m, a.inputs))
	return nil
}

// keptPositions returns how far a Go application has read its inputs, according to its own copy of the group's offsets.
func (s *survey) keptPositions(ctx context.Context) (map[admin.TopicPartition]int64, error) {
	offsets := map[admin.TopicPartition]int64{}
	if _, exists := s.topics[s.app.id+positionsSuffix]; !exists {
		return offsets, nil
	}
	last, err := streamsapp.LastRecords(ctx, s.client.admin, s.app.id+positionsSuffix)
	for _, r := range last { // any order
		var p manifest.Positions
		if json.Unmarshal(r.Value, &p) != nil || p.ManifestID != shortID(s.topics[s.app.id+manifestSuffix].ID) {
			continue
		}
		for _, in := range p.Inputs {
			at := admin.TopicPartition{Topic: in.Topic, Partition: p.Partition}
			offsets[at] = max(offsets[at], in.Offset)
		}
	}
	return offsets, err
}

// shortID returns a topic's id in the form that a manifest has.
func shortID(id string) int64 {
	parsed, _ := kafka.ParseTopicID(id) // an old broker has no ids
	return follow.ID(parsed).Short()
}

var topicIDField = regexp.MustCompile(`("(?:topic|manifest)_id":\s*)(\d+)`)

// renumber makes the records of a restored manifest or of its positions name the restored topics, which have new ids. It
// edits the text, so that the fields of a later release stay.
func (c *Client) renumber(ctx context.Context, topic string, newIDs map[int64]int64) error {
	reading, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	last, err := streamsapp.LastRecords(reading, c.admin, topic)
	if err != nil {
		return err
	}
	replace := func(field []byte) []byte {
		parts := topicIDField.FindSubmatch(field)
		old, _ := strconv.ParseInt(string(parts[2]), 10, 64)
		if id, restored := newIDs[old]; restored {
			return strconv.AppendInt(slices.Clone(parts[1]), id, 10)
		}
		return field
	}
	var records []*kgo.Record
	for _, r := range slices.SortedFunc(maps.Values(last), func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) }) {
		if value := topicIDField.ReplaceAllFunc(r.Value, replace); !bytes.Equal(value, r.Value) {
			records = append(records, &kgo.Record{Key: r.Key, Value: value})
		}
	}
	return c.write(ctx, topic, records...)
}
