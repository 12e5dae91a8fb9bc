package share_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestJobThatUsesUpItsAttemptsIsKept(t *testing.T) {
	q, w := newDefaultQueue(t, 3)
	q.produce("k")
	q.want(w.workThrough(q.World.Now().Add(2*time.Minute), 1), 0)
	q.want(q.progress(), "start 1 lag 0")
	q.want(q.ownLetters(), "0×5  Offset delivery")
	q.want(q.Leader("t", 0).Node().Shares.Stats.DeadLetters.Load(), 1)
}

func TestOwnDeadLettersNeverHaveCopies(t *testing.T) {
	for _, configs := range [][]string{nil, {"errors.deadletterqueue.topic.name=invalid"}} {
		q := newQueue(t, 1, append(configs, "errors.deadletterqueue.copy.record.enable=true")...)
		q.rejectOne()
		q.want(q.ownLetters(), "0×1  Offset rejected")
	}
}

// rejectOne has a worker reject a record with a key, and waits for its dead letter. The worker then leaves.
func (q *queue) rejectOne() {
	w := q.worker("a")
	q.produce("k")
	q.want(w.work(func(int64) int8 { return reject }), 1)
	q.World.Run(10 * time.Second)
	q.want(q.progress(), "start 1 lag 0")
	w.disconnect()
	w.heartbeat(-1)
}

func TestGroupCanChooseToHaveNoDeadLetters(t *testing.T) {
	q := newQueue(t, 1, "errors.deadletterqueue.topic.name=")
	q.rejectOne()
	q.want(q.Hosts[0].Node().Image().Topic(kafka.OwnLetterTopic("g")) == nil, true)
}

func TestOwnDeadLettersAreExemptFromPolicy(t *testing.T) {
	q := newQueue(t, 1)
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "topic.policy.names", Value: new("t")}}}}}
	q.want(q.Request(q.Hosts[0], req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, 0)
	q.rejectOne()
	q.want(q.ownLetters(), "0×1  Offset rejected")
}

func TestOwnDeadLettersAreDeletedWithTheirGroup(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		q := newQueue(t, nodes)
		q.rejectOne()
		q.want(q.ownLetters(), "0×1  Offset rejected")
		q.want(q.ask(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode, 0)
		q.AwaitAgreement()
		q.want(q.Hosts[0].Node().Image().Topic(kafka.OwnLetterTopic("g")) == nil, true)
	}
}
