package flow

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// A request for records names a user and a client id, but no group and no application. This file finds those.
//
// A reader belongs to a group if the group has a member with its client id, or if it has committed the group's offsets
// until about when it last read. A stream application has several clients in each instance, whose ids share a prefix.
// Any other writer belongs to a group if it has the user and the client id of that group's readers, because it is then
// probably the same program. That does not hold for the default id of a library, which unrelated programs share. No list has all
// of those, so the arrow is marked as a guess unless the client is named after the group.

// commitInterval is the longest time that is expected between a group's read and its commit. Connectors commit once a minute.
const commitInterval = 90 * time.Second

// busyCommitInterval takes its place while a default client id gets records, because another program may have that id.
const busyCommitInterval = 15 * time.Second

// defaultID matches the client ids that libraries and tools use unless they are given one, after wire.FoldClientID.
var defaultID = regexp.MustCompile(`^(|rdkafka|kcat|kafkacat|kgo|sarama|kafkajs|ruby-kafka|confluent-kafka-.*|` +
	`(aiokafka|kafka-python|producer|console-producer|console-consumer|perf-producer)(-.*)?|.*segmentio/kafka-go.*|gregor(-.*)?)$`)

// commandID matches those of them that belong to command-line tools.
var commandID = regexp.MustCompile(`^(gregor|kcat|kafkacat|console-(producer|consumer)(-.*)?)$`)

// versionedID matches an id such as faststream-0.7.8, which names a library.
var versionedID = regexp.MustCompile(`[-/_ ]v?\d+\.\d+\.\d+([-+a-z].*)?$`)

func isDefaultID(id string) bool {
	return defaultID.MatchString(wire.FoldClientID(id)) || versionedID.MatchString(id)
}

// threadOfInstance matches what Kafka Streams appends to the client id of an instance.
var threadOfInstance = regexp.MustCompile(`-((StreamThread|StateUpdater)-[0-9*]+(-[0-9_*]+)?-(restore-consumer|consumer|producer)|global-consumer)$`)

// instanceOf returns what the client ids of one instance of a stream application have in common.
func instanceOf(id string) string { return threadOfInstance.ReplaceAllString(id, "") }

// claims maps a client to the groups that it is a part of. A claim also covers the folded row that the client can be in.
type claims map[claimant][]string

type claimant struct {
	scope, id string // the scope is a topic, a user or nothing
	folded    bool
}

func (c claims) add(scope, id, group string) {
	for _, key := range []claimant{{scope, id, false}, {scope, wire.FoldClientID(id), true}} {
		if !slices.Contains(c[key], group) {
			c[key] = append(c[key], group)
		}
	}
}

// only returns the group of a client, or "" if it has none or several.
func (c claims) only(scope, id string, folded bool) string {
	if groups := c[claimant{scope, id, folded}]; len(groups) == 1 {
		return groups[0]
	}
	return ""
}

type owners struct {
	members   claims // by topic
	programs  claims // by user
	services  claims // by user, and the name of a Spring application
	instances claims // of stream applications
	commits   map[committer][]admin.ClientUse
	apps      map[string]bool
}

type committer struct{ topic, user, foldedID string }

func (b *builder) findOwners() *owners {
	o := &owners{members: claims{}, programs: claims{}, instances: claims{}, commits: map[committer][]admin.ClientUse{},
		apps: map[string]bool{}, services: b.findServices()}
	for _, app := range b.facts.Applications {
		o.apps[app.Name] = true
		if app.Language != streamsapp.Java {
			o.instances.add("", app.Name, app.Name) // the Go library's client id
		}
	}
	for _, c := range b.queries() {
		for _, application := range c.Query.Applications() {
			o.apps[application] = true
			o.instances.add("", application, application)
		}
	}
	for _, g := range b.snapshot.Groups {
		if g.Type != admin.ShareType { // those requests name their group
			o.addMembers(&g)
		}
	}
	for _, use := range b.facts.Uses.Clients {
		if use.Access == admin.Commits && use.Group != "" {
			o.addCommit(use)
		}
	}
	return o
}

