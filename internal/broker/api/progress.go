package api

import "github.com/gregorhq/gregor/internal/protocol/wire"

// handleProgress receives the durable end offsets of a follower's logs.
func handleProgress(a *API, r *request) {
	a.Replicas.Progress(r.body.(*wire.ProgressRequest))
	r.reply(new(wire.ProgressResponse))
}
