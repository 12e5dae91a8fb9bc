package metadata

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// HasFeature reports whether the broker advertises a feature.
func (b *Broker) HasFeature(name string) bool {
	return slices.ContainsFunc(b.Features, func(f FeatureRange) bool { return f.Name == name })
}

// ConnectorLevel returns the broker's wire.ConnectorLevel.
func (b *Broker) ConnectorLevel() int {
	for _, f := range b.Features {
		if f.Name == wire.ConnectorFeature {
			return int(f.Max)
		}
	}
	return 0
}

// IsTooOld reports whether the broker has last registered with a version before wire.OldestPeer.
func (b *Broker) IsTooOld() bool { return b.ConnectorLevel() < wire.OldestPeerLevel }