func (o *owners) addMembers(g *diagnose.Group) {
	type assignment struct{ topic, client string }
	seen := map[assignment]bool{}
	for _, p := range g.Positions {
		if p.Member != nil && !seen[assignment{p.Topic, p.Member.Client}] {
			seen[assignment{p.Topic, p.Member.Client}] = true
			o.members.add(p.Topic, p.Member.Client, g.Name)
		}
	}
	for _, m := range g.Members {
		o.addInstance(m.Client, g.Name)
	}
}

func (o *owners) addCommit(use admin.ClientUse) {
	key := committer{use.Topic, use.User, wire.FoldClientID(use.ClientID)}
	o.commits[key] = append(o.commits[key], use)
	o.addInstance(use.ClientID, use.Group)
	if !isDefaultID(use.ClientID) {
		o.programs.add(use.User, use.ClientID, use.Group)
	}
}

func (o *owners) addInstance(clientID, group string) {
	if o.apps[group] && !isDefaultID(clientID) {
		o.instances.add("", instanceOf(clientID), group)
	}
}

// javaInstance matches the default client id of an instance of Kafka Streams, which begins with the application's id.
var javaInstance = regexp.MustCompile(`^(.+)-([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\*)$`)

// applicationOf returns the stream application that a client is a part of, or "".
func (o *owners) applicationOf(use admin.ClientUse) string {
	instance := instanceOf(use.ClientID)
	if app := o.instances.only("", instance, use.Folded); app != "" {
		return app
	}
	if parts := javaInstance.FindStringSubmatch(instance); instance != use.ClientID && parts != nil && o.apps[parts[1]] {
		return parts[1]
	}
	return ""
}

// groupsOfReader returns the groups for which a client reads. Several groups can have readers with one client id.
func (o *owners) groupsOfReader(use admin.ClientUse) []string {
	if use.Group != "" {
		return []string{use.Group}
	}
	if app := o.applicationOf(use); app != "" {
		return []string{app}
	}
	groups := slices.Clone(o.members[claimant{use.Topic, use.ClientID, use.Folded}])
	interval := commitInterval
	if use.Records > 0 && isDefaultID(use.ClientID) {
		interval = busyCommitInterval
	}
	for _, commit := range o.commits[committer{use.Topic, use.User, wire.FoldClientID(use.ClientID)}] {
		isSameClient := commit.ClientID == use.ClientID || (commit.Folded || use.Folded) && len(groups) == 0
		isRecent := use.Last.Sub(commit.Last) < interval
		if isSameClient && isRecent && !slices.Contains(groups, commit.Group) {
			groups = append(groups, commit.Group)
		}
	}
	if group := groupInJavaID(use.ClientID); len(groups) == 0 && group != "" {
		groups = append(groups, group)
	}
	return groups
}

// groupInJavaID returns the group in the default client id of a Java consumer, or "".
func groupInJavaID(id string) string {
	rest, isJava := strings.CutPrefix(id, "consumer-")
	end := strings.LastIndexByte(rest, '-')
	if !isJava || end < 0 || wire.FoldClientID(rest[end:]) != "-*" || rest[:end] == "null" {
		return ""
	}
	return rest[:end]
}

// groupOfWriter returns the group or the application that a writer is a part of, or "".
func (o *owners) groupOfWriter(use admin.ClientUse) (group string, isGuess bool) {
	if app := o.applicationOf(use); app != "" {
		return app, false
	}
	program := springProgram(use.ClientID)
	group = cmp.Or(o.programs.only(use.User, use.ClientID, use.Folded), o.services.only(use.User, program, false))
	sharesID := o.programs.only(use.User, use.ClientID, use.Folded) != ""
	return group, !sharesID || !strings.HasPrefix(use.ClientID, group)
}
