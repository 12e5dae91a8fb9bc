// Package tabletopic keeps a source from writing two tables to one topic by accident.
//
// A topic's name loses a part of its table's: the characters that Kafka does not allow, the schema, or the place where the
// database's name ends. Rows of two tables with equal keys then replace each other in every copy. Choosing another name
// silently would rename existing topics, or make a name depend on which table came first. So a table stops the task before
// its first record in another table's topic. If both have records there already, stopping would save nothing, and the task
// raises a critical problem instead.
//
// Records without keys replace nothing in a topic, so their tables only get a warning: a sink may still upsert them by a column.
//
// Users also merge tables on purpose, with a map or a RegexRouter. A router merges them on purpose if it would do so even if
// their topics had lost nothing.
package tabletopic

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// mostRenamed limits the tables that one remedy gives a topic.
const mostRenamed = 200

// Table is a table or a collection of a source.
type Table struct {
	Name      string // as in the map of topics
	Topic     string // before the transformations
	Exact     string // what Topic would be if Kafka allowed all characters; empty if that is Topic
	Stem      string // the part of Topic that the map replaces; empty if that is all of it
	IsMapped  bool   // the user has chosen Topic
	IsWritten bool   // the topic has, or may have, records of the table
	IsKeyless bool   // its records have no keys before the transformations
}

// member is a table with what the routers make of it.
type member struct {
	Table
	routed, routedExact string
	isMerged            bool // the routers ignore the end of its topic's name
	hasKeys             bool // after the transformations
}

// harm is what a collision does.
type harm int

const (
	replacing harm = iota // both tables have keys
	mixing                // at least one has none
)

func (m member) harmWith(other member) harm {
	if m.hasKeys && other.hasKeys {
		return replacing
	}
	return mixing
}

// collidesWith reports whether a table has the routed topic of another one by accident.
func (m member) collidesWith(other member) bool {
	switch {
	case m.Name == other.Name, m.IsMapped && other.IsMapped:
		return false
	case m.Exact == other.Exact:
		return !m.isMerged
	case m.routedExact == other.routedExact:
		return false
	}
	return m.Topic == other.Topic || Legal(m.routedExact) == Legal(other.routedExact)
}

// A Set has the tables of one connector, also those of its other tasks. It must not be used concurrently.
type Set struct {
	Host      host.Host
	Config    connect.Config
	MapOption string // the option that maps tables to topics
	Recopy    string // how a user fills a table's new topic, as a clause

	byTopic   map[string][]member
	hasWarned bool
}

func (s *Set) route(t Table) member {
	if t.Exact == "" || t.IsMapped {
		t.Exact = t.Topic
	}
	m := member{Table: t, routed: s.Host.Route(t.Topic), routedExact: s.Host.Route(t.Exact)}
	m.isMerged = s.Host.Route(t.Topic+"0") == m.routed
	m.hasKeys = !t.IsKeyless || s.Host.AddsKeys(t.Topic)
	return m
}

// rival returns a table with which m collides, or "".
func (s *Set) rival(m member, h harm, onlyWritten bool) string {
	for _, other := range s.byTopic[m.routed] {
		if (other.IsWritten || !onlyWritten) && m.harmWith(other) == h && m.collidesWith(other) && !IsShared(s.Config, m.routed) {
			return other.Name
		}
	}
	return ""
}

// Rivals returns the tables whose topic a table has by accident, with or without keys.
func (s *Set) Rivals(t Table) (rivals []Table) {
	m := s.route(t)
	for _, other := range s.byTopic[m.routed] {
		if m.collidesWith(other) && !IsShared(s.Config, m.routed) {
			rivals = append(rivals, other.Table)
		}
	}
	return rivals
}

// Remove removes a table, if the set has it.
func (s *Set) Remove(t Table) {
	if topic := s.Host.Route(t.Topic); s.byTopic[topic] != nil {
		s.byTopic[topic] = slices.DeleteFunc(s.byTopic[topic], func(m member) bool { return m.Name == t.Name })
	}
}

// Clear removes all tables.
func (s *Set) Clear() { clear(s.byTopic) }

