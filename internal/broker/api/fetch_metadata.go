package api

import "github.com/gregorhq/gregor/internal/protocol/wire"

// handleFetchMetadata returns committed metadata to nodes that do not receive it through raft, such as quorum
// observers.
func handleFetchMetadata(a *API, r *request) {
	a.Raft.FetchMetadata(r.body.(*wire.FetchMetadataRequest), func(resp *wire.FetchMetadataResponse) { r.reply(resp) })
}
