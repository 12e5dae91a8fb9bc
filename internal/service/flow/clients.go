package flow

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// addClients puts the traffic of each client on an arrow.
func (b *builder) addClients() {
	o := b.findOwners()
	written := map[string]float64{}
	uses := slices.DeleteFunc(slices.Clone(b.facts.Uses.Clients), b.isOfDeletedConnector)
	for _, use := range uses {
		isWriter := use.Access == admin.Writes || use.Access == admin.Refused
		if isWriter && b.topics[use.Topic] != "" {
			d := b.arrow(b.writerBox(o, use), b.topics[use.Topic])
			group, isGuess := o.groupOfWriter(use)
			d.Guessed = isGuess && d.From == b.groups[group] && (d.Guessed || d.clients == nil)
			d.add(use, 1)
			written[use.Topic] += use.Records
		}
	}
	for _, use := range uses {
		if use.Access == admin.Reads && b.topics[use.Topic] != "" {
			b.addReader(o, use, written[use.Topic])
		}
	}
	for _, use := range uses {
		if d := b.arrows[ends{b.topics[use.Topic], b.groups[use.Group]}]; d != nil && use.Access == admin.Commits {
			d.count(0, 0, use.Last)
		}
	}
	for i := range b.snapshot.Nodes {
		for _, l := range b.snapshot.Nodes[i].Health.Losses {
			b.addLoss(o, l)
		}
	}
}

// isOfDeletedConnector reports whether a client was a part of a connector or a query that is gone. The nodes remember it for a while.
func (b *builder) isOfDeletedConnector(use admin.ClientUse) bool {
	if b.snapshot.Connectors == nil || b.snapshot.NotChecked.Has(diagnose.PartConnectors) {
		return false
	}
	name, isConnector := wire.ConnectorOf(use.ClientID)
	return isConnector && !use.Folded && b.boxes[connectorID(name)] == nil
}

// addLoss marks the arrow of a client whose records do not arrive. A topic that could not be created gets a box for that.
func (b *builder) addLoss(o *owners, l wire.Loss) {
	if b.snapshot.Topic(l.Topic) == nil && kafka.CheckTopicName(l.Topic) == nil && !l.Reason.IsExpiry() {
		b.topics[l.Topic] = b.add(Box{ID: TopicID(l.Topic), Kind: Topic, Name: l.Topic, Detail: "not created"}).ID
	}
	if b.topics[l.Topic] == "" {
		return
	}
	use := admin.ClientUse{Topic: l.Topic, User: l.User, ClientID: l.ClientID, Access: admin.Refused}
	d := b.arrow(b.writerBox(o, use), b.topics[l.Topic])
	d.add(use, 1)
	if writer := b.boxes[d.From]; writer != nil {
		writer.Command = false // the console would hide it
	}
	switch {
	case l.Reason == wire.LossFalseRetry:
		d.Loss = "dropped"
	case l.Reason.IsExpiry():
		d.Loss = cmp.Or(d.Loss, "expiring")
	default:
		d.Loss = cmp.Or(d.Loss, "refused")
	}
}

// writerBox returns the id of a writer's box. It returns "" for the dead letters of something that is not on the map.
func (b *builder) writerBox(o *owners, use admin.ClientUse) string {
	if topic, ok := strings.CutPrefix(use.ClientID, wire.TopicLettersClient); ok && use.User == "" {
		return b.topics[topic]
	}
	if group, ok := strings.CutPrefix(use.ClientID, wire.GroupLettersClient); ok && use.User == "" {
		return b.groups[group]
	}
	if name, ok := wire.ConnectorOf(use.ClientID); ok && b.boxes[connectorID(name)] != nil {
		return connectorID(name)
	}
	if group, _ := o.groupOfWriter(use); b.groups[group] != "" {
		return b.groups[group]
	}
	if owner := b.boxes[b.topics[use.Topic]]; owner.Kind == Application || owner.Kind == Query {
		return owner.ID // only an application writes to its changelogs
	}
	return b.addClient(Producer, use)
}

