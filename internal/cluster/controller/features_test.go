package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (c *cluster) updateFeature(name string, level int16, kind int8) string {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.Version = 1
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = name, level, kind
	req.FeatureUpdates = append(req.FeatureUpdates, u)
	got := "no response"
	c.UpdateFeatures(req, func(r *kmsg.UpdateFeaturesResponse) {
		got = kafka.ErrorCode(r.ErrorCode).Error()
		// In version 1, the response contains per-feature results only on success.
		if want := map[bool]int{true: 1}[r.ErrorCode == 0]; len(r.Results) != want {
			c.t.Errorf("got %s with %d results", got, len(r.Results))
		}
	})
	c.settle()
	return got
}

func TestMetadataVersionCannotBeDisabled(t *testing.T) {
	features := []metadata.FeatureRange{{Name: "metadata.version", Min: 7, Max: 30}, {Name: "group.version", Min: 0, Max: 1}}
	if supports(features, "metadata.version", 0) || !supports(features, "metadata.version", 7) || !supports(features, "group.version", 0) {
		t.Error("want level 0 to be supported for every feature except metadata.version")
	}
}

func TestUpdateFeatures(t *testing.T) {
	c := newCluster(t, 1)
	for _, x := range []struct {
		name  string
		level int16
		kind  int8
		want  string
	}{
		{"group.version", 2, upgrade, "INVALID_UPDATE_VERSION"},
		{metadata.ELRFeature, 0, safeDowngrade, "NONE"},
		{metadata.ELRFeature, 1, upgrade, "NONE"},
		{metadata.ELRFeature, 2, upgrade, "INVALID_UPDATE_VERSION"},
		{"no.such", 1, upgrade, "INVALID_UPDATE_VERSION"},
		{"group.version", 1, 7, "INVALID_UPDATE_VERSION"},
		{"group.version", 1, upgrade, "NONE"},
		{"group.version", 0, upgrade, "INVALID_UPDATE_VERSION"},
		{"group.version", 0, safeDowngrade, "NONE"},
	} {
		if got := c.updateFeature(x.name, x.level, x.kind); got != x.want {
			t.Errorf("%s to level %d (type %d): got %s, want %s", x.name, x.level, x.kind, got, x.want)
		}
	}
}
