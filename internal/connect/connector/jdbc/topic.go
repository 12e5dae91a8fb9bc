package jdbc

// A topic's name lacks its table's schema, so namesakes in two schemas collide. Different tasks can read them. But each task
// lists all tables and sees all positions, and a table has a position once it has been written, even in a bulk copy.

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

// firstTopicField is the field of a position with the topic that got the table's first rows, if the map chose that.
const firstTopicField = host.PrivateField + "topic"

// topicOf returns a table's topic. The map may omit its database and its schema.
func (s *source) topicOf(t table) tabletopic.Table {
	for i := range t {
		if topic := s.mapped[t[i:].String()]; topic != "" {
			return tabletopic.Table{Name: t.String(), Topic: topic, IsMapped: true, IsKeyless: true}
		}
	}
	return tabletopic.Table{Name: t.String(), Topic: s.config["topic.prefix"] + t.name(), IsKeyless: true}
}

func (s *source) withPosition(t table) tabletopic.Table {
	described := s.topicOf(t)
	described.IsWritten = s.positions(partitionOf(t)) != nil
	return described
}

// noteTopics takes the tables of all tasks.
func (s *source) noteTopics(tables []table) {
	s.topics.Clear()
	sharers, names := map[string]int{}, map[string]bool{}
	for _, t := range tables {
		sharers[s.topicOf(t).Topic]++
		for i := range t {
			names[t[i:].String()] = true
		}
	}
	s.topics.WarnOfUnused(func(name string) bool { return names[name] })
	var suspects []tabletopic.Table
	for _, t := range tables {
		if sharers[s.topicOf(t).Topic] > 1 {
			suspects = append(suspects, s.withPosition(t))
		}
	}
	s.topics.Add(suspects...)
}

// admit returns an error if the reader's first records would go to the topic of another table.
func (r *reader) admit() error {
	if r.isAdmitted || r.table == nil {
		return nil
	}
	t := r.withPosition(r.table)
	if r.topics.Collides(t) {
		return r.topics.Refuse(t)
	}
	if len(r.topics.Rivals(t)) > 0 {
		t.IsWritten = true
		r.topics.Add(t)
	}
	r.isAdmitted = true
	return nil
}

// findFirstTopic warns if the map has moved the table to a topic that lacks its earlier rows.
func (r *reader) findFirstTopic(position map[string]any) {
	if r.table == nil || r.config["mode"] == "bulk" {
		return
	}
	topic := r.topicOf(r.table).Topic
	moved := topic
	if isDefault := topic == r.config["topic.prefix"]+r.table.name(); isDefault {
		moved = ""
	}
	r.firstTopic, _ = position[firstTopicField].(string)
	if position == nil {
		r.firstTopic = moved
	} else if r.firstTopic != moved {
		r.host.Warn(fmt.Sprintf("the topic %s lacks the earlier rows of %s; to copy them again, stop the connector, "+
			"reset its offsets, and resume it", topic, r))
	}
}
