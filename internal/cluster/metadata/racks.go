package metadata

import "slices"

// RacksFeature is advertised by the brokers whose controller moves nothing for racks while a broker has none, and lets a
// running broker add its rack. It has only level 0.
const RacksFeature = "racks"

// HasFeature reports whether the broker advertises a feature.
func (b *Broker) HasFeature(name string) bool {
	return slices.ContainsFunc(b.Features, func(f FeatureRange) bool { return f.Name == name })
}