// addReader draws a client's reads of a topic, to which records are written at the given rate.
func (b *builder) addReader(o *owners, use admin.ClientUse, written float64) {
	topic := b.topics[use.Topic]
	if name, ok := wire.ConnectorOf(use.ClientID); ok && b.boxes[connectorID(name)] != nil {
		checksOwnOutput := b.arrows[ends{connectorID(name), topic}] != nil
		if !checksOwnOutput {
			b.arrow(topic, connectorID(name)).add(use, 1)
		}
		return
	}
	var readers []string
	for _, group := range o.groupsOfReader(use) {
		if g := b.snapshot.Group(group); g != nil {
			b.addGroup(g)
		}
		if id := b.groups[group]; id != "" {
			readers = append(readers, id)
		}
	}
	writer := clientBoxID(Producer, use)
	if readsBack := b.arrows[ends{writer, topic}] != nil; len(readers) == 0 && readsBack && !isDefaultID(use.ClientID) {
		d := b.arrow(topic, writer) // as the writer of an event store does
		d.Guessed = true
		d.add(use, 1)
		return
	}
	if len(readers) == 0 {
		b.arrow(topic, b.addClient(Consumer, use)).add(use, 1)
		return
	}
	// Groups whose readers look alike have equal shares of the traffic if each of them keeps up.
	expected := written * float64(len(readers))
	allKeepUp := math.Abs(use.Records-expected) <= expected/10
	isCrowded := b.mayHideReader(use, readers, written)
	if isCrowded {
		b.crowded = append(b.crowded, use.Topic)
	}
	isUneven := len(readers) > 1 && use.Records > 0 && !allKeepUp
	for _, id := range readers {
		d := b.arrow(topic, id)
		d.add(use, 1/float64(len(readers)))
		d.uncounted = d.uncounted || isCrowded || isUneven
	}
}

// mayHideReader reports whether a default client id reads so much that a consumer without a group may be using it too.
func (b *builder) mayHideReader(use admin.ClientUse, groups []string, written float64) bool {
	if use.Group != "" || written == 0 || !isDefaultID(use.ClientID) {
		return false
	}
	explained := 0.0
	for _, id := range groups {
		explained += max(written, b.arrow(b.topics[use.Topic], id).committed)
	}
	return use.Records > explained+written*3/4
}

// addClient returns the id of the box of a client that belongs to nothing else.
func (b *builder) addClient(kind Kind, use admin.ClientUse) string {
	folded := wire.FoldClientID(use.ClientID)
	id := clientBoxID(kind, use)
	name := cmp.Or(use.ClientID, noClientID)
	client := Box{ID: id, Kind: kind, Name: name, User: use.User}
	client.DefaultID = isDefaultID(use.ClientID)
	client.Command = commandID.MatchString(folded)
	if box := b.add(client); box.Name != name {
		box.Name = folded
	}
	return id
}

func clientBoxID(kind Kind, use admin.ClientUse) string {
	return string(kind) + ":" + strconv.Quote(use.User) + ":" + wire.FoldClientID(use.ClientID)
}

const noClientID = "(no client id)"

// add counts a share of a client's traffic.
func (d *draft) add(use admin.ClientUse, share float64) {
	d.count(use.Records*share, use.Bytes*share, use.Last)
	if d.clients == nil {
		d.clients = clientSet{}
	}
	d.clients.add(use)
}

// maxClients limits the clients that an arrow lists.
const maxClients = 10

// clientSet has the clients of an arrow, by their folded ids.
type clientSet map[Client]*clientSum

type clientSum struct {
	Client
	records float64
}

func (s clientSet) add(use admin.ClientUse) {
	key := Client{use.User, wire.FoldClientID(use.ClientID)}
	if s[key] == nil {
		s[key] = &clientSum{Client: Client{use.User, use.ClientID}}
	} else if s[key].ClientID != use.ClientID {
		s[key].Client = key
	}
	s[key].records += use.Records
}

func (s clientSet) list() (clients []Client) {
	sums := slices.SortedFunc(maps.Values(s), func(a, b *clientSum) int {
		return cmp.Or(cmp.Compare(b.records, a.records), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
	})
	for _, sum := range sums[:min(len(sums), maxClients)] {
		clients = append(clients, sum.Client)
	}
	return clients
}
