package controller

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Gregor's own tagged fields in the Kafka requests and responses exchanged between brokers and the controller.
const (
	tagBootSequence  = 10_000 // in a registration request: uint64
	tagRaftID        = 10_001 // in a registration request: uint64
	tagShutDown      = 10_002 // in a registration request: uint64, 1 for Registration.ShutDown
	tagPreviousEpoch = 10_003 // in a registration request: int64
	tagMessage       = 10_000 // in a registration response: the error message
	// LogDirsTag is the field of a heartbeat request that holds LogDirs; see wire.SetTag.
	LogDirsTag = 10_000
	// DisksTag is the field of a heartbeat request that holds a DiskReport.
	DisksTag = 10_005
)

// Serve handles the requests that nodes send to the active controller. It returns false for any other request.
func (c *Controller) Serve(request kmsg.Request, reply func(kmsg.Response)) bool {
	switch r := request.(type) {
	case *kmsg.BrokerRegistrationRequest:
		c.serveRegistration(r, reply)
	case *kmsg.BrokerHeartbeatRequest:
		c.serveHeartbeat(r, reply)
	case *kmsg.AllocateProducerIDsRequest:
		c.serveProducerIDs(r, reply)
	case *kmsg.AlterPartitionRequest:
		c.AlterPartition(r, func(resp *kmsg.AlterPartitionResponse) { reply(resp) })
	case *kmsg.AssignReplicasToDirsRequest:
		c.AssignReplicasToDirs(r, func(resp *kmsg.AssignReplicasToDirsResponse) { reply(resp) })
	case *wire.JoinClusterRequest:
		c.serveJoin(r, reply)
	case *wire.ServiceRequest:
		handler := c.Calls()[r.Call]
		if handler == nil {
			return false
		}
		handler(r, reply)
	default:
		return false
	}
	return true
}

// RegistrationRequest encodes a registration. It omits the broker epoch and the broker's state flags, such as Fenced,
// because the controller sets them.
func RegistrationRequest(r Registration) *kmsg.BrokerRegistrationRequest {
	b, req := &r.Broker, kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = 3
	req.BrokerID, req.ClusterID, req.IncarnationID, req.PreviousBrokerEpoch = int32(b.ID), r.Cluster, b.Incarnation, -1
	for _, e := range b.Endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Listener, e.Host, e.Port, e.Protocol
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range b.Features {
		feature := kmsg.NewBrokerRegistrationRequestFeature()
		feature.Name, feature.MinSupportedVersion, feature.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, feature)
	}
	if b.Rack != "" {
		req.Rack = kmsg.StringPtr(b.Rack)
	}
	for _, d := range b.Directories {
		req.LogDirs = append(req.LogDirs, d)
	}
	req.UnknownTags.Set(tagBootSequence, binary.BigEndian.AppendUint64(nil, b.BootSequence))
	req.UnknownTags.Set(tagRaftID, binary.BigEndian.AppendUint64(nil, b.RaftID))
	if r.ShutDown {
		req.UnknownTags.Set(tagShutDown, binary.BigEndian.AppendUint64(nil, 1))
	}
	req.UnknownTags.Set(tagPreviousEpoch, binary.BigEndian.AppendUint64(nil, uint64(r.PreviousEpoch)))
	return req
}

func parseRegistration(req *kmsg.BrokerRegistrationRequest) Registration {
	b := metadata.Broker{ID: kafka.NodeID(req.BrokerID), Incarnation: req.IncarnationID}
	for _, l := range req.Listeners {
		b.Endpoints = append(b.Endpoints, metadata.Endpoint{Listener: l.Name, Host: l.Host, Port: l.Port, Protocol: l.SecurityProtocol})
	}
	for _, f := range req.Features {
		b.Features = append(b.Features, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	if req.Rack != nil {
		b.Rack = *req.Rack
	}
	for _, d := range req.LogDirs {
		b.Directories = append(b.Directories, d)
	}
	r := Registration{Cluster: req.ClusterID}
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if len(value) != 8 {
			return
		}
		switch number := binary.BigEndian.Uint64(value); tag {
		case tagBootSequence:
			b.BootSequence = number
		case tagRaftID:
			b.RaftID = number
		case tagShutDown:
			r.ShutDown = number == 1
		case tagPreviousEpoch:
			r.PreviousEpoch = int64(number)
		}
	})
	r.Broker = b
	return r
}

