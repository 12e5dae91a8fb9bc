package brokers

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// TopologiesOfMembers returns the id of the topology that each member of the group runs, or "" if it does not say.
func (b *Client) TopologiesOfMembers(ctx context.Context) ([]string, error) {
	ids, err := b.classicTopologies(ctx)
	if err != nil || len(ids) > 0 {
		return ids, err
	}
	features, err := b.Features(ctx)
	if err != nil {
		return nil, err
	}
	versions, _ := b.Kafka.OptValue(kgo.MaxVersions).(*kversion.Versions)
	if FeatureLevel(features, "streams.version") < 1 || versions != nil && !versions.HasKey(kmsg.StreamsGroupDescribe.Int16()) {
		return nil, nil
	}
	return b.streamsTopologies(ctx)
}

// groupError returns nil for a group that does not exist, or has the other protocol.
func groupError(code int16) error {
	if err := kerr.ErrorForCode(code); !errors.Is(err, kerr.GroupIDNotFound) && !errors.Is(err, kerr.UnsupportedVersion) {
		return err
	}
	return nil
}

func (b *Client) classicTopologies(ctx context.Context) (ids []string, err error) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{b.config.ApplicationID}}).RequestWith(ctx, b.Kafka)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		err = groupError(g.ErrorCode)
		for _, m := range g.Members {
			var joined kmsg.ConsumerMemberMetadata
			var info struct{ Topology string }
			_ = joined.ReadFrom(m.ProtocolMetadata) // it is empty during a rebalance
			_ = json.Unmarshal(joined.UserData, &info)
			ids = append(ids, info.Topology)
		}
	}
	return ids, err
}

func (b *Client) streamsTopologies(ctx context.Context) (ids []string, err error) {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{b.config.ApplicationID}}
	resp, err := kit.NewCoordinator(b.Kafka, b.config.ApplicationID).Request(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
		err = groupError(g.ErrorCode)
		for _, m := range g.Members {
			id := ""
			for _, tag := range m.ClientTags {
				if tag.Key == manifest.TopologyTag {
					id = tag.Value
				}
			}
			ids = append(ids, id)
		}
	}
	return ids, err
}
