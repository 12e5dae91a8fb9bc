package mongodb

// The server ends a collection's stream with an "invalidate" event when the collection is dropped or renamed. The next stream must
// start after that event, or it ends there again. But a pipeline can filter the event out. Its token is then only in the server's
// last reply, and the driver ignores the token of a reply that closes the cursor. So the source watches the replies itself.

import (
	"context"
	"slices"
	"sync/atomic"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// streamEnd keeps the token at which the server has ended a change stream.
type streamEnd struct{ token atomic.Pointer[bson.Raw] }

func (e *streamEnd) monitor() *event.CommandMonitor {
	return &event.CommandMonitor{Succeeded: func(_ context.Context, command *event.CommandSucceededEvent) {
		if id, isCursor := command.Reply.Lookup("cursor", "id").Int64OK(); !isCursor || id != 0 {
			return
		}
		if token, isStream := command.Reply.Lookup("cursor", "postBatchResumeToken").DocumentOK(); isStream {
			e.token.Store(new(slices.Clone(token)))
		}
	}}
}

// take returns the token after which the successor of an ended stream starts.
func (e *streamEnd) take(ended *mongo.ChangeStream) bson.Raw {
	if token := e.token.Swap(nil); token != nil {
		return *token
	}
	return ended.ResumeToken()
}
