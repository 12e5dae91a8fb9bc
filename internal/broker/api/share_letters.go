package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
)

// deleteOwnLetters deletes the dead letter topics that the cluster has created for groups that are now deleted, and then
// calls done. A new group with the same name would otherwise inherit the failed jobs. The deletion is the node's own, as
// the creation was.
func (a *API) deleteOwnLetters(groups []kmsg.DeleteGroupsResponseGroup, done func()) {
	req := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: int32(forwardTimeout.Milliseconds())}
	for _, g := range groups {
		if name := kafka.OwnLetterTopic(g.Group); g.ErrorCode == 0 && a.Image().Topic(name) != nil {
			req.TopicNames = append(req.TopicNames, name)
		}
	}
	if len(req.TopicNames) == 0 || !a.Layers(a.Image(), "").Bool("delete.topic.enable") {
		done()
		return
	}
	a.askController(server.Peer{}, "", req, func(answered func()) {
		a.Controller.DeleteTopics(req, func(string) (describe, remove bool) { return true, true },
			func(*kmsg.DeleteTopicsResponse) { answered() })
	}, func(kmsg.Response) { done() })
}
