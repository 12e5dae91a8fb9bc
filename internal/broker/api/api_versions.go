package api

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// clientSoftware matches valid client software names and versions (KIP-511).
var clientSoftware = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// handleAPIVersions returns the supported APIs and features (KIP-35, KIP-511, KIP-584). Since v5, a client can name the
// node it expects at this address. If it has reached a different node, the client must rebootstrap (KIP-1242).
func handleAPIVersions(a *API, r *request) {
	req := r.body.(*kmsg.ApiVersionsRequest)
	if dialled, ok := peer.Greeted(req); ok && a.Introduce != nil {
		r.reply(a.Introduce(dialled).Response())
		return
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	if code := a.checkAPIVersions(req); code != kafka.None {
		resp.ErrorCode = code.Code()
		r.reply(resp)
		return
	}
	r.session.telemetry.software, r.session.telemetry.softwareVersion = AuditText(req.ClientSoftwareName), AuditText(req.ClientSoftwareVersion)
	for _, row := range a.advertised {
		resp.ApiKeys = append(resp.ApiKeys, apiKey(row))
	}
	a.features(resp, req.Version)
	r.reply(resp)
}

func (a *API) checkAPIVersions(req *kmsg.ApiVersionsRequest) kafka.ErrorCode {
	cluster := a.Image().ClusterID() // "" while the node starts
	switch {
	case req.Version >= 3 && (!clientSoftware.MatchString(req.ClientSoftwareName) || !clientSoftware.MatchString(req.ClientSoftwareVersion)):
		return kafka.InvalidRequest
	case req.Version < 5:
		return kafka.None
	case (req.ClusterID == nil) != (req.NodeID == -1):
		return kafka.InvalidRequest
	case req.ClusterID != nil && (kafka.NodeID(req.NodeID) != a.Node || cluster != "" && *req.ClusterID != cluster):
		return kafka.RebootstrapRequired
	}
	return kafka.None
}

func apiKey(row *row) kmsg.ApiVersionsResponseApiKey {
	key := kmsg.NewApiVersionsResponseApiKey()
	key.ApiKey, key.MinVersion, key.MaxVersion = row.key.Int16(), row.min, row.max
	return key
}

func (a *API) features(resp *kmsg.ApiVersionsResponse, version int16) {
	for _, f := range a.Features {
		if f.Min == 0 && version < 4 {
			continue // older clients reject a minimum of 0 (KAFKA-17011)
		}
		if f.Name == metadata.NoELRFeature {
			f.Name = metadata.ELRFeature
		}
		supported := kmsg.NewApiVersionsResponseSupportedFeature()
		supported.Name, supported.MinVersion, supported.MaxVersion = f.Name, f.Min, f.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, supported)
	}
	image := a.Image()
	resp.FinalizedFeaturesEpoch = image.Offset()
	add := func(name string, level int16) bool {
		if name != metadata.NoELRFeature && level > 0 {
			finalized := kmsg.NewApiVersionsResponseFinalizedFeature()
			finalized.Name, finalized.MinVersionLevel, finalized.MaxVersionLevel = name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, finalized)
		}
		return true
	}
	if image.ClusterID() != "" { // a node that is starting does not know the level yet
		add(metadata.ELRFeature, image.ELRLevel())
	}
	image.Features(add)
}

// unsupportedAPIVersions answers an ApiVersions request whose version is not supported. The response uses version 0,
// which every client understands, and lists the versions that the client can use instead.
func unsupportedAPIVersions(a *API, h wire.Header, slot server.Slot, receipt receipt) {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kafka.UnsupportedVersion.Code()
	resp.ApiKeys = append(resp.ApiKeys, apiKey(a.rows[wire.KeyAPIVersions]))
	frame := wire.AppendResponse(slot.Buffer(), h.Correlation, resp)
	receipt.answered(len(frame), kafka.None, 0) // a normal step of the negotiation
	slot.Send(frame, nil)
}

// SupportedFeatures returns the feature levels that this release supports. At level 2 of transaction.version, clients
// use the KIP-890 protocol.
func SupportedFeatures() []metadata.FeatureRange {
	return []metadata.FeatureRange{{Name: group.GroupVersion, Min: 0, Max: 1}, {Name: "metadata.version", Min: 7, Max: 33},
		{Name: group.ShareVersion, Min: 0, Max: 2}, {Name: group.StreamsVersion, Min: 0, Max: 1},
		{Name: "transaction.version", Min: 0, Max: 2},
		{Name: metadata.UserCredentials}, {Name: metadata.ACLFeature}, {Name: metadata.InvitationFeature}, {Name: metadata.RoleFeature},
		{Name: metadata.DelegationTokens}, {Name: metadata.QuotaFeature}, {Name: kafka.StreamsTagsFeature},
		{Name: metadata.TimedFeature}, {Name: metadata.LinkFeature}, {Name: metadata.KeysFeature}, {Name: metadata.GroupsFeature},
		{Name: controller.PolicyFeature}, {Name: metadata.NoELRFeature, Min: 0, Max: 1}}
}
