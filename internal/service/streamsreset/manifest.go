package streamsreset

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// addManifest adds the topics that an application's manifest lists. After an error, it has added nothing.
func (c *Client) addManifest(ctx context.Context, a *application) error {
	value, err := c.lastManifest(ctx, a.id+manifestSuffix)
	if err != nil || value == nil {
		return err
	}
	m, err := manifest.Parse(value)
	if err != nil {
		return err
	}
	a.declared = true
	for _, repartition := range m.Repartitions {
		a.internal[repartition.Topic] = true
	}
	for topic := range m.Inputs {
		if !a.internal[topic] {
			a.inputs[topic] = true
		}
	}
	for _, store := range m.Stores {
		if store.Topic != "" && !a.inputs[store.Topic] {
			a.internal[store.Topic] = true
		}
	}
	return nil
}

// lastManifest returns the value of the newest manifest in a topic, or nil if there is none.
func (c *Client) lastManifest(ctx context.Context, topic string) ([]byte, error) {
	const maxSearched = 100 // offsets; only transaction markers and stray records can follow the manifest
	ends, err := c.admin.EndOffsets(ctx, topic)
	if err != nil {
		return nil, err
	}
	end, err := ends.Of(topic, 0)
	if err != nil {
		return nil, err
	}
	for offset := end - 1; offset >= 0; offset-- {
		if end-offset > maxSearched {
			return nil, fmt.Errorf("none of the last %d records is a manifest", maxSearched)
		}
		records, _, err := c.admin.BatchAt(ctx, admin.TopicPartition{Topic: topic}, offset)
		if err != nil {
			return nil, err
		}
		for _, r := range slices.Backward(records) {
			if string(r.Key) == manifest.Key {
				return r.Value, nil
			}
		}
	}
	return nil, nil
}
