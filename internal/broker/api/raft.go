package api

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handleRaft receives a message from another member of the metadata quorum.
func handleRaft(a *API, r *request) {
	req := r.body.(*wire.RaftRequest)
	response := a.Raft.Receive(req)
	if response.ErrorCode == kafka.None.Code() {
		r.session.member = req.From
	}
	r.reply(response)
}
