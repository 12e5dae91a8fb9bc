package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/metadata"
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
	var first *apiError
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
			apiErr := m.checkLevel(u.Feature, u.MaxVersionLevel, kind)
			if seen[u.Feature] {
				apiErr = errorf(kafka.InvalidRequest, "the request contains feature %q more than once", u.Feature)
			}
			seen[u.Feature] = true
			if first == nil {
				first = apiErr
			}
			records = append(records, &metadata.FeatureLevel{Name: u.Feature, Level: u.MaxVersionLevel})
		}
		if first != nil || req.ValidateOnly {
			return nil
		}
		return records
	}, func(err error) {
		resp := kmsg.NewPtrUpdateFeaturesResponse()
		resp.Version = req.Version
		if err != nil {
			toAPIError(err).setOn(&resp.ErrorCode, &resp.ErrorMessage)
			reply(resp)
			return
		}
		if first != nil || req.Version >= 2 {
			first.setOn(&resp.ErrorCode, &resp.ErrorMessage)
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

// checkLevel returns an error if the feature cannot be set to the level. Some features only have level 0; to check that
// every broker knows such a feature, call checkLevel(name, 0, upgrade).
func (m *machine) checkLevel(name string, level int16, kind int8) *apiError {
	bad := func(text string, args ...any) *apiError { return errorf(kafka.InvalidUpdateVersion, text, args...) }
	now := m.image().Feature(name)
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
	if !supports(m.options.Features, name, level) {
		return bad("the active controller does not support level %d of feature %q; upgrade its node", level, name)
	}
	var apiErr *apiError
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
