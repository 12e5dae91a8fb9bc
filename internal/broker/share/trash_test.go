package share_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestGroupGoesOnInATopicFromTheTrash(t *testing.T) {
	q := newQueue(t, 3, "share.auto.offset.reset=latest")
	w := q.worker("a")
	w.fetch()
	q.produce("------")
	q.want(w.fetch(), "0-5×1")
	q.want(w.ack(0, 1, accept), kafka.None)
	q.want(w.ack(2, 2, release), kafka.None)
	q.want(w.ack(3, 4, accept), kafka.None)
	q.Request(q.Controller(), &kmsg.DeleteTopicsRequest{Version: 1, TimeoutMillis: 5000, TopicNames: []string{"t"}})
	q.World.Run(time.Second)
	w.heartbeat(w.memberEpoch)
	w.disconnect()

	entry := q.Controller().Node().Image().TrashedTopic(q.topic).ID
	restore := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	wire.SetTag(&restore.UnknownTags, wire.TrashTag, wire.TrashCommand{Action: wire.RestoreTrash, ID: entry, Ticket: 1})
	q.Request(q.Controller(), restore)
	for range 30 { // the member stays in the group
		w.heartbeat(w.memberEpoch)
		q.World.Run(100 * time.Millisecond)
	}
	restored := q.Controller().Node().Image().TrashEntry(entry).Restore
	q.want(restored.Stage, wire.RestoreDone)
	q.want(restored.Groups, 1)
	q.topic = restored.TopicID
	q.want(w.heartbeat(0).Assignment.TopicPartitions[0].TopicID, [16]byte(q.topic))
	q.want(q.progress(), "start 2 lag 2")
	q.want(w.fetch(), "2-2×2 5-5×1")
}
