package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Caller implements server.Classifier. Where nodes have no certificates, any client can pose as one. The reserved places guard
// against a leak, and the usual permissions apply in them.
func (s *session) Caller(frame []byte) server.Caller {
	h, err := wire.ParseHeader(frame)
	if err != nil {
		return server.ClientCaller
	}
	switch string(h.ClientID) {
	case wire.NodeClientID, wire.ConsoleClientID, ownClients + "registry":
		if s.mayActAsNode() && !s.proxied {
			return server.NodeCaller
		}
		return server.OperatorCaller
	case ownClients + "status", ownClients + "health", ownClients + "doctor", ownClients + "support":
		return server.OperatorCaller
	case wire.CommandClientID:
		if !movesRecords(kmsg.Key(h.Key)) {
			return server.OperatorCaller
		}
	}
	return server.ClientCaller
}

// movesRecords reports whether an API makes a command a producer or a consumer.
func movesRecords(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.JoinGroup, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat:
		return true
	}
	return false
}
