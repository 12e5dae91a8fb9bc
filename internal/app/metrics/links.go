package metrics

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// links reports the cluster's links, if this node has the active controller.
func (c *collector) links(e *emitter) {
	var topics []labelled
	for _, l := range c.Node.Links.Status() {
		reportLink(e, l)
		for _, t := range l.Topics {
			if t.Lag >= 0 {
				topics = append(topics, labelled{t.Topic, t.Lag, map[series]int64{
					{name: "topic_link_lag_offsets", help: "Offsets of the source that a topic's copy lacks."}: t.Lag}})
			}
		}
	}
	c.linked.report(e, "topic", c.seriesLimit(), topics)
}

func reportLink(e *emitter, l wire.LinkStatus) {
	var atRisk, leftBehind float64
	sum, topics := diagnose.SumUpLink(l), map[wire.LinkState]int64{}
	for _, t := range l.Topics {
		topics[t.State]++
		atRisk, leftBehind = atRisk+bit(t.AtRisk), leftBehind+bit(diagnose.LeftBehind(l, t))
	}
	states := []wire.LinkState{wire.Copying, wire.Paused, wire.Promoted, wire.FailedOver}
	for _, state := range states {
		e.emit("gregor_link_state", "1 for the link's state, 0 for the others.", bit(l.State == state), "link", l.Name, "state", string(state))
	}
	for _, state := range append(states, wire.Failed, wire.Unlinked, wire.Promoting, wire.FailingOver) {
		e.count("link_topics", "Topics of the link, by state.", topics[state], "link", l.Name, "state", string(state))
	}
	e.emit("gregor_link_failing", "1 if the link cannot reach a source that it still needs, 0 otherwise.", bit(sum.Error != ""), "link", l.Name)
	e.emit("gregor_link_topics_at_risk", "Compacted topics that have been behind for half of delete.retention.ms.", atRisk, "link", l.Name)
	e.emit("gregor_link_topics_left_behind", "Topics whose writes to the old cluster will never be copied.", leftBehind, "link", l.Name)
	e.emit("gregor_link_harmful_differences", "Differences from the source that would skip, misread or delete records, up to 100.",
		float64(len(inventory.Obstacles(l.Differences))), "link", l.Name)
	if sum.Lag != nil {
		e.count("link_lag_offsets", "Offsets of the source that the copies lacked at the last contact.", *sum.Lag, "link", l.Name)
	}
	if l.GroupOffsetsAt > 0 && !l.State.Open() {
		e.emit("gregor_link_group_offsets_age_seconds", "Age of the link's last complete copy of the groups' offsets.",
			max(time.Since(time.UnixMilli(l.GroupOffsetsAt)).Seconds(), 0), "link", l.Name)
	}
	if l.ContactAt > 0 {
		e.emit("gregor_link_contact_age_seconds", "Time since the link last got the source's offsets.",
			max(time.Since(time.UnixMilli(l.ContactAt)).Seconds(), 0), "link", l.Name)
	}
}
