package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Upgrade types (KIP-778).
const (
	upgrade         int8 = 1
	safeDowngrade   int8 = 2
	unsafeDowngrade int8 = 3
)

// UpdateFeatures finalizes feature levels: either all levels in the request or none. As in Kafka 4, an error is
// reported for the whole request, even in old request versions, which have an error code for each feature.
func (c *Controller) UpdateFeatures(req *kmsg.UpdateFeaturesRequest, reply func(*kmsg.UpdateFeaturesResponse)) {
	var first *kafka.Error
	c.decide(func(m *machine) (records []metadata.Record) {
		seen := map[string]bool{}
		for _, u := range req.FeatureUpdates {
			kind := u.UpgradeType
			if req.Version == 0 {
				kind = upgrade
				if u.AllowDowngrade {
					kind = safeDowngrade
				}
			}
			changes, apiErr := m.setLevel(u.Feature, u.MaxVersionLevel, kind)
			if seen[u.Feature] {
				apiErr = kafka.Errorf(kafka.InvalidRequest, "the request contains feature %q more than once", u.Feature)
			}
			seen[u.Feature] = true
			if first == nil {
				first = apiErr
			}
			if first == nil {
				records = append(records, changes...)
			}
		}
		if first != nil || req.ValidateOnly {
			return nil
		}
		return records
	}, func(err error) {
		resp := kmsg.NewPtrUpdateFeaturesResponse()
		resp.Version = req.Version
		if err != nil {
			toAPIError(err).SetOn(&resp.ErrorCode, &resp.ErrorMessage)
			reply(resp)
			return
		}
		if first != nil || req.Version >= 2 {
			first.SetOn(&resp.ErrorCode, &resp.ErrorMessage)
			reply(resp)
			return
		}
		for _, u := range req.FeatureUpdates {
			r := kmsg.NewUpdateFeaturesResponseResult()
			r.Feature = u.Feature
			resp.Results = append(resp.Results, r)
		}
		reply(resp)
	})
}

// setLevel returns the records that change the level of a feature.
func (m *machine) setLevel(name string, level int16, kind int8) ([]metadata.Record, *kafka.Error) {
	switch name {
	case metadata.ELRFeature:
		return m.setELRLevel(level, kind)
	case metadata.NoELRFeature:
		return nil, kafka.Errorf(kafka.InvalidUpdateVersion, "feature %q is internal; change %s instead", name, metadata.ELRFeature)
	}
	return []metadata.Record{&metadata.FeatureLevel{Name: name, Level: level}}, m.checkLevel(name, level, kind)
}

// setELRLevel turns eligible leader replicas on or off. When they are turned off, only partitions without an ISR keep
// their ELR, because they would otherwise never have a leader again.
func (m *machine) setELRLevel(level int16, kind int8) ([]metadata.Record, *kafka.Error) {
	now := m.image().ELRLevel()
	if apiErr := checkDirection(metadata.ELRFeature, now, level, kind); apiErr != nil || level == now {
		return nil, apiErr
	}
	if level > 1 {
		return nil, kafka.Errorf(kafka.InvalidUpdateVersion, "feature %q has only the levels 0 and 1", metadata.ELRFeature)
	}
	records := []metadata.Record{&metadata.FeatureLevel{Name: metadata.NoELRFeature, Level: 1 - level}}
	if level == 1 {
		return records, nil
	}
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if len(p.ISR) > 0 && len(p.ELR) > 0 {
				records = append(records, &metadata.PartitionChange{Topic: t.ID, Partition: p.Number, ELR: []kafka.NodeID{}})
			}
		}
		return true
	})
	return records, nil
}

// checkDirection returns an error unless a request of the given upgrade type may change a level from now to level.
func checkDirection(name string, now, level int16, kind int8) *kafka.Error {
	bad := func(text string, args ...any) *kafka.Error {
		return kafka.Errorf(kafka.InvalidUpdateVersion, text, args...)
	}
	switch {
	case kind != upgrade && kind != safeDowngrade && kind != unsafeDowngrade:
		return bad("unknown upgrade type %d", kind)
	case level < 0:
		return bad("level %d of feature %q is negative", level, name)
	case level < now && kind == upgrade:
		return bad("feature %q is at level %d; to lower it to %d, request a downgrade", name, now, level)
	case level > now && kind != upgrade:
		return bad("feature %q is at level %d; to raise it to %d, request an upgrade", name, now, level)
	}
	return nil
}

// checkLevel returns an error if the feature cannot be set to the level.
func (m *machine) checkLevel(name string, level int16, kind int8) *kafka.Error {
	bad := func(text string, args ...any) *kafka.Error {
		return kafka.Errorf(kafka.InvalidUpdateVersion, text, args...)
	}
	if apiErr := checkDirection(name, m.image().Feature(name), level, kind); apiErr != nil {
		return apiErr
	}
	if !supports(m.options.Features, name, level) {
		return bad("the active controller does not support level %d of feature %q; upgrade its node", level, name)
	}
	var apiErr *kafka.Error
	m.image().Brokers(func(b *metadata.Broker) bool {
		if !supports(b.Features, name, level) {
			apiErr = bad("broker %d does not support level %d of feature %q; upgrade it", b.ID, level, name)
		}
		return apiErr == nil
	})
	return apiErr
}

// supports reports whether a broker with the given features supports the named feature at the given level. At level 0
// the feature is disabled, and the broker only has to recognize its name. metadata.version cannot be disabled.
func supports(features []metadata.FeatureRange, name string, level int16) bool {
	for _, f := range features {
		if f.Name == name {
			return level == 0 && name != "metadata.version" || f.Min <= level && level <= f.Max
		}
	}
	return false
}