// Add adds or updates tables. If one has been written to the topic of another, it raises a critical problem, or warns.
func (s *Set) Add(tables ...Table) {
	if s.byTopic == nil {
		s.byTopic = map[string][]member{}
	}
	var shared [mixing + 1]string
	for _, t := range tables {
		m := s.route(t)
		if !s.put(m) || !t.IsWritten {
			continue
		}
		for _, h := range []harm{replacing, mixing} {
			if rival := s.rival(m, h, true); rival != "" {
				shared[h] = fmt.Sprintf("it writes both %s and %s to the topic %s", rival, t.Name, m.routed)
			}
		}
	}
	if shared[replacing] != "" {
		s.Host.Alarm(shared[replacing] + ", where rows with equal keys replace each other; " + s.advice(replacing))
	}
	if shared[mixing] != "" && !s.hasWarned { // a warning for each table would displace the task's other ones
		s.hasWarned = true
		s.Host.Warn(shared[mixing] + "; records without keys replace nothing there, but a sink that upserts by a column " +
			"would overwrite one table's rows with the other's; " + s.advice(mixing))
	}
}

// put reports whether m is new, or has got its first records or keys.
func (s *Set) put(m member) bool {
	members := s.byTopic[m.routed]
	at := slices.IndexFunc(members, func(other member) bool { return other.Name == m.Name })
	switch {
	case at < 0:
		s.byTopic[m.routed] = append(members, m)
	case m.IsWritten && (!members[at].IsWritten || m.hasKeys && !members[at].hasKeys):
		members[at] = m
	default:
		return false
	}
	return true
}

// advice returns the remedies for written tables.
func (s *Set) advice(h harm) string {
	rename, share := s.remedies(h, true)
	return fmt.Sprintf("give them new topics with %s, switch their sinks and consumers to those, and then %s; "+
		"or, if they belong in one topic, set %s", rename, s.Recopy, share)
}

// Collides reports whether a table's next record would be its first in the topic of another table, and both have keys.
func (s *Set) Collides(t Table) bool {
	return !t.IsWritten && s.rival(s.route(t), replacing, false) != ""
}

// Refuse adds a table that Collides, and returns its error. The remedy also covers the other tables that would collide.
func (s *Set) Refuse(t Table) error {
	s.Add(t)
	m := s.route(t)
	rename, share := s.remedies(replacing, false)
	return fmt.Errorf("%s would share the topic %s with %s, and rows with equal keys would replace each other; "+
		"give it a topic of its own with %s; or, if they belong in one topic, set %s",
		t.Name, m.routed, s.rival(m, replacing, false), rename, share)
}

// CheckNewKeys returns an error if a table that has been written without keys shares its topic.
func (s *Set) CheckNewKeys(t Table) error {
	t.IsKeyless = true
	m := s.route(t)
	rival := s.rival(m, mixing, true)
	if rival == "" {
		return nil
	}
	return fmt.Errorf("%s has got a key, but shares the topic %s with %s, and rows with equal keys would replace each other; %s",
		t.Name, m.routed, rival, s.advice(mixing))
}

// remedies returns two settings, each of which ends the collisions of the written tables, or of the others.
func (s *Set) remedies(h harm, ofWritten bool) (rename, share string) {
	renamed := map[string]string{}
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(s.byTopic)) {
		for _, m := range s.byTopic[topic] {
			if m.IsWritten == ofWritten && len(renamed) < mostRenamed && s.rival(m, h, ofWritten) != "" {
				renamed[m.Name] = Distinct(cmp.Or(m.Stem, m.Topic), m.Name)
				topics = append(topics, topic)
			}
		}
	}
	return mapSetting(s.Config, s.MapOption, renamed), SharedSetting(s.Config, slices.Compact(topics)...)
}

// Distinct returns a variant of a topic's name that depends on another name. The suffix is valid in the name of an Avro schema.
func Distinct(topic, name string) string {
	return fmt.Sprintf("%.239s_x%08x", Legal(topic), crc32.ChecksumIEEE([]byte(name)))
}

// Legal replaces each character that Kafka does not allow in a topic's name with an underscore.
func Legal(topic string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' {
			return r
		}
		return '_'
	}, topic)
}
