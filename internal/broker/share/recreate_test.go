package share_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// finishOneJob starts a group that has the given configs, lets it finish a job, and stops its worker.
func finishOneJob(t *testing.T, configs ...string) *queue {
	q, w := newDefaultQueue(t, 1)
	q.ConfigureGroup(configs...)
	q.produce("-")
	q.want(w.work(func(int64) int8 { return accept }), 1)
	w.leave()
	return q
}

func (w *worker) leave() {
	w.want(w.heartbeat(-1).ErrorCode, 0)
	w.disconnect()
}

func (q *queue) deleteTopic() {
	q.Request(q.Controller(), &kmsg.DeleteTopicsRequest{Version: 1, TimeoutMillis: 5000, TopicNames: []string{"t"}})
	q.World.Run(time.Second)
}

// createWithJobs creates the topic again, and produces two jobs.
func (q *queue) createWithJobs() {
	q.want(q.CreateTopic(q.Controller(), "t", 1), kafka.None)
	q.World.Run(time.Second)
	q.topic = q.Controller().Node().Image().Topic("t").ID
	q.produce("--")
}

func TestGroupReadsRecreatedTopicFromItsStart(t *testing.T) {
	q := finishOneJob(t)
	for range 2 {
		q.deleteTopic()
		q.createWithJobs()
		w := q.worker("b")
		q.want(w.fetch(), "0-1×1")
		w.leave()
	}
}

func TestGroupRemembersNameOfTopicThatIsGoneForGood(t *testing.T) {
	q := finishOneJob(t)
	q.deleteTopic()
	q.emptyTrash()
	q.want(q.CreateTopic(q.Controller(), "other", 1), kafka.None)
	q.World.Run(time.Second)
	altered := q.ask(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "other", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}}) // rewrites the group's list of topics
	q.want(altered.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode, 0)
	q.Hosts[0].Kill()
	q.Hosts[0].Start()
	q.AwaitAgreement()
	q.World.Run(time.Second)
	q.createWithJobs()
	q.want(q.worker("b").fetch(), "0-1×1")
}

func TestExplicitOffsetResetAppliesToRecreatedTopic(t *testing.T) {
	q := finishOneJob(t, "share.auto.offset.reset=latest")
	q.deleteTopic()
	q.createWithJobs()
	q.want(q.worker("b").fetch(), "")
	q.want(q.progress(), "start 2 lag 0")
}

func TestDeletingOffsetsMakesGroupNewToTheName(t *testing.T) {
	q := finishOneJob(t)
	q.deleteTopic()
	q.createWithJobs()
	q.worker("b").heartbeat(-1)
	deleted := q.ask(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}})
	q.want(deleted.(*kmsg.DeleteShareGroupOffsetsResponse).ErrorCode, 0)
	q.want(q.worker("c").fetch(), "")
	q.want(q.progress(), "start 2 lag 0")
}

func (q *queue) emptyTrash() {
	purge := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	entry := q.Controller().Node().Image().TrashedTopic(q.topic).ID
	wire.SetTag(&purge.UnknownTags, wire.TrashTag, wire.TrashCommand{Action: wire.EmptyTrash, ID: entry, Ticket: 1})
	q.Request(q.Controller(), purge)
	q.Await("the topic has left the trash", func() bool { return q.Controller().Node().Image().TrashedTopic(q.topic) == nil })
}
