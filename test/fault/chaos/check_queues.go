package main

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// job identifies a record of queueTopic.
type job struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// groupJob is a job as one share group sees it.
type groupJob struct {
	Group string `json:"group"`
	job
}

// delivery is a job that a worker has received, and the worker's answer.
type delivery struct {
	Group  string        `json:"group"`
	Worker string        `json:"worker"`
	Job    job           `json:"job"`
	Key    string        `json:"key"`
	Count  int32         `json:"count"`
	Answer kgo.AckStatus `json:"answer"`
	// The worker started polling at Asked, received the job at At, and answered some time after At.
	Asked     time.Duration `json:"asked"`
	At        time.Duration `json:"at"`
	Confirmed time.Duration `json:"confirmed,omitempty"` // when the cluster confirmed the answer; 0 if never
}

// unfinishedJobs describes the jobs that no worker has accepted and that have no dead letter.
func (h *history) unfinishedJobs() (open []string) {
	finished := map[groupJob]bool{}
	for _, l := range h.Letters {
		finished[l] = true
	}
	for _, d := range h.Deliveries {
		if d.Answer == kgo.AckAccept {
			finished[groupJob{d.Group, d.Job}] = true
		}
	}
	for _, group := range []string{plainGroup, orderedGroup} {
		for _, partition := range sortedKeys(h.QueueEnds) {
			for offset := range h.QueueEnds[partition] {
				if !finished[groupJob{group, job{partition, offset}}] {
					open = append(open, fmt.Sprintf("offset %d of partition %d in %s", offset, partition, group))
				}
			}
		}
	}
	return open
}

// checkQueues checks that each group finishes every job, and never gets a finished job again.
func (c *checker) checkQueues() {
	for _, text := range c.unfinishedJobs() {
		c.report("lost-job", "%s was never accepted, and has no dead letter", text)
	}
	lettered, finishedBy := map[groupJob]bool{}, map[groupJob]*delivery{}
	for _, l := range c.Letters {
		lettered[l] = true
	}
	for _, d := range c.Deliveries {
		id := groupJob{d.Group, d.Job}
		if d.Count < 1 || d.Count > deliveryLimit {
			c.report("delivery-count", "%s got %v with delivery count %d", d.Worker, d.Job, d.Count)
		}
		if done := finishedBy[id]; done != nil && d.Asked > done.Confirmed {
			c.report("redelivered", "%s got %v at %v, but %s had finished it at %v", d.Worker, d.Job, d.At, done.Worker,
				done.Confirmed)
		} else if done == nil && d.Confirmed > 0 && d.Answer != kgo.AckRelease {
			finishedBy[id] = d
		}
	}
	c.checkKeyOrder(lettered)
}

// checkKeyOrder checks that orderedGroup gets a job only after it is done with the previous job that has the same key.
// The check is skipped if the previous job became a dead letter, because the history does not say when that happened.
func (c *checker) checkKeyOrder(lettered map[groupJob]bool) {
	accepted, first := map[job]time.Duration{}, map[job]*delivery{}
	for _, d := range c.Deliveries {
		if d.Group != orderedGroup {
			continue
		}
		if first[d.Job] == nil {
			first[d.Job] = d
		}
		if _, ok := accepted[d.Job]; !ok && d.Answer == kgo.AckAccept {
			accepted[d.Job] = d.At
		}
	}
	for _, partition := range sortedKeys(c.QueueEnds) {
		previous := map[string]job{}
		for offset := range c.QueueEnds[partition] {
			j := job{partition, offset}
			d := first[j]
			if d == nil {
				continue
			}
			if before, ok := previous[d.Key]; ok && !lettered[groupJob{orderedGroup, before}] && accepted[before] >= d.At {
				c.report("key-order", "%s got %v at %v, before %v with the same key was accepted", d.Worker, j, d.At, before)
			}
			previous[d.Key] = j
		}
	}
}