func (c *Controller) serveRegistration(req *kmsg.BrokerRegistrationRequest, reply func(kmsg.Response)) {
	resp := kmsg.NewPtrBrokerRegistrationResponse()
	resp.Version = req.Version
	c.RegisterBroker(parseRegistration(req), func(epoch int64, err error) {
		if resp.BrokerEpoch = epoch; err != nil {
			resp.ErrorCode = kafka.AsErrorCode(err).Code()
			var r *kafka.Error
			if errors.As(err, &r) {
				resp.UnknownTags.Set(tagMessage, []byte(r.Message))
			}
		}
		reply(resp)
	})
}

// RegistrationReply decodes the response to a registration.
func RegistrationReply(resp *kmsg.BrokerRegistrationResponse) (epoch int64, err error) {
	if resp.ErrorCode == 0 {
		return resp.BrokerEpoch, nil
	}
	code, text := kafka.ErrorCode(resp.ErrorCode), ""
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == tagMessage {
			text = string(value)
		}
	})
	if text == "" {
		return -1, code
	}
	return -1, kafka.Errorf(code, "%s", text)
}

func (c *Controller) serveHeartbeat(req *kmsg.BrokerHeartbeatRequest, reply func(kmsg.Response)) {
	resp := kmsg.NewPtrBrokerHeartbeatResponse()
	resp.Version = req.Version
	h := Heartbeat{Broker: kafka.NodeID(req.BrokerID), Epoch: req.BrokerEpoch, Applied: req.CurrentMetadataOffset,
		WantFence: req.WantFence, WantShutdown: req.WantShutdown, DiskFull: len(req.OfflineLogDirs) > 0}
	wire.Tag(&req.UnknownTags, LogDirsTag, &h.LogDirs)
	wire.Tag(&req.UnknownTags, DisksTag, &h.Disks)
	c.Heartbeat(h, func(r HeartbeatReply, err error) {
		if err != nil {
			resp.ErrorCode = kafka.AsErrorCode(err).Code()
		}
		resp.IsCaughtUp, resp.IsFenced, resp.ShouldShutdown = r.CaughtUp, r.Fenced, r.ShouldShutDown
		reply(resp)
	})
}

func (c *Controller) serveProducerIDs(req *kmsg.AllocateProducerIDsRequest, reply func(kmsg.Response)) {
	resp := kmsg.NewPtrAllocateProducerIDsResponse()
	resp.Version = req.Version
	c.AllocateProducerIDs(kafka.NodeID(req.BrokerID), req.BrokerEpoch, func(first int64, count int32, err error) {
		if err != nil {
			resp.ErrorCode = kafka.AsErrorCode(err).Code()
		}
		resp.ProducerIDStart, resp.ProducerIDLen = first, count
		reply(resp)
	})
}

func (c *Controller) serveJoin(req *wire.JoinClusterRequest, reply func(kmsg.Response)) {
	join := JoinRequest{Cluster: req.Cluster, Node: kafka.NodeID(req.Node), RaftID: req.RaftID, Directory: req.Directory, Revoke: req.Revoke}
	if len(req.CertificateRequest) > 0 {
		join.Machine = sha256.Sum256(req.CertificateRequest)
	}
	c.AssignNodeID(join, func(node kafka.NodeID, err error) {
		resp := &wire.JoinClusterResponse{Node: int32(node)}
		if err != nil {
			r := toAPIError(err)
			resp.ErrorCode, resp.Message = r.Code.Code(), r.Message
		}
		reply(resp)
	})
}
