package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// Gregor does not let clients set client metrics configs, so the test adds one directly to the metadata.
func TestDescribeClientMetricsConfigs(t *testing.T) {
	value := "5000"
	batch, err := metadata.Codec{Base: func() int64 { return -1 }}.Encode([]metadata.Record{&metadata.ConfigRecord{
		Resource: metadata.Resource{Type: metadata.ClientMetricsResource, Name: "m"}, Key: "interval.ms", Value: &value,
	}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	follower := metadata.NewFollower()
	if err := follower.Apply(0, batch); err != nil {
		t.Fatal(err)
	}
	follower.Publish()
	a := &API{Options: Options{Committed: follower.Image}}
	want := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "m"}
	got := a.describeResource(kmsg.NewPtrDescribeConfigsRequest(), &want).Configs
	if len(got) != 3 || got[0].Name != "interval.ms" || *got[0].Value != value || got[0].Source != 7 ||
		got[2].Name != "metrics" || got[2].Source != kmsg.ConfigSourceDefaultConfig {
		t.Errorf("got %+v", got)
	}
}
